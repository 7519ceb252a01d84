/* SPDX-License-Identifier: Apache-2.0
 *
 * The keys of a cluster: up to four, so that one can be replaced by another while all nodes run.
 * The first is the primary: new data is encrypted with it, and all of them can decrypt. To rotate,
 * add the successor on every node, then use it on every node, then remove the old key.
 *
 * Kept in a text file, readable by its owner only: a line of 64 hexadecimal digits for each key,
 * the primary first; empty lines and lines that begin with '#' do not count. A file of 32 bytes
 * that are not all hexadecimal digits is one binary key. A key is never used directly. Instead, a
 * separate key is derived from it for each purpose. proto/crypto/README.md says how. */
#pragma once

#include "proto/base/hash.h"

constexpr int KEY_RING_MAX = CLUSTER_KEYS_MAX;
constexpr int KEY_RING_DERIVED_SIZE = 32;

enum key_ring_outcome {
    KEY_RING_E_MALFORMED = 1, /* a line is not a key, or the key is all zeroes */
    KEY_RING_E_EMPTY,         /* no key */
    KEY_RING_E_FULL,          /* more than KEY_RING_MAX */
    KEY_RING_E_PRESENT,       /* the ring has this key, or one with the same id */
    KEY_RING_E_UNKNOWN,       /* the ring has no key with this id */
    KEY_RING_E_PRIMARY,       /* the primary key cannot be removed */
};

struct ring_key {
    uint32_t id; /* public; safe to log */
    uint8_t secret[CLUSTER_KEY_SIZE];
    uint8_t link_psk[KEY_RING_DERIVED_SIZE];     /* noise.h */
    uint8_t datagram_key[KEY_RING_DERIVED_SIZE]; /* datagram_cipher.h */
};

/* All zeroes: empty. */
struct key_ring {
    unsigned count;
    struct ring_key at[KEY_RING_MAX]; /* at[0] is the primary */
};

/* Appends a key to the ring. In an empty ring it becomes the primary. Fails with
 * KEY_RING_E_MALFORMED, KEY_RING_E_FULL or KEY_RING_E_PRESENT. */
MUST_CHECK int key_ring_add(struct key_ring *ring, const uint8_t secret[static CLUSTER_KEY_SIZE]);

/* Makes a key the primary, and keeps the order of the others. Fails with KEY_RING_E_UNKNOWN. */
MUST_CHECK int key_ring_use(struct key_ring *ring, uint32_t id);

/* Fails with KEY_RING_E_UNKNOWN or KEY_RING_E_PRIMARY. */
MUST_CHECK int key_ring_remove(struct key_ring *ring, uint32_t id);

/* Builds the ring for the setting `insecure = true`. Its only key is derived from the cluster's
 * name, so it keeps clusters apart but protects nothing. The name may have at most
 * CLUSTER_NAME_SIZE_MAX bytes. */
void key_ring_insecure(struct key_ring *ring, struct bytes cluster_name);

/* NULL: not in the ring. */
const struct ring_key *key_ring_find(const struct key_ring *ring, uint32_t id);

/* Appends the text of the key file. */
void key_ring_encode(const struct key_ring *ring, struct buffer *text);

/* Parses the text of a key file. It can fail with KEY_RING_E_MALFORMED, _EMPTY, _FULL or _PRESENT,
 * and then leaves `ret_ring` untouched. `ret_line` gets the faulty line, counted from 1, or 0 if
 * the fault concerns the whole file. */
MUST_CHECK int key_ring_decode(struct bytes text, struct key_ring *ret_ring, unsigned *ret_line);

/* Computes the ids of the keys that are concatenated in `secrets`, and returns their number. There
 * may be at most KEY_RING_MAX. */
unsigned key_ring_ids(struct bytes secrets, uint32_t ret_ids[static KEY_RING_MAX]);

/* Wipes the keys. */
void key_ring_fini(struct key_ring *ring);
