/* SPDX-License-Identifier: Apache-2.0
 *
 * Seals datagrams under a key of the cluster: XChaCha20-Poly1305, with a nonce that counts. No
 * random number is drawn here. proto/crypto/README.md has the bytes. */
#pragma once

#include "proto/crypto/key_ring.h"

enum {
    SEAL_VERSION = 0x81, /* an unsealed datagram begins with another byte */
    SEAL_REFUSAL_VERSION = 0x82,
    SEAL_REFUSAL_SIZE_MAX = 3 + 4 * KEY_RING_MAX,
    SEAL_HEADER_SIZE = 1 + 4,
    SEAL_NONCE_SIZE = 3 * 8,
    SEAL_TAG_SIZE = 16,
    SEAL_OVERHEAD = SEAL_HEADER_SIZE + SEAL_NONCE_SIZE + SEAL_TAG_SIZE,
};

enum seal_outcome {
    SEAL_E_MALFORMED = 1, /* too short to be a sealed datagram */
    SEAL_E_VERSION,       /* not sealed, or by a version that is not known here */
    SEAL_E_KEY,           /* with a key that is not in the ring: seal_key_id */
    SEAL_E_DAMAGED,       /* altered, or of another cluster that has the same key */
};

struct seal {
    uint64_t cluster; /* digest of the cluster's name */
    uint64_t node, run, counter;
};

/* `run`: 64 random bits that no other start of any process shares. */
void seal_init(struct seal *seal, struct bytes cluster_name, uint64_t node, uint64_t run);

/* Appends `plaintext`, sealed with the primary of `ring`, which is not empty; SEAL_OVERHEAD bytes
 * more than it was. `plaintext` is not a view into `datagram`. */
void seal_datagram(struct seal *seal, const struct key_ring *ring, struct bytes plaintext,
                   struct buffer *datagram);

/* Appends what `datagram` holds; nothing on an outcome. */
MUST_CHECK int seal_open(const struct seal *seal, const struct key_ring *ring,
                         struct bytes datagram, struct buffer *plaintext);

/* What the receiver of a datagram that did not open says: anybody could, so believe nothing. */
struct seal_refusal {
    int outcome;    /* of seal_open there */
    unsigned count; /* of the keys that it has */
    uint32_t ids[KEY_RING_MAX];
};

/* Appends the refusal of what opened with `outcome`; SEAL_REFUSAL_SIZE_MAX bytes at most. */
void seal_refuse(const struct key_ring *ring, int outcome, struct buffer *datagram);
/* False: it is no refusal. */
MUST_CHECK bool seal_refusal_read(struct bytes datagram, struct seal_refusal *ret_refusal);

/* Which key a datagram says it was sealed with; 0 if it is not a sealed one. For the log. */
uint32_t seal_key_id(struct bytes datagram);
