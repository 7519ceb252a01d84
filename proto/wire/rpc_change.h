/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the last two parameters of the method `change` (deploy/manual/use/data-types.md). */
#pragma once

#include "proto/model/typed_edit.h"
#include "proto/wire/rpc_options.h"

enum { RPC_CHANGE_ITEMS_MAX = 2 * TYPED_ITEMS_MAX }; /* enough to replace all items of a key */

/* Takes the type and the change, and checks them. Sets the request's `change` and `value`, and for
 * a counter its `amount`. 0 or enum rpc_outcome. */
MUST_CHECK int rpc_change_decode(struct reader *reader, struct rpc_request *request,
                                 struct rpc_refusal *ret_refusal);
/* Replaces `changes` with those in the `value` of a request that was decoded. */
void rpc_change_items(enum data_type type, struct bytes value, struct item_changes *changes);
