/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads MessagePack into a tree with msgpack-c, so that clients can look up keys in answers.
 * msgpack-c allocates whatever size a header declares, so message_size (msgpack/write.h) must
 * accept the bytes first. Strings and byte arrays in the tree point into the input. */
#pragma once

#include "proto/msgpack/read.h"

#include <msgpack.h>

/* One message, unpacked. All zeroes is none. Lives on the stack of its user. */
struct unpacked {
    msgpack_zone zone;
    msgpack_object root;
    bool used;
};

/* Returns false unless `bytes` is exactly one message within `limits`. The caller must call
 * unpacked_fini, also after a failure. */
MUST_CHECK bool unpack(struct unpacked *unpacked, struct bytes bytes,
                       const struct scan_limits *limits);
/* The same for a value that is part of a message which was measured (message_size) as a whole. */
MUST_CHECK bool unpack_part(struct unpacked *unpacked, struct bytes bytes);
void unpacked_fini(struct unpacked *unpacked);

/* The three functions below take NULL for a value that is missing, so their calls can be nested. */

/* Accepts a bin or a str, which Shoal treats alike. Returns false for any other type. */
MUST_CHECK bool unpack_bytes(const msgpack_object *object, struct bytes *ret_bytes);
/* An integer that is not negative and at most `max`. */
MUST_CHECK bool unpack_uint(const msgpack_object *object, uint64_t max, uint64_t *ret_value);
/* Only the boolean true counts. `object` may be NULL, as for a key that is missing. */
static inline bool unpack_is_true(const msgpack_object *object)
{
    return object && object->type == MSGPACK_OBJECT_BOOLEAN && object->via.boolean;
}
/* Looks up a string key in a map. Returns NULL if `map` is not a map, or lacks the key. */
const msgpack_object *unpack_find(const msgpack_object *map, const char *key);
