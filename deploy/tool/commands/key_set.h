/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys that a command has stored, so that it counts each of them once. The set keeps a hash of
 * 64 bits for each key. It may forget keys when it is full. */
#pragma once

#include "proto/client/shoal.h"

enum { KEY_SET_BYTES_MAX = 1 << 30 }; /* 100 million keys */

/* An empty set is all zeroes, except for `bytes_max`. */
struct key_set {
    size_t bytes_max;
    size_t count, capacity;
    uint64_t *hashes; /* 0: a free slot */
    bool overflowed;  /* some key was not remembered */
};

/* False: the key is in the set already. */
bool key_set_add(struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key);
bool key_set_has(const struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key);
void key_set_warn(const struct key_set *set); /* says on standard error if it has overflowed */
void key_set_fini(struct key_set *set);
