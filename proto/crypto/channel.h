/* SPDX-License-Identifier: Apache-2.0
 *
 * An encrypted stream between two nodes. It does the handshake, chooses a cluster key that both
 * nodes have, and then carries encrypted records. It does no I/O. The caller passes the bytes from
 * its socket to channel_receive, and its outgoing bytes to channel_send, in one call for each
 * flush. proto/crypto/README.md describes the format. */
#pragma once

#include "proto/crypto/identity.h"
#include "proto/crypto/key_ring.h"
#include "proto/crypto/noise.h"

enum {
    /* The most plaintext that this node puts into one record. It accepts larger records. */
    CHANNEL_RECORD_PLAIN_MAX = 16384,
    /* The largest handshake message. This limits what is buffered for an unauthenticated peer. */
    CHANNEL_SHAKE_SIZE_MAX = 256,
    /* The AES key is replaced after this many records, because GCM weakens with the amount of
     * data. */
    CHANNEL_AES_RECORDS = 1 << 20,
    CHANNEL_HEAD_SIZE = 2,
    CHANNEL_WHY_SIZE = 192,
};

enum channel_outcome { CHANNEL_E_FAILED = 1 /* send what `wire` holds, then close */ };

struct channel_config {
    bool initiator; /* the side that dialled */
    const struct identity *identity;
    /* The cluster keys, at least one. They must stay valid until the channel is open or has
     * failed. */
    const struct key_ring *keys;
    struct bytes cluster_name;
    const uint8_t *ephemeral_secret; /* NOISE_KEY_SIZE random bytes, never used before */
};

/* Private. */
struct channel {
    struct noise noise;
    const struct key_ring *keys;
    bool initiator, chosen, failed;
    bool sends_aes;
    uint32_t aes_records_left; /* until the AES key is replaced */
    uint32_t key_id;           /* valid if `chosen` */
    /* The id that this node has adopted from a lost machine (identity.h), or 0 if none. */
    uint64_t adopted_id;
    uint64_t peer_id;
    struct buffer kept; /* a record that has arrived only in part */
    char why[CHANNEL_WHY_SIZE];
};

/* Starts a channel. On the initiator's side, it appends the first handshake message to `wire`. Free
 * the channel with channel_fini. */
void channel_init(struct channel *channel, const struct channel_config *config,
                  struct buffer *wire);

/* Processes received bytes, which may come in pieces of any size. It appends the decrypted data to
 * `plaintext`, and any handshake reply to `wire`. `arrived` must not point into either buffer.
 * After CHANNEL_E_FAILED, `plaintext` has the data from before the failure, and all later calls
 * fail too. */
MUST_CHECK int channel_receive(struct channel *channel, struct bytes arrived,
                               struct buffer *plaintext, struct buffer *wire);

/* Whether the handshake is complete, so that channel_send may be called. The initiator has no proof
 * that the responder knows the cluster key until it has received the first byte of plaintext. */
bool channel_is_open(const struct channel *channel);

/* Encrypts `plaintext` into as few records as possible, and appends them to `wire`. The handshake
 * must have been completed, and `plaintext` must not point into `wire`. On CHANNEL_E_FAILED nothing
 * is appended. */
MUST_CHECK int channel_send(struct channel *channel, struct bytes plaintext, struct buffer *wire);

/* Call this if the peer can decrypt AES-256-GCM. Later records then use that cipher, provided that
 * this processor supports it too. */
void channel_prefer_aes(struct channel *channel);

/* Returns a sentence that says why the channel has failed, or "" if it has not. */
const char *channel_why(const struct channel *channel);

/* These two need an open channel. The first returns the peer's node id, which it has proven or
 * adopted (identity.h). The second returns the id of the cluster key that the handshake used, so
 * that the caller can close the channel when that key is removed. */
uint64_t channel_peer_id(const struct channel *channel);
uint32_t channel_key_id(const struct channel *channel);

/* Wipes the keys. */
void channel_fini(struct channel *channel);
