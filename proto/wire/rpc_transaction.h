/* SPDX-License-Identifier: Apache-2.0
 *
 * The parameter of `register_commit` and `register_snapshot`, which is an array of *items*, and the
 * result of `register_step`, which only nodes send (node/TRANSACTIONS.md). */
#pragma once

#include "proto/model/register_state.h"
#include "proto/wire/rpc.h"

/* Marks the error of a listing's or follower's get that has waited for an intent in vain. */
#define LOCKED_DETAIL "locked"

/* `hello` tells these limits, and a later release may raise them. */
enum {
    RPC_TRANSACTION_ITEMS_MAX = 100,
    RPC_TRANSACTION_BYTES_MAX = 4 << 20, /* of the packed array */
    RPC_SNAPSHOT_BYTES_MAX = 16 << 20,   /* of the values in an answer */
};
static_assert(RPC_TRANSACTION_ITEMS_MAX <= UINT8_MAX, "a step has an item's index in one byte");

struct rpc_item {
    struct bytes bucket, key;
    /* The action is REGISTER_GET in a snapshot, and REGISTER_CHECK for a condition alone. */
    struct register_request write;
    bool hot; /* the client asks that this register be the commit's home */
};

/* Checks the array's limits, and returns the number of its items, at which `ret_items` then points.
 * If it returns 0, `why` says what is wrong. */
MUST_CHECK unsigned rpc_items_open(struct bytes packed, struct reader *ret_items,
                                   struct rpc_refusal *why);
/* Decodes the next item, which has this index. Unless it returns 0, `why` says what is wrong. */
MUST_CHECK int rpc_item_decode(struct reader *items, enum rpc_method method, unsigned index,
                               struct rpc_item *ret_item, struct rpc_refusal *why);

/* `shown` is a packed map with the register's value, or empty if the step has not asked for it. */
void rpc_step_result_pack(const struct register_outcome *outcome, struct bytes shown,
                          struct buffer *buffer);
MUST_CHECK bool rpc_step_result_read(struct bytes result, struct register_outcome *ret_outcome,
                                     struct bytes *ret_shown);
