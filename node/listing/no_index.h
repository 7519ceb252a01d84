/* SPDX-License-Identifier: Apache-2.0
 *
 * Words the refusal of a query that no index fits. Declaring an index for a misspelt field would
 * make the query succeed with wrong results, so the message names the bucket's indexes first. */
#pragma once

#include "node/listing/query_text.h"
#include "proto/model/indexes.h"

/* `declaration` says which index the query needs. It keeps its room in the message, and the list
 * of indexes gets the rest. */
void no_index_refuse(const struct indexes *indexes, struct bytes bucket,
                     const struct query_text *text, const char *declaration,
                     struct rpc_refusal *ret_refusal);
/* Whether that refusal advises a declaration. It does not if the query itself is at fault. */
bool no_index_advises_one(const struct indexes *indexes, struct bytes bucket,
                          const struct query_text *text);
