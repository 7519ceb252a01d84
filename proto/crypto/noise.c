/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/crypto/noise.h"

#include "proto/crypto/aes_gcm.h"

#include <sodium.h>

enum {
    HMAC_BLOCK_SIZE = 128, /* BLAKE2b's */
    HMAC_INNER = 0x36,
    HMAC_OUTER = 0x5c,
    MESSAGES_MAX = 3,
    TOKENS_MAX = 4,
};

static_assert(NOISE_HASH_SIZE <= crypto_generichash_BYTES_MAX, "BLAKE2b-512");
static_assert(NOISE_KEY_SIZE == crypto_scalarmult_BYTES, "X25519 public key");
static_assert(NOISE_KEY_SIZE == crypto_scalarmult_SCALARBYTES, "X25519 secret key");
static_assert(NOISE_KEY_SIZE == crypto_aead_chacha20poly1305_ietf_KEYBYTES, "ChaCha20 key");
static_assert(NOISE_TAG_SIZE == crypto_aead_chacha20poly1305_ietf_ABYTES, "Poly1305 tag");
static_assert(NOISE_KEY_SIZE == crypto_aead_aes256gcm_KEYBYTES, "AES key");
static_assert(NOISE_TAG_SIZE == crypto_aead_aes256gcm_ABYTES, "GCM tag");
static_assert(sizeof((struct noise_cipher){0}.aes_state) == sizeof(crypto_aead_aes256gcm_state),
              "expanded AES key");

enum word { WORD_END, WORD_E, WORD_S, WORD_EE, WORD_ES, WORD_SE, WORD_PSK };

/* Messages alternate, the initiator's first. */
static const struct pattern {
    const char *name;
    bool psk;
    unsigned messages;
    uint8_t words[MESSAGES_MAX][TOKENS_MAX];
} patterns[] = {
    [NOISE_XXPSK3] = {.name = "Noise_XXpsk3_25519_ChaChaPoly_BLAKE2b",
                      .psk = true,
                      .messages = 3,
                      .words = {{WORD_E},
                                {WORD_E, WORD_EE, WORD_S, WORD_ES},
                                {WORD_S, WORD_SE, WORD_PSK}}},
    [NOISE_XX] = {.name = "Noise_XX_25519_ChaChaPoly_BLAKE2b",
                  .messages = 3,
                  .words = {{WORD_E}, {WORD_E, WORD_EE, WORD_S, WORD_ES}, {WORD_S, WORD_SE}}},
    [NOISE_NNPSK0] = {.name = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2b",
                      .psk = true,
                      .messages = 2,
                      .words = {{WORD_PSK, WORD_E}, {WORD_E, WORD_EE}}},
};

static const struct bytes nothing;

static void hash(uint8_t ret_hash[static NOISE_HASH_SIZE], struct bytes a, struct bytes b)
{
    crypto_generichash_state state;
    int r = crypto_generichash_init(&state, NULL, 0, NOISE_HASH_SIZE);

    r |= crypto_generichash_update(&state, a.data, a.size);
    r |= crypto_generichash_update(&state, b.data, b.size);
    r |= crypto_generichash_final(&state, ret_hash, NOISE_HASH_SIZE);
    assert(r == 0);
    sodium_memzero(&state, sizeof(state));
}

/* One of HMAC's two passes: the hash of the padded key and what follows it. */
static void hmac_pass(uint8_t ret_hash[static NOISE_HASH_SIZE], const uint8_t *key, uint8_t padding,
                      struct bytes a, struct bytes b)
{
    uint8_t block[HMAC_BLOCK_SIZE + NOISE_HASH_SIZE + 1];

    memset(block, padding, HMAC_BLOCK_SIZE);
    for (unsigned i = 0; i < NOISE_HASH_SIZE; i++)
        block[i] ^= key[i];
    assert(a.size <= sizeof(block) - HMAC_BLOCK_SIZE);
    if (a.size)
        memcpy(block + HMAC_BLOCK_SIZE, a.data, a.size);
    hash(ret_hash, bytes_of(block, HMAC_BLOCK_SIZE + a.size), b);
    sodium_memzero(block, sizeof(block));
}

/* HMAC (RFC 2104) of a and b, one behind the other, with a key of NOISE_HASH_SIZE bytes. */
static void hmac(uint8_t ret_mac[static NOISE_HASH_SIZE], const uint8_t *key, struct bytes a,
                 struct bytes b)
{
    uint8_t inner[NOISE_HASH_SIZE];

    hmac_pass(inner, key, HMAC_INNER, a, b);
    hmac_pass(ret_mac, key, HMAC_OUTER, bytes_of(inner, sizeof(inner)), nothing);
    sodium_memzero(inner, sizeof(inner));
}

/* Noise's HKDF: `count` outputs, each chained to the one before. */
static void hkdf(const uint8_t *key, struct bytes input, unsigned count,
                 uint8_t ret_outputs[][NOISE_HASH_SIZE])
{
    uint8_t extracted[NOISE_HASH_SIZE];
    struct bytes before = nothing;

    hmac(extracted, key, input, nothing);
    for (unsigned i = 0; i < count; i++) {
        uint8_t number = (uint8_t)(i + 1);

        hmac(ret_outputs[i], extracted, before, bytes_of(&number, 1));
        before = bytes_of(ret_outputs[i], NOISE_HASH_SIZE);
    }
    sodium_memzero(extracted, sizeof(extracted));
}

static void cipher_init(struct noise_cipher *cipher, const uint8_t *key)
{
    memcpy(cipher->key, key, NOISE_KEY_SIZE);
    cipher->nonce = 0;
    cipher->keyed = true;
}

/* 32 zero bits, then the counter: little-endian for ChaCha20, big-endian for AES. */
static void nonce_encode(const struct noise_cipher *cipher,
                         uint8_t ret[static crypto_aead_chacha20poly1305_ietf_NPUBBYTES])
{
    static_assert(crypto_aead_chacha20poly1305_ietf_NPUBBYTES == 12, "32 + 64 bits");
    memset(ret, 0, 4);
    for (unsigned i = 0; i < 8; i++)
        ret[cipher->aes ? 11 - i : 4 + i] = (uint8_t)(cipher->nonce >> (8 * i));
}

/* Whether to try OpenSSL, which is faster for large AES records. If it fails, the caller falls back
 * to libsodium. */
static bool prefers_openssl(const struct noise_cipher *cipher, struct bytes associated, size_t size)
{
    return size >= AES_GCM_LARGE_SIZE && cipher->aes && associated.size == 0;
}

static int cipher_seal(struct noise_cipher *cipher, struct bytes associated, struct bytes plaintext,
                       struct buffer *sealed)
{
    uint8_t nonce[crypto_aead_chacha20poly1305_ietf_NPUBBYTES];
    unsigned long long size = 0;
    int r;

    assert(cipher->keyed);
    if (cipher->nonce == UINT64_MAX)
        return NOISE_E_EXHAUSTED;
    nonce_encode(cipher, nonce);
    buffer_reserve(sealed, plaintext.size + NOISE_TAG_SIZE);
    if (prefers_openssl(cipher, associated, plaintext.size) &&
        aes_gcm_seal(cipher->key, nonce, plaintext, sealed->data + sealed->size)) {
        size = plaintext.size + AES_GCM_TAG_SIZE;
        r = 0;
    } else if (cipher->aes) {
        r = crypto_aead_aes256gcm_encrypt_afternm(
            sealed->data + sealed->size, &size, plaintext.data, plaintext.size, associated.data,
            associated.size, NULL, nonce, (const void *)cipher->aes_state);
    } else {
        r = crypto_aead_chacha20poly1305_ietf_encrypt(
            sealed->data + sealed->size, &size, plaintext.data, plaintext.size, associated.data,
            associated.size, NULL, nonce, cipher->key);
    }
    assert(r == 0);
    assert(size == plaintext.size + NOISE_TAG_SIZE);
    sealed->size += (size_t)size;
    cipher->nonce++;
    return 0;
}

/* `ret_plaintext` needs room for `sealed.size` - NOISE_TAG_SIZE bytes. After an error its content
 * is undefined. */
static int cipher_open(struct noise_cipher *cipher, struct bytes associated, struct bytes sealed,
                       uint8_t *ret_plaintext)
{
    uint8_t nonce[crypto_aead_chacha20poly1305_ietf_NPUBBYTES];
    int r;

    assert(cipher->keyed);
    assert(sealed.size >= NOISE_TAG_SIZE);
    if (cipher->nonce == UINT64_MAX)
        return NOISE_E_EXHAUSTED;
    nonce_encode(cipher, nonce);
    if (prefers_openssl(cipher, associated, sealed.size) &&
        aes_gcm_open(cipher->key, nonce, sealed, ret_plaintext)) {
        r = 0;
    } else if (cipher->aes) {
        r = crypto_aead_aes256gcm_decrypt_afternm(ret_plaintext, NULL, NULL, sealed.data,
                                                  sealed.size, associated.data, associated.size,
                                                  nonce, (const void *)cipher->aes_state);
    } else {
        r = crypto_aead_chacha20poly1305_ietf_decrypt(ret_plaintext, NULL, NULL, sealed.data,
                                                      sealed.size, associated.data, associated.size,
                                                      nonce, cipher->key);
    }
    if (r != 0)
        return NOISE_E_DAMAGED;
    cipher->nonce++;
    return 0;
}

static struct bytes hash_of(const struct noise *noise)
{
    return bytes_of(noise->hash, NOISE_HASH_SIZE);
}

static void mix_hash(struct noise *noise, struct bytes bytes)
{
    hash(noise->hash, hash_of(noise), bytes);
}

static void mix_key(struct noise *noise, const uint8_t *input)
{
    uint8_t outputs[2][NOISE_HASH_SIZE];

    hkdf(noise->chaining_key, bytes_of(input, NOISE_KEY_SIZE), 2, outputs);
    memcpy(noise->chaining_key, outputs[0], NOISE_HASH_SIZE);
    cipher_init(&noise->cipher, outputs[1]);
    sodium_memzero(outputs, sizeof(outputs));
}

static void mix_psk(struct noise *noise)
{
    uint8_t outputs[3][NOISE_HASH_SIZE];

    assert(noise->has_psk);
    hkdf(noise->chaining_key, bytes_of(noise->psk, NOISE_KEY_SIZE), 3, outputs);
    memcpy(noise->chaining_key, outputs[0], NOISE_HASH_SIZE);
    mix_hash(noise, bytes_of(outputs[1], NOISE_HASH_SIZE));
    cipher_init(&noise->cipher, outputs[2]);
    sodium_memzero(outputs, sizeof(outputs));
}

/* With a pre-shared key, the ephemeral key is mixed into the cipher key as well as the hash.
 * Otherwise the cipher key could depend on the pre-shared key alone, and sessions would reuse its
 * nonces. */
static void mix_ephemeral(struct noise *noise, const uint8_t *public_key)
{
    mix_hash(noise, bytes_of(public_key, NOISE_KEY_SIZE));
    if (patterns[noise->pattern].psk)
        mix_key(noise, public_key);
}

/* Mixes in a Diffie-Hellman secret. In EE, ES and SE, the first letter names the initiator's key
 * (ephemeral or static), and the second the responder's. */
static int mix_shared(struct noise *noise, enum word word)
{
    bool own_static = word == (noise->initiator ? WORD_SE : WORD_ES);
    bool their_static = word == (noise->initiator ? WORD_ES : WORD_SE);
    uint8_t shared[NOISE_KEY_SIZE];

    assert(!own_static || noise->has_static);
    assert(!their_static || noise->has_remote_static);
    /* libsodium refuses points of low order: they would make a secret that everyone knows. */
    if (crypto_scalarmult(shared, own_static ? noise->static_secret : noise->ephemeral_secret,
                          their_static ? noise->remote_static : noise->remote_ephemeral) != 0)
        return NOISE_E_KEY;
    mix_key(noise, shared);
    sodium_memzero(shared, sizeof(shared));
    return 0;
}

static int write_mixed(struct noise *noise, struct bytes plaintext, struct buffer *message)
{
    size_t start = message->size;
    int r = 0;

    assert(noise->cipher.keyed || start > 0); /* no pattern begins with a plain static key */
    if (noise->cipher.keyed)
        r = cipher_seal(&noise->cipher, hash_of(noise), plaintext, message);
    else
        buffer_append(message, plaintext.data, plaintext.size);
    if (r == 0)
        mix_hash(noise, bytes_of(message->data + start, message->size - start));
    return r;
}

/* The plaintext is as long as the message, less the tag once there is a key. */
static int read_mixed(struct noise *noise, struct bytes message, uint8_t *ret_plaintext)
{
    int r = 0;

    if (noise->cipher.keyed)
        r = cipher_open(&noise->cipher, hash_of(noise), message, ret_plaintext);
    else if (message.size)
        memcpy(ret_plaintext, message.data, message.size);
    if (r == 0)
        mix_hash(noise, message);
    return r;
}

static size_t tag_size(const struct noise *noise)
{
    return noise->cipher.keyed ? NOISE_TAG_SIZE : 0;
}

/* Processes the steps of the pattern that are the same for a message's writer and its reader. */
static int mix_word(struct noise *noise, enum word word)
{
    if (word == WORD_PSK)
        mix_psk(noise);
    return word == WORD_EE || word == WORD_ES || word == WORD_SE ? mix_shared(noise, word) : 0;
}

static int write_word(struct noise *noise, enum word word, struct buffer *message)
{
    if (word == WORD_E) {
        buffer_append(message, noise->ephemeral_public, NOISE_KEY_SIZE);
        mix_ephemeral(noise, noise->ephemeral_public);
        return 0;
    }
    if (word != WORD_S)
        return mix_word(noise, word);
    assert(noise->has_static);
    return write_mixed(noise, bytes_of(noise->static_public, NOISE_KEY_SIZE), message);
}

static int read_ephemeral(struct noise *noise, struct reader *reader)
{
    struct bytes key = reader_bytes(reader, NOISE_KEY_SIZE);

    if (reader->failed)
        return NOISE_E_MALFORMED;
    memcpy(noise->remote_ephemeral, key.data, NOISE_KEY_SIZE);
    mix_ephemeral(noise, noise->remote_ephemeral);
    return 0;
}

static int read_static(struct noise *noise, struct reader *reader)
{
    struct bytes sealed = reader_bytes(reader, NOISE_KEY_SIZE + tag_size(noise));
    int r;

    if (reader->failed)
        return NOISE_E_MALFORMED;
    r = read_mixed(noise, sealed, noise->remote_static);
    noise->has_remote_static = r == 0;
    return r;
}

static int read_word(struct noise *noise, enum word word, struct reader *reader)
{
    if (word == WORD_E)
        return read_ephemeral(noise, reader);
    return word == WORD_S ? read_static(noise, reader) : mix_word(noise, word);
}

static const uint8_t *words_of(const struct noise *noise)
{
    assert(noise->message < patterns[noise->pattern].messages);
    return patterns[noise->pattern].words[noise->message];
}

static int fail(struct noise *noise, int outcome)
{
    sodium_memzero(noise, sizeof(*noise));
    noise->outcome = outcome;
    return outcome;
}

static void wipe_handshake(struct noise *noise)
{
    sodium_memzero(noise->chaining_key, sizeof(noise->chaining_key));
    sodium_memzero(noise->static_secret, sizeof(noise->static_secret));
    sodium_memzero(noise->ephemeral_secret, sizeof(noise->ephemeral_secret));
    sodium_memzero(noise->psk, sizeof(noise->psk));
    sodium_memzero(&noise->cipher, sizeof(noise->cipher));
}

static void advance(struct noise *noise)
{
    uint8_t outputs[2][NOISE_HASH_SIZE];

    noise->message++;
    if (noise->message < patterns[noise->pattern].messages)
        return;
    hkdf(noise->chaining_key, nothing, 2, outputs);
    cipher_init(&noise->sending, outputs[noise->initiator ? 0 : 1]);
    cipher_init(&noise->receiving, outputs[noise->initiator ? 1 : 0]);
    sodium_memzero(outputs, sizeof(outputs));
    wipe_handshake(noise);
}

void noise_init(struct noise *noise, const struct noise_config *config)
{
    const char *name = patterns[config->pattern].name;
    int r;

    *noise = (struct noise){.pattern = config->pattern, .initiator = config->initiator};
    assert(strlen(name) <= NOISE_HASH_SIZE);
    memcpy(noise->hash, name, strlen(name));
    memcpy(noise->chaining_key, noise->hash, NOISE_HASH_SIZE);
    mix_hash(noise, config->prologue);

    memcpy(noise->ephemeral_secret, config->ephemeral_secret, NOISE_KEY_SIZE);
    r = crypto_scalarmult_base(noise->ephemeral_public, noise->ephemeral_secret);
    if (config->static_secret) {
        noise->has_static = true;
        memcpy(noise->static_secret, config->static_secret, NOISE_KEY_SIZE);
        if (config->static_public)
            memcpy(noise->static_public, config->static_public, NOISE_KEY_SIZE);
        else
            r |= crypto_scalarmult_base(noise->static_public, noise->static_secret);
    }
    assert(r == 0);
    if (config->psk)
        noise_set_psk(noise, config->psk);
}

enum noise_turn noise_turn(const struct noise *noise)
{
    if (noise->outcome)
        return NOISE_FAILED;
    if (noise->message == patterns[noise->pattern].messages)
        return NOISE_DONE;
    return noise->initiator == (noise->message % 2 == 0) ? NOISE_WRITE : NOISE_READ;
}

void noise_set_psk(struct noise *noise, const uint8_t psk[static NOISE_KEY_SIZE])
{
    assert(patterns[noise->pattern].psk);
    noise->has_psk = true;
    memcpy(noise->psk, psk, NOISE_KEY_SIZE);
}

int noise_write(struct noise *noise, struct bytes payload, struct buffer *message)
{
    const uint8_t *words = words_of(noise);
    size_t start = message->size;
    int r = 0;

    assert(noise_turn(noise) == NOISE_WRITE);
    assert(payload.size <= NOISE_PAYLOAD_SIZE_MAX);
    for (unsigned i = 0; i < TOKENS_MAX && r == 0; i++)
        r = write_word(noise, words[i], message);
    if (r == 0)
        r = write_mixed(noise, payload, message);
    if (r != 0) {
        message->size = start;
        return fail(noise, r);
    }
    assert(message->size - start <= NOISE_MESSAGE_SIZE_MAX);
    advance(noise);
    return 0;
}

int noise_read(struct noise *noise, struct bytes message, struct buffer *payload)
{
    struct reader reader = {.rest = message};
    size_t size;
    int r = 0;

    if (noise->outcome)
        return noise->outcome;
    assert(noise_turn(noise) == NOISE_READ);
    if (message.size > NOISE_MESSAGE_SIZE_MAX)
        return fail(noise, NOISE_E_MALFORMED);
    for (unsigned i = 0; i < TOKENS_MAX && r == 0; i++)
        r = read_word(noise, words_of(noise)[i], &reader);
    if (r == 0 && reader.rest.size < tag_size(noise))
        r = NOISE_E_MALFORMED;
    if (r != 0)
        return fail(noise, r);

    size = reader.rest.size - tag_size(noise);
    buffer_reserve(payload, size);
    r = read_mixed(noise, reader.rest, payload->data + payload->size);
    if (r != 0)
        return fail(noise, r);
    payload->size += size;
    advance(noise);
    return 0;
}

const uint8_t *noise_remote_static(const struct noise *noise)
{
    return noise->has_remote_static ? noise->remote_static : NULL;
}

const uint8_t *noise_handshake_hash(const struct noise *noise)
{
    assert(noise_turn(noise) == NOISE_DONE);
    return noise->hash;
}

int noise_seal(struct noise *noise, struct bytes plaintext, struct buffer *record)
{
    if (noise->outcome)
        return noise->outcome;
    assert(noise_turn(noise) == NOISE_DONE);
    assert(plaintext.size <= NOISE_RECORD_PLAIN_MAX);
    return cipher_seal(&noise->sending, nothing, plaintext, record);
}

int noise_open(struct noise *noise, struct bytes record, struct buffer *plaintext)
{
    int r;

    if (noise->outcome)
        return noise->outcome;
    assert(noise_turn(noise) == NOISE_DONE);
    if (record.size < NOISE_TAG_SIZE || record.size > NOISE_MESSAGE_SIZE_MAX)
        return fail(noise, NOISE_E_MALFORMED);
    buffer_reserve(plaintext, record.size - NOISE_TAG_SIZE);
    r = cipher_open(&noise->receiving, nothing, record, plaintext->data + plaintext->size);
    if (r == NOISE_E_DAMAGED)
        return fail(noise, r);
    if (r == 0)
        plaintext->size += record.size - NOISE_TAG_SIZE;
    return r;
}

bool noise_has_aes(void)
{
    return crypto_aead_aes256gcm_is_available();
}

void noise_next_aes_key(struct noise *noise, bool sending)
{
    static const uint8_t label[] = "shoal aes"; /* hashed with its final zero byte */
    struct noise_cipher *cipher = sending ? &noise->sending : &noise->receiving;
    uint8_t key[NOISE_KEY_SIZE];
    int r;

    assert(noise_turn(noise) == NOISE_DONE && noise_has_aes());
    r = crypto_generichash(key, sizeof(key), label, sizeof(label), cipher->key, NOISE_KEY_SIZE);
    r |= crypto_aead_aes256gcm_beforenm((void *)cipher->aes_state, key);
    assert(r == 0);
    memcpy(cipher->key, key, sizeof(key));
    sodium_memzero(key, sizeof(key));
    cipher->aes = true;
}

void noise_fini(struct noise *noise)
{
    sodium_memzero(noise, sizeof(*noise));
}
