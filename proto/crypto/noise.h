/* SPDX-License-Identifier: Apache-2.0
 *
 * The Noise Protocol Framework (revision 34), as far as links between nodes need it: handshakes
 * in Curve25519, ChaCha20-Poly1305 and BLAKE2b, and the records that follow them.
 *
 * This code does no I/O. The caller supplies the random ephemeral secret, and transports the bytes.
 * Bad input gives an enum noise_outcome. Every such error except NOISE_E_EXHAUSTED ends the
 * session, so that all keys are wiped and later calls return the same error. */
#pragma once

#include "proto/base/bytes.h"

enum {
    NOISE_KEY_SIZE = 32,
    NOISE_HASH_SIZE = 64,
    NOISE_TAG_SIZE = 16,
    NOISE_MESSAGE_SIZE_MAX = 65535, /* of a handshake message and of a record */
    NOISE_RECORD_PLAIN_MAX = NOISE_MESSAGE_SIZE_MAX - NOISE_TAG_SIZE,
    /* The largest handshake payload, which leaves room for an ephemeral and an encrypted static
     * key. */
    NOISE_PAYLOAD_SIZE_MAX = NOISE_MESSAGE_SIZE_MAX - 2 * NOISE_KEY_SIZE - 2 * NOISE_TAG_SIZE,
};

enum noise_outcome {
    NOISE_E_MALFORMED = 1, /* shorter than it must be, or too long */
    NOISE_E_DAMAGED,       /* altered, out of order, or made with other keys or another prologue */
    NOISE_E_KEY,           /* the peer's public key is a point of low order */
    NOISE_E_EXHAUSTED,     /* 2^64 - 1 records were sent: a new handshake is due */
};

enum noise_pattern { NOISE_XXPSK3, NOISE_XX, NOISE_NNPSK0 };

/* What this side does next. After NOISE_DONE it can exchange records. NOISE_FAILED means that an
 * error has ended the session. */
enum noise_turn { NOISE_WRITE, NOISE_READ, NOISE_DONE, NOISE_FAILED };

struct noise_config {
    enum noise_pattern pattern;
    bool initiator;                  /* the side that dialled */
    const uint8_t *static_secret;    /* NOISE_KEY_SIZE bytes; NULL: the pattern uses none */
    const uint8_t *static_public;    /* that secret's public key; NULL: it is computed */
    const uint8_t *ephemeral_secret; /* NOISE_KEY_SIZE bytes, random, never used before */
    /* The pre-shared key, of NOISE_KEY_SIZE bytes. It is NULL if the pattern has none, or if
     * noise_set_psk supplies it later. */
    const uint8_t *psk;
    struct bytes prologue; /* must be equal on both sides */
};

/* The fields are private. The struct may be copied, but only one copy may go on encrypting, because
 * a nonce must never be used twice. */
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

/* Sets the pre-shared key, if it is chosen only during the handshake. Call this before writing or
 * reading the message that uses the key, which is the third in XXpsk3. */
void noise_set_psk(struct noise *noise, const uint8_t psk[static NOISE_KEY_SIZE]);

/* Appends the next handshake message. The turn must be NOISE_WRITE. `payload` may have at most
 * NOISE_PAYLOAD_SIZE_MAX bytes, and must not point into `message`. On NOISE_E_KEY nothing is
 * appended. */
MUST_CHECK int noise_write(struct noise *noise, struct bytes payload, struct buffer *message);

/* Reads the peer's next handshake message, and appends its payload. The turn must be NOISE_READ or
 * NOISE_FAILED. On an error nothing is appended. */
MUST_CHECK int noise_read(struct noise *noise, struct bytes message, struct buffer *payload);

/* Returns the peer's static public key, or NULL if it is not known. In XXpsk3, the initiator has no
 * proof that the responder knows the pre-shared key until it has decrypted a record. */
const uint8_t *noise_remote_static(const struct noise *noise);

/* Returns NOISE_HASH_SIZE bytes that identify the session, and are equal on both sides. The turn
 * must be NOISE_DONE. */
const uint8_t *noise_handshake_hash(const struct noise *noise);

/* Encrypts `plaintext`, and appends it as one record. The turn must be NOISE_DONE or NOISE_FAILED.
 * `plaintext` may have at most NOISE_RECORD_PLAIN_MAX bytes, and must not point into `record`. On
 * an error nothing is appended. */
MUST_CHECK int noise_seal(struct noise *noise, struct bytes plaintext, struct buffer *record);

/* Decrypts the peer's next record, and appends its content. The turn must be NOISE_DONE or
 * NOISE_FAILED. On an error nothing is appended. */
MUST_CHECK int noise_open(struct noise *noise, struct bytes record, struct buffer *plaintext);

/* Whether this processor has the instructions for AES-256-GCM. */
bool noise_has_aes(void);

/* Switches one direction to AES-256-GCM, under a new key that is derived from the present one. The
 * nonce is not reset. This is our extension of Noise. The turn must be NOISE_DONE, and
 * noise_has_aes must be true. */
void noise_next_aes_key(struct noise *noise, bool sending);

/* Wipes everything. */
void noise_fini(struct noise *noise);
