/* SPDX-License-Identifier: Apache-2.0
 *
 * The parameters and the answer of the methods `declare_index` and `drop_index`. */
#pragma once

#include "proto/model/indexes.h"
#include "proto/wire/rpc.h"

/* Checks the request's fields, and returns the index that it names. */
MUST_CHECK int rpc_index_decode(const struct rpc_request *request, struct declared_index *ret_index,
                                struct rpc_refusal *ret_refusal);
/* Packs the whole answer. The client repeats its request until `is_done` is true. */
void rpc_index_answer(const struct rpc_request *request, bool is_done, struct buffer *answer);
