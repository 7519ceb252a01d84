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

struct node;

/* Other owners often hide an error of one index from the scans. So this holds each index that is
 * ready against the loop's store: it has every key, and marks only tombstones as deleted. */
void checker_sorted_indexes(struct checker *checker, const struct node *node);
