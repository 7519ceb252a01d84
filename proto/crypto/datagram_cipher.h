/* SPDX-License-Identifier: Apache-2.0
 *
 * Encrypts and authenticates (*seals*) datagrams with a cluster key, using XChaCha20-Poly1305. The
 * nonce contains a counter, so this code needs no random numbers. proto/crypto/README.md describes
 * the format. */
#pragma once

#include "proto/crypto/key_ring.h"

constexpr int SEAL_VERSION = 0x81; /* an unsealed datagram begins with another byte */
constexpr int SEAL_REFUSAL_VERSION = 0x82;
constexpr int SEAL_REFUSAL_SIZE_MAX = 3 + 4 * KEY_RING_MAX;
constexpr int SEAL_HEADER_SIZE = 1 + 4;
constexpr int SEAL_NONCE_SIZE = 3 * 8;
constexpr int SEAL_TAG_SIZE = 16;
constexpr int SEAL_OVERHEAD = SEAL_HEADER_SIZE + SEAL_NONCE_SIZE + SEAL_TAG_SIZE;

enum seal_outcome {
    SEAL_E_MALFORMED = 1, /* too short to be a sealed datagram */
    SEAL_E_VERSION,       /* not sealed, or by a version that is not known here */
    SEAL_E_KEY,           /* sealed with an unknown key, whose id seal_key_id returns */
    SEAL_E_DAMAGED,       /* altered, or of another cluster that has the same key */
};

struct seal {
    uint64_t cluster; /* digest of the cluster's name */
    uint64_t node, run, counter;
};

/* `run` must be 64 random bits, drawn anew at each start of the process, so that nonces never
 * repeat. */
void seal_init(struct seal *seal, struct bytes cluster_name, uint64_t node, uint64_t run);

/* Seals `plaintext` with the primary key of `ring`, and appends it to `datagram`. Sealing adds
 * SEAL_OVERHEAD bytes. The ring must not be empty, and `plaintext` must not point into
 * `datagram`. */
void seal_datagram(struct seal *seal, const struct key_ring *ring, struct bytes plaintext,
                   struct buffer *datagram);

/* Decrypts `datagram`, and appends the result to `plaintext`. Returns 0, or an enum seal_outcome
 * without appending anything. */
MUST_CHECK int seal_open(const struct seal *seal, const struct key_ring *ring,
                         struct bytes datagram, struct buffer *plaintext);

/* A node's reply to a datagram that it could not decrypt. The reply is not authenticated, so anyone
 * could have forged it. */
struct seal_refusal {
    int outcome;    /* what seal_open returned on that node */
    unsigned count; /* the number of that node's keys */
    uint32_t ids[KEY_RING_MAX];
};

/* Appends the reply to a datagram for which seal_open returned `outcome`. It takes at most
 * SEAL_REFUSAL_SIZE_MAX bytes. */
void seal_refuse(const struct key_ring *ring, int outcome, struct buffer *datagram);
/* Returns false if the datagram is not a well-formed refusal. */
MUST_CHECK bool seal_refusal_read(struct bytes datagram, struct seal_refusal *ret_refusal);

/* Returns the key id in the datagram's header, or 0 if the datagram is not sealed. The id is not
 * authenticated here, so other modules should only log it. */
uint32_t seal_key_id(struct bytes datagram);
