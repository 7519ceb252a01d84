/* SPDX-License-Identifier: Apache-2.0
 *
 * proto/vectors/noise.json: public test vectors of Noise, whole exchanges with given keys. */
#include "proto/base/hash.h"
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"
#include "proto/crypto/noise.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <jansson.h>

static void decode_hex(const json_t *object, const char *name, struct buffer *ret_bytes)
{
    const char *digits = json_string_value(json_object_get(object, name));
    size_t size = digits ? strlen(digits) / 2 : 0;

    buffer_clear(ret_bytes);
    if (size == 0)
        return;
    buffer_reserve(ret_bytes, size);
    assert_true(hex_decode(bytes_of_string(digits), ret_bytes->data, size));
    ret_bytes->size = size;
}

static const uint8_t *key_or_null(struct buffer *key)
{
    assert_true(key->size == 0 || key->size == NOISE_KEY_SIZE);
    return key->size ? key->data : NULL;
}

static void init_from_vector(struct noise *noise, enum noise_pattern pattern, const json_t *vector,
                             bool initiator)
{
    struct buffer prologue = {0}, own = {0}, ephemeral = {0}, psk = {0};
    json_t *psks = json_object_get(vector, initiator ? "init_psks" : "resp_psks");
    json_t *first = psks ? json_pack("{s:O}", "psk", json_array_get(psks, 0)) : NULL;

    decode_hex(vector, initiator ? "init_prologue" : "resp_prologue", &prologue);
    decode_hex(vector, initiator ? "init_static" : "resp_static", &own);
    decode_hex(vector, initiator ? "init_ephemeral" : "resp_ephemeral", &ephemeral);
    if (first)
        decode_hex(first, "psk", &psk);
    noise_init(noise, &(struct noise_config){.pattern = pattern,
                                             .initiator = initiator,
                                             .static_secret = key_or_null(&own),
                                             .ephemeral_secret = key_or_null(&ephemeral),
                                             .psk = key_or_null(&psk),
                                             .prologue = buffer_bytes(&prologue)});
    json_decref(first);
    buffer_fini(&prologue);
    buffer_fini(&own);
    buffer_fini(&ephemeral);
    buffer_fini(&psk);
}

static void exchange_vector_message(struct noise *from, struct noise *to, const json_t *message)
{
    struct buffer payload = {0}, expected = {0}, bytes = {0}, taken = {0};
    bool handshake = noise_turn(from) == NOISE_WRITE;

    decode_hex(message, "payload", &payload);
    decode_hex(message, "ciphertext", &expected);
    if (handshake) {
        assert_int_equal(noise_write(from, buffer_bytes(&payload), &bytes), 0);
        assert_int_equal(noise_read(to, buffer_bytes(&bytes), &taken), 0);
    } else {
        assert_int_equal(noise_seal(from, buffer_bytes(&payload), &bytes), 0);
        assert_int_equal(noise_open(to, buffer_bytes(&bytes), &taken), 0);
    }
    assert_true(bytes_equal(buffer_bytes(&bytes), buffer_bytes(&expected)));
    assert_true(bytes_equal(buffer_bytes(&taken), buffer_bytes(&payload)));
    buffer_fini(&payload);
    buffer_fini(&expected);
    buffer_fini(&bytes);
    buffer_fini(&taken);
}

static void check_vector(enum noise_pattern pattern, const json_t *vector)
{
    const json_t *messages = json_object_get(vector, "messages");
    struct buffer hash = {0};
    struct noise sides[2];

    init_from_vector(&sides[0], pattern, vector, true);
    init_from_vector(&sides[1], pattern, vector, false);
    assert_int_equal(json_array_size(messages), 6);
    for (size_t i = 0; i < json_array_size(messages); i++)
        exchange_vector_message(&sides[i % 2], &sides[1 - i % 2], json_array_get(messages, i));

    decode_hex(vector, "handshake_hash", &hash);
    assert_int_equal(hash.size, NOISE_HASH_SIZE);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(noise_turn(&sides[i]), NOISE_DONE);
        assert_memory_equal(noise_handshake_hash(&sides[i]), hash.data, hash.size);
        if (pattern == NOISE_NNPSK0)
            assert_null(noise_remote_static(&sides[i]));
        else
            assert_memory_equal(noise_remote_static(&sides[i]), sides[1 - i].static_public,
                                NOISE_KEY_SIZE);
    }
    buffer_fini(&hash);
}

static void test_agrees_with_the_public_vectors(void **)
{
    static const char *const names[] = {
        [NOISE_XXPSK3] = "Noise_XXpsk3_25519_ChaChaPoly_BLAKE2b",
        [NOISE_XX] = "Noise_XX_25519_ChaChaPoly_BLAKE2b",
        [NOISE_NNPSK0] = "Noise_NNpsk0_25519_ChaChaPoly_BLAKE2b",
    };
    json_t *file = json_load_file(VECTORS "/noise.json", 0, NULL);
    json_t *vectors = json_object_get(file, "vectors"), *vector;
    unsigned seen = 0;
    size_t index;

    json_array_foreach(vectors, index, vector)
    {
        const char *name = json_string_value(json_object_get(vector, "protocol_name"));

        for (unsigned i = 0; i < ARRAY_SIZE(names); i++) {
            if (strcmp(names[i], name) != 0)
                continue;
            check_vector((enum noise_pattern)i, vector);
            seen |= 1U << i;
        }
    }
    assert_int_equal(seen, 7);
    json_decref(file);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_agrees_with_the_public_vectors),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
