/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys that a command has stored, so that it counts each of them once. The set keeps a hash of
 * 64 bits for each key. It may forget keys when it is full. */
#pragma once

#include "proto/client/shoal.h"

enum { KEY_SET_BYTES_MAX = 1 << 30 }; /* enough for 100 million keys */

/* To make an empty set, zero it and set `bytes_max`. */
struct key_set {
    size_t bytes_max;
    size_t count, capacity;
    uint64_t *hashes; /* a hash table, in which 0 marks a free slot */
    bool overflowed;  /* some key was not remembered */
};

/* Returns false if the key is in the set already. */
bool key_set_add(struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key);
bool key_set_has(const struct key_set *set, struct shoal_bytes bucket, struct shoal_bytes key);
/* Prints a warning on standard error if the set has overflowed. */
void key_set_warn(const struct key_set *set);
void key_set_fini(struct key_set *set);
