/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys of a cluster: up to four, so that one can be replaced by another while all nodes run.
 * The first is the primary: new things are sealed with it, and any of them opens. To rotate, add
 * the successor on every node, then use it on every node, then remove the old key.
 *
 * Kept in a text file, readable by its owner only: a line of 64 hexadecimal digits for each key,
 * the primary first; empty lines and lines that begin with '#' do not count. A file of 32 bytes
 * that are no digits is one key as it is. No key is used itself, only what is derived from it for
 * one purpose each. proto/crypto/README.md says how. */
#pragma once

#include "proto/base/hash.h"

enum { KEY_RING_MAX = CLUSTER_KEYS_MAX, KEY_RING_DERIVED_SIZE = 32 };

enum key_ring_outcome {
    KEY_RING_E_MALFORMED = 1, /* a line that is no key; a key of zeroes */
    KEY_RING_E_EMPTY,         /* no key */
    KEY_RING_E_FULL,          /* more than KEY_RING_MAX */
    KEY_RING_E_PRESENT,       /* it has this key, or one with the same id */
    KEY_RING_E_UNKNOWN,       /* it has no key with this id */
    KEY_RING_E_PRIMARY,       /* the primary is not removed: use another first */
};

struct ring_key {
    uint32_t id; /* no secret */
    uint8_t secret[CLUSTER_KEY_SIZE];
    uint8_t link_psk[KEY_RING_DERIVED_SIZE];     /* noise.h */
    uint8_t datagram_key[KEY_RING_DERIVED_SIZE]; /* datagram_cipher.h */
};

/* All zeroes: empty. */
struct key_ring {
    unsigned count;
    struct ring_key at[KEY_RING_MAX]; /* at[0] is the primary */
};

/* Adds a key as the last: the primary, if it is the only one. MALFORMED, FULL or PRESENT. */
MUST_CHECK int key_ring_add(struct key_ring *ring, const uint8_t secret[static CLUSTER_KEY_SIZE]);

/* Makes a key the primary; the order of the others stays. UNKNOWN. */
MUST_CHECK int key_ring_use(struct key_ring *ring, uint32_t id);

/* UNKNOWN or PRIMARY. */
MUST_CHECK int key_ring_remove(struct key_ring *ring, uint32_t id);

/* A ring of the one key that `insecure = true` stands for: made of the cluster's name, it keeps
 * clusters apart and protects nothing. `cluster_name.size` <= CLUSTER_NAME_SIZE_MAX. */
void key_ring_insecure(struct key_ring *ring, struct bytes cluster_name);

/* NULL: not in the ring. */
const struct ring_key *key_ring_find(const struct key_ring *ring, uint32_t id);

/* Appends the file's content. */
void key_ring_encode(const struct key_ring *ring, struct buffer *text);

/* Reads a file's content. MALFORMED, EMPTY, FULL or PRESENT; `ret_line` is then the line that is
 * to blame, from 1 on (0: the file), and `ret_ring` is untouched. */
MUST_CHECK int key_ring_decode(struct bytes text, struct key_ring *ret_ring, unsigned *ret_line);

/* The ids of keys that lie one behind the other, at most KEY_RING_MAX; returns how many. */
unsigned key_ring_ids(struct bytes secrets, uint32_t ret_ids[static KEY_RING_MAX]);

/* Wipes the keys. */
void key_ring_fini(struct key_ring *ring);
