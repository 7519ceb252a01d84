/* SPDX-License-Identifier: Apache-2.0
 *
 * The Noise Protocol Framework (revision 34), as far as links between nodes need it: handshakes
 * in Curve25519, ChaCha20-Poly1305 and BLAKE2b, and the records that follow them.
 *
 * Pure: the driver draws the ephemeral secret and carries the bytes. Whatever arrives gives an
 * outcome. Every outcome but NOISE_E_EXHAUSTED ends the exchange: all keys are wiped, and later
 * calls answer the same. */
#pragma once

#include "proto/base/bytes.h"

enum {
    NOISE_KEY_SIZE = 32,
    NOISE_HASH_SIZE = 64,
    NOISE_TAG_SIZE = 16,
    NOISE_MESSAGE_SIZE_MAX = 65535, /* of a handshake message and of a record */
    NOISE_RECORD_PLAIN_MAX = NOISE_MESSAGE_SIZE_MAX - NOISE_TAG_SIZE,
    /* beside an ephemeral and an encrypted static key */
    NOISE_PAYLOAD_SIZE_MAX = NOISE_MESSAGE_SIZE_MAX - 2 * NOISE_KEY_SIZE - 2 * NOISE_TAG_SIZE,
};

enum noise_outcome {
    NOISE_E_MALFORMED = 1, /* shorter than it must be, or too long */
    NOISE_E_DAMAGED,       /* not what the peer sealed next under the same keys and prologue */
    NOISE_E_KEY,           /* the peer's public key is one that shares no secret */
    NOISE_E_EXHAUSTED,     /* 2^64 - 1 records were sent: a new handshake is due */
};

enum noise_pattern { NOISE_XXPSK3, NOISE_XX, NOISE_NNPSK0 };

/* Who acts next; DONE: records may pass; FAILED: an outcome ended it. */
enum noise_turn { NOISE_WRITE, NOISE_READ, NOISE_DONE, NOISE_FAILED };

struct noise_config {
    enum noise_pattern pattern;
    bool initiator;                  /* the side that dialled */
    const uint8_t *static_secret;    /* NOISE_KEY_SIZE bytes; NULL: the pattern uses none */
    const uint8_t *ephemeral_secret; /* NOISE_KEY_SIZE bytes, random, never used before */
    const uint8_t *psk;    /* NOISE_KEY_SIZE bytes; NULL: none, or noise_set_psk in time */
    struct bytes prologue; /* both sides must mean the same */
};

/* Private. Its bytes may be copied; two copies must not both seal. */
struct noise_cipher {
    uint8_t key[NOISE_KEY_SIZE];
    uint64_t nonce;
    bool keyed, aes;
    uint8_t aes_state[512] __attribute__((aligned(16))); /* libsodium's expanded key */
};

/* Private. */
struct noise {
    enum noise_pattern pattern;
    bool initiator, has_static, has_psk, has_remote_static;
    unsigned message; /* handshake messages so far */
    int outcome;
    uint8_t hash[NOISE_HASH_SIZE], chaining_key[NOISE_HASH_SIZE];
    uint8_t static_secret[NOISE_KEY_SIZE], static_public[NOISE_KEY_SIZE];
    uint8_t ephemeral_secret[NOISE_KEY_SIZE], ephemeral_public[NOISE_KEY_SIZE];
    uint8_t remote_static[NOISE_KEY_SIZE], remote_ephemeral[NOISE_KEY_SIZE];
    uint8_t psk[NOISE_KEY_SIZE];
    struct noise_cipher cipher; /* of the handshake */
    struct noise_cipher sending, receiving;
};

/* Copies the keys. */
void noise_init(struct noise *noise, const struct noise_config *config);

enum noise_turn noise_turn(const struct noise *noise);

/* For who learns only during the handshake which key to use: before the message that mixes it in
 * (the third of XXpsk3) is written or read. */
void noise_set_psk(struct noise *noise, const uint8_t psk[static NOISE_KEY_SIZE]);

/* Appends the next handshake message. Its turn must be WRITE; `payload.size` <=
 * NOISE_PAYLOAD_SIZE_MAX, and not a view into `message`. NOISE_E_KEY: nothing is appended. */
MUST_CHECK int noise_write(struct noise *noise, struct bytes payload, struct buffer *message);

/* Takes the peer's next handshake message and appends its payload. The turn must be READ or
 * FAILED. On an outcome nothing is appended. */
MUST_CHECK int noise_read(struct noise *noise, struct bytes message, struct buffer *payload);

/* The peer's static public key; NULL: not known (yet). In XXpsk3 only the first record that opens
 * proves to the initiator that the responder knows the psk too. */
const uint8_t *noise_remote_static(const struct noise *noise);

/* Names the session once it is DONE: NOISE_HASH_SIZE bytes, the same on both sides. */
const uint8_t *noise_handshake_hash(const struct noise *noise);

/* Appends `plaintext` as one record. DONE or FAILED; `plaintext.size` <= NOISE_RECORD_PLAIN_MAX,
 * and not a view into `record`. On an outcome nothing is appended. */
MUST_CHECK int noise_seal(struct noise *noise, struct bytes plaintext, struct buffer *record);

/* Appends what the peer's next record holds. DONE or FAILED. On an outcome nothing is appended. */
MUST_CHECK int noise_open(struct noise *noise, struct bytes record, struct buffer *plaintext);

/* Whether this processor has the instructions for AES-256-GCM. */
bool noise_has_aes(void);

/* Not part of Noise: the further records of one direction use AES-256-GCM, under a key that is
 * derived from the present one. Nonces count on. DONE, and noise_has_aes. */
void noise_next_aes_key(struct noise *noise, bool sending);

/* Wipes everything. */
void noise_fini(struct noise *noise);
