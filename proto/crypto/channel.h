/* SPDX-License-Identifier: Apache-2.0
 *
 * A sealed stream between two nodes: the handshake, the choice of a key that both have, and
 * records. The driver puts it between its socket and the frames: what it reads goes through
 * channel_receive, what it writes through channel_send, all of a flush at once.
 * proto/crypto/README.md has the bytes. */
#pragma once

#include "proto/crypto/identity.h"
#include "proto/crypto/key_ring.h"
#include "proto/crypto/noise.h"

enum {
    CHANNEL_RECORD_PLAIN_MAX = 16384, /* sent in one record; more is understood */
    CHANNEL_SHAKE_SIZE_MAX = 256,     /* of a handshake message: strangers buffer no more */
    CHANNEL_AES_RECORDS = 1 << 20,    /* under one key; GCM weakens with the amount of data */
    CHANNEL_HEAD_SIZE = 2,
    CHANNEL_WHY_SIZE = 192,
};

enum channel_outcome { CHANNEL_E_FAILED = 1 /* send what `wire` holds, then close */ };

struct channel_config {
    bool initiator; /* the side that dialled */
    const struct identity *identity;
    const struct key_ring *keys; /* not empty; borrowed until the channel is open or has failed */
    struct bytes cluster_name;
    const uint8_t *ephemeral_secret; /* NOISE_KEY_SIZE random bytes, never used before */
};

/* Private. */
struct channel {
    struct noise noise;
    const struct key_ring *keys;
    bool initiator, chosen, failed;
    bool sends_aes;
    uint32_t aes_records_left; /* under the present key */
    uint32_t key_id;           /* once it is chosen */
    uint64_t adopted_id;       /* this node's (identity.h); 0: it has its own */
    uint64_t peer_id;
    struct buffer kept; /* the beginning of a record */
    char why[CHANNEL_WHY_SIZE];
};

/* Appends the first message to `wire` if this is the initiator. The caller ends it with
 * channel_fini. */
void channel_init(struct channel *channel, const struct channel_config *config,
                  struct buffer *wire);

/* Takes what has arrived, in pieces of any size: appends what it holds to `plaintext` and answers
 * to `wire`. CHANNEL_E_FAILED: it is over, and later calls say so again; `plaintext` has what came
 * before. `arrived` is not a view into either. */
MUST_CHECK int channel_receive(struct channel *channel, struct bytes arrived,
                               struct buffer *plaintext, struct buffer *wire);

/* Both sides have shown what they must: channel_send may be called. To the initiator only the
 * first byte of plaintext proves that the responder knows the cluster key. */
bool channel_is_open(const struct channel *channel);

/* Appends `plaintext` to `wire`, sealed, in as few records as it takes. The channel must have been
 * open; `plaintext` is not a view into `wire`. CHANNEL_E_FAILED: nothing is appended. */
MUST_CHECK int channel_send(struct channel *channel, struct bytes plaintext, struct buffer *wire);

/* The peer can open AES-256-GCM: the next records use it, if this processor can, too. */
void channel_prefer_aes(struct channel *channel);

/* One sentence for people; empty unless it failed. */
const char *channel_why(const struct channel *channel);

/* When it is open: the peer's node id, proven or adopted (identity.h), and the key under which the
 * channel was opened (to end channels whose key has left the ring). */
uint64_t channel_peer_id(const struct channel *channel);
uint32_t channel_key_id(const struct channel *channel);

/* Wipes the keys. */
void channel_fini(struct channel *channel);
