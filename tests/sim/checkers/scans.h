/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges the page of a scan. It has no contexts, so it is held against the writes themselves: for
 * each key that the page covers, a write that overlaps the scan's quorum must have its effect. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/wire/rpc.h"
#include "tests/sim/checkers/checker.h"

/* `scan` is a get in the ledger, of some key of the bucket. */
void checker_scanned(struct checker *checker, const struct op *scan,
                     const struct rpc_request *request, const struct shoal_reply *reply);
