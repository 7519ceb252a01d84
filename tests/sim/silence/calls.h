/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of sim_silence's table: every method that works on keys, in each form that takes its own
 * way through a node. */
#pragma once

#include "proto/wire/rpc.h"

/* What a key holds before the call. */
enum held { HOLDS_VALUE, HOLDS_NOTHING, HOLDS_SET, HOLDS_COUNTER, HOLDS_REGISTER };

struct key_call {
    const char *name;
    enum rpc_method method; /* of each key, also in a batch */
    enum held held;
    uint64_t options;      /* by bit; key_call_encode has their values */
    enum rpc_method batch; /* sends the call in a batch with this method, unless it is 0 */
    bool removes;          /* a change takes the element from the set, instead of adding it */
    bool only_once;        /* no node may retry it, because it could then take effect twice */
};

struct key_call_arguments {
    uint32_t id, timeout_ms;
    struct bytes key, context;
    enum consistency level;
    uint64_t wall_ms, node_ms; /* the Unix time, and the monotonic clock of the receiving node */
};

extern const struct key_call key_calls[];
extern const unsigned key_call_count;

/* Returns the call that makes a key hold this. */
struct key_call key_call_storing(enum held held);
void key_call_encode(const struct key_call *call, const struct key_call_arguments *arguments,
                     struct buffer *ret_message);
