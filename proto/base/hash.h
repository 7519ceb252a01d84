/* SPDX-License-Identifier: Apache-2.0
 *
 * Hashes and keys, from libsodium but for SipHash (siphash.h).
 *
 * Ring position and tree items use SipHash with a 16-byte key: the ring's is public (clients
 * route with it), the tree's is not. Digests that name things (layouts, identities, lists) are
 * BLAKE2b cut to 64 bits. */
#pragma once

#include "proto/base/bytes.h"

enum {
    HASH_KEY_SIZE = 16,    /* SipHash */
    CLUSTER_KEY_SIZE = 32, /* one key in cluster_key_file */
    CLUSTER_KEYS_MAX = 4,
    CLUSTER_NAME_SIZE_MAX = 64,
};

struct hash128 {
    uint64_t low, high;
};

/* Authenticates context tokens (context_token.h). */
struct context_key {
    uint32_t id; /* carried in each context */
    uint8_t key[HASH_KEY_SIZE];
};

/* Everything that is derived from the cluster's name and keys. */
struct cluster_keys {
    unsigned context_count; /* new contexts use the first key; all keys are accepted */
    struct context_key contexts[CLUSTER_KEYS_MAX];
    /* These two are derived from the key that the process started with. cluster_keys_replace does
     * not change them. */
    uint8_t ring_seed[HASH_KEY_SIZE];
    uint8_t tree_key[HASH_KEY_SIZE];
};

/* Call this once before any other function of this header. It returns a negative value if libsodium
 * cannot start. */
MUST_CHECK int hash_start(void);

/* Derives the keys of a cluster. `cluster_key` NULL means `insecure = true`: the key is then
 * derived from the name alone and protects nothing. */
void cluster_keys_derive(struct cluster_keys *keys, struct bytes cluster_name,
                         const uint8_t cluster_key[CLUSTER_KEY_SIZE]);

/* Derives new context keys after the cluster's keys have changed at run time. `secrets` holds 1 to
 * CLUSTER_KEYS_MAX keys of CLUSTER_KEY_SIZE bytes each, with the primary first. */
void cluster_keys_replace(struct cluster_keys *keys, struct bytes cluster_name,
                          struct bytes secrets);

uint64_t hash64(const uint8_t key[static HASH_KEY_SIZE], struct bytes bytes); /* SipHash-2-4 */
struct hash128 hash128(const uint8_t key[static HASH_KEY_SIZE],
                       struct bytes bytes); /* SipHashx-2-4 */

/* Returns a digest that identifies the bytes: the first 8 bytes of their unkeyed BLAKE2b, read as
 * little-endian. */
uint64_t digest64(struct bytes bytes);

/* Where a key lies on the ring: hash64 over the bucket's length (one byte), the bucket and the
 * key (deploy/manual/reference/client-protocol.md, "Routing"). `bucket.size` <= 255. */
uint64_t ring_position(const uint8_t seed[static HASH_KEY_SIZE], struct bytes bucket,
                       struct bytes key);
