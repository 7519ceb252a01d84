/* SPDX-License-Identifier: Apache-2.0
 *
 * The value of a put with `whole`: all parts of one key
 * (deploy/manual/reference/client-protocol.md, "Whole keys"). It is a sequence of packed arrays
 * [kind, name, bytes or number, expires_ms]. */
#pragma once

#include "proto/model/typed.h"
#include "proto/msgpack/write.h"

/* The other kinds of parts are those of enum item_kind. */
enum { WHOLE_VALUE = 0, WHOLE_LAST_WRITE = ITEM_LIFETIME + 1 };

struct whole_key {
    struct items values;  /* plain ones, in the given order */
    struct items items;   /* sorted as by items_of */
    struct item lifetime; /* `count` is its duration, or 0 if the key has none */
};

void rpc_whole_pack(const struct item *part, struct buffer *buffer);
/* Leaves out what has expired at `wall_ms`. The parts look into `bytes`. Returns NULL, or what is
 * wrong with them. `ret_key` is all zeroes before, and needs whole_key_fini in either case. */
MUST_CHECK const char *rpc_whole_decode(struct bytes bytes, uint64_t wall_ms,
                                        struct whole_key *ret_key);
void whole_key_fini(struct whole_key *key);
