/* SPDX-License-Identifier: Apache-2.0
 *
 * Reading MessagePack into a tree through msgpack-c, for clients, who look for keys in answers:
 * only after message_size (msgpack/write.h) has accepted the bytes, because msgpack-c allocates
 * whatever a header declares. Strings and byte arrays are views into the bytes that were given. */
#pragma once

#include "proto/msgpack/read.h"

#include <msgpack.h>

/* One message, unpacked. All zeroes is none. Lives on the stack of its user. */
struct unpacked {
    msgpack_zone zone;
    msgpack_object root;
    bool used;
};

/* `bytes` must be exactly one message within `limits`; otherwise false. The caller ends it with
 * unpacked_fini (CLEANUP), also then. */
MUST_CHECK bool unpack(struct unpacked *unpacked, struct bytes bytes,
                       const struct scan_limits *limits);
/* The same for a value that is part of a message which was measured (message_size) as a whole. */
MUST_CHECK bool unpack_part(struct unpacked *unpacked, struct bytes bytes);
void unpacked_fini(struct unpacked *unpacked);

/* The three functions below take NULL for a value that is missing, so their calls can be nested. */

/* A bin or a str: nobody tells them apart. False: neither. */
MUST_CHECK bool unpack_bytes(const msgpack_object *object, struct bytes *ret_bytes);
/* An integer that is not negative and at most `max`. */
MUST_CHECK bool unpack_uint(const msgpack_object *object, uint64_t max, uint64_t *ret_value);
/* The value of a key (a str) in a map; NULL: no map, or not in it. */
const msgpack_object *unpack_find(const msgpack_object *map, const char *key);
