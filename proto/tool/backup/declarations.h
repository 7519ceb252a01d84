/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a node's list of secondary indexes, which a backup saves and a restore compares. */
#pragma once

#include "proto/model/indexes.h"
#include "proto/tool/cli/tool.h"

/* Reads a successful reply to SHOAL_INDEXES into an empty list, which the caller frees in any case.
 * Returns false if the reply is malformed. */
MUST_CHECK bool declarations_of_reply(const struct shoal_reply *reply, struct indexes *indexes);
