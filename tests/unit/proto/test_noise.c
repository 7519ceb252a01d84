/* SPDX-License-Identifier: Apache-2.0
 *
 * What the public vectors (test_noise_vectors) cannot show: what becomes of bytes that are not
 * those that were sent. */
#include "proto/base/hash.h"
#include "proto/crypto/noise.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Two nodes; what differs from this is said by the test. */
struct pair {
    struct noise initiator, responder;
};

static const uint8_t secrets[4][NOISE_KEY_SIZE] = {{[0] = 8}, {[1] = 9}, {[2] = 10}, {[3] = 11}};
static const uint8_t psk[NOISE_KEY_SIZE] = {[7] = 7}, other_psk[NOISE_KEY_SIZE] = {[7] = 8};

static struct noise_config config_of(enum noise_pattern pattern, bool initiator)
{
    return (struct noise_config){.pattern = pattern,
                                 .initiator = initiator,
                                 .static_secret =
                                     pattern == NOISE_NNPSK0 ? NULL : secrets[initiator ? 0 : 1],
                                 .ephemeral_secret = secrets[initiator ? 2 : 3],
                                 .psk = pattern == NOISE_XX ? NULL : psk,
                                 .prologue = bytes_of_string("prologue")};
}

static void pair_init(struct pair *pair, enum noise_pattern pattern)
{
    struct noise_config initiator = config_of(pattern, true), responder = config_of(pattern, false);

    noise_init(&pair->initiator, &initiator);
    noise_init(&pair->responder, &responder);
}

static struct noise *writer_of(struct pair *pair)
{
    return noise_turn(&pair->initiator) == NOISE_WRITE ? &pair->initiator : &pair->responder;
}

static struct noise *reader_of(struct pair *pair)
{
    return writer_of(pair) == &pair->initiator ? &pair->responder : &pair->initiator;
}

static int pass_message(struct pair *pair)
{
    struct noise *reader = reader_of(pair);
    struct buffer message = {0}, payload = {0};
    int r = noise_write(writer_of(pair), bytes_of_string("hi"), &message);

    assert_int_equal(r, 0);
    r = noise_read(reader, buffer_bytes(&message), &payload);
    assert_int_equal(payload.size, r == 0 ? 2 : 0);
    buffer_fini(&message);
    buffer_fini(&payload);
    return r;
}

static void shake_hands(struct pair *pair, enum noise_pattern pattern)
{
    pair_init(pair, pattern);
    while (noise_turn(&pair->initiator) != NOISE_DONE || noise_turn(&pair->responder) != NOISE_DONE)
        assert_int_equal(pass_message(pair), 0);
    assert_memory_equal(noise_handshake_hash(&pair->initiator),
                        noise_handshake_hash(&pair->responder), NOISE_HASH_SIZE);
}

/* Reads with a copy, so that the reader can be asked again. */
static int read_copy(const struct noise *reader, struct bytes message)
{
    struct noise copy = *reader;
    struct buffer payload = {0};
    int r = noise_read(&copy, message, &payload);

    assert_int_equal(noise_turn(&copy) == NOISE_FAILED, r != 0);
    assert_true(r == 0 || payload.size == 0);
    buffer_fini(&payload);
    return r;
}

static int open_copy(const struct noise *reader, struct bytes record)
{
    struct noise copy = *reader;
    struct buffer plaintext = {0};
    int r = noise_open(&copy, record, &plaintext);

    assert_true(r == 0 || plaintext.size == 0);
    buffer_fini(&plaintext);
    return r;
}

/* `take` refuses `bytes` with any byte changed, one too many, and every beginning of it. */
static void check_damage(const struct noise *reader, struct buffer *bytes,
                         int (*take)(const struct noise *reader, struct bytes bytes))
{
    assert_int_equal(take(reader, buffer_bytes(bytes)), 0);
    for (size_t i = 0; i < bytes->size; i++) {
        bytes->data[i] ^= (uint8_t)(1U << i % 8);
        assert_int_equal(take(reader, buffer_bytes(bytes)), NOISE_E_DAMAGED);
        bytes->data[i] ^= (uint8_t)(1U << i % 8);
    }
    for (size_t size = 0; size < bytes->size; size++) {
        int r = take(reader, bytes_of(bytes->data, size));

        assert_true(r == NOISE_E_DAMAGED || r == NOISE_E_MALFORMED);
    }
    buffer_append_u8(bytes, 0);
    assert_int_equal(take(reader, buffer_bytes(bytes)), NOISE_E_DAMAGED);
}

static void test_any_damage_to_a_handshake_is_noticed(void **)
{
    struct pair pair;

    for (unsigned target = 0; target < 3; target++) {
        struct buffer message = {0};

        pair_init(&pair, NOISE_XXPSK3);
        for (unsigned i = 0; i < target; i++)
            assert_int_equal(pass_message(&pair), 0);
        struct noise *reader = reader_of(&pair);
        assert_int_equal(noise_write(writer_of(&pair), bytes_of_string("hi"), &message), 0);
        check_damage(reader, &message, read_copy);
        buffer_fini(&message);
    }
}

static void test_a_handshake_message_can_be_too_long(void **)
{
    uint8_t *bytes = test_calloc(1, NOISE_MESSAGE_SIZE_MAX + 1);
    struct pair pair;

    bytes[0] = 9; /* a point like any other */
    pair_init(&pair, NOISE_XX);
    assert_int_equal(read_copy(&pair.responder, bytes_of(bytes, NOISE_MESSAGE_SIZE_MAX)), 0);
    assert_int_equal(read_copy(&pair.responder, bytes_of(bytes, NOISE_MESSAGE_SIZE_MAX + 1)),
                     NOISE_E_MALFORMED);
    test_free(bytes);
}

static void test_the_longest_payload_fits_a_message(void **)
{
    uint8_t *bytes = test_calloc(1, NOISE_PAYLOAD_SIZE_MAX);
    struct pair pair;

    pair_init(&pair, NOISE_XXPSK3);
    while (noise_turn(&pair.responder) != NOISE_DONE) {
        struct noise *reader = reader_of(&pair);
        struct buffer message = {0}, payload = {0};

        assert_int_equal(
            noise_write(writer_of(&pair), bytes_of(bytes, NOISE_PAYLOAD_SIZE_MAX), &message), 0);
        assert_int_equal(noise_read(reader, buffer_bytes(&message), &payload), 0);
        assert_int_equal(payload.size, NOISE_PAYLOAD_SIZE_MAX);
        buffer_fini(&message);
        buffer_fini(&payload);
    }
    test_free(bytes);
}

static void test_another_psk_is_noticed_at_the_third_message(void **)
{
    struct noise_config config = config_of(NOISE_XXPSK3, false);
    struct pair pair;

    pair_init(&pair, NOISE_XXPSK3);
    config.psk = other_psk;
    noise_init(&pair.responder, &config);
    assert_int_equal(pass_message(&pair), 0);
    assert_int_equal(pass_message(&pair), 0);
    assert_int_equal(pass_message(&pair), NOISE_E_DAMAGED);
}

static void test_another_psk_is_noticed_at_once_where_it_comes_first(void **)
{
    struct noise_config config = config_of(NOISE_NNPSK0, false);
    struct pair pair;

    pair_init(&pair, NOISE_NNPSK0);
    config.psk = other_psk;
    noise_init(&pair.responder, &config);
    assert_int_equal(pass_message(&pair), NOISE_E_DAMAGED);
}

static void test_the_psk_may_come_late(void **)
{
    struct noise_config initiator = config_of(NOISE_XXPSK3, true);
    struct noise_config responder = config_of(NOISE_XXPSK3, false);
    struct pair pair;

    initiator.psk = responder.psk = NULL;
    noise_init(&pair.initiator, &initiator);
    noise_init(&pair.responder, &responder);
    assert_int_equal(pass_message(&pair), 0);
    assert_int_equal(pass_message(&pair), 0);
    noise_set_psk(&pair.initiator, psk);
    noise_set_psk(&pair.responder, psk);
    assert_int_equal(pass_message(&pair), 0);
    assert_int_equal(noise_turn(&pair.responder), NOISE_DONE);
}

static void test_another_prologue_is_noticed(void **)
{
    static const struct {
        enum noise_pattern pattern;
        unsigned good; /* messages that pass: nothing authenticates the first of XX */
    } cases[] = {{NOISE_XXPSK3, 0}, {NOISE_XX, 1}, {NOISE_NNPSK0, 0}};
    struct pair pair;

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct noise_config config = config_of(cases[i].pattern, false);

        pair_init(&pair, cases[i].pattern);
        config.prologue = bytes_of_string("prologuf");
        noise_init(&pair.responder, &config);
        for (unsigned j = 0; j < cases[i].good; j++)
            assert_int_equal(pass_message(&pair), 0);
        assert_int_equal(pass_message(&pair), NOISE_E_DAMAGED);
    }
}

/* Points whose product with any secret is 0; the top bit does not count. */
static const uint8_t low_order[][NOISE_KEY_SIZE] = {
    {0},
    {1},
    {[31] = 0x80},
    {0xe0, 0xeb, 0x7a, 0x7c, 0x3b, 0x41, 0xb8, 0xae, 0x16, 0x56, 0xe3,
     0xfa, 0xf1, 0x9f, 0xc4, 0x6a, 0xda, 0x09, 0x8d, 0xeb, 0x9c, 0x32,
     0xb1, 0xfd, 0x86, 0x62, 0x05, 0x16, 0x5f, 0x49, 0xb8, 0x00},
};

static void test_a_key_that_shares_no_secret_is_refused_when_writing(void **)
{
    for (unsigned i = 0; i < ARRAY_SIZE(low_order); i++) {
        struct buffer payload = {0}, message = {0};
        struct pair pair;

        pair_init(&pair, NOISE_XX);
        buffer_append(&message, "before", 6);
        assert_int_equal(
            noise_read(&pair.responder, bytes_of(low_order[i], NOISE_KEY_SIZE), &payload), 0);
        assert_int_equal(noise_write(&pair.responder, bytes_of_string("hi"), &message),
                         NOISE_E_KEY);
        assert_int_equal(noise_turn(&pair.responder), NOISE_FAILED);
        assert_int_equal(message.size, 6);
        buffer_fini(&message);
        buffer_fini(&payload);
    }
}

static void test_a_key_that_shares_no_secret_is_refused_when_reading(void **)
{
    for (unsigned i = 0; i < ARRAY_SIZE(low_order); i++) {
        struct buffer message = {0};
        struct pair pair;

        pair_init(&pair, NOISE_XX);
        assert_int_equal(pass_message(&pair), 0);
        assert_int_equal(noise_write(&pair.responder, bytes_of_string("hi"), &message), 0);
        memcpy(message.data, low_order[i], NOISE_KEY_SIZE);
        assert_int_equal(read_copy(&pair.initiator, buffer_bytes(&message)), NOISE_E_KEY);
        buffer_fini(&message);
    }
}

static bool all_zero(const void *data, size_t size)
{
    const uint8_t *bytes = data;
    uint8_t any = 0;

    for (size_t i = 0; i < size; i++)
        any |= bytes[i];
    return any == 0;
}

static void check_no_secret_of_the_handshake(const struct noise *noise)
{
    assert_true(all_zero(noise->static_secret, NOISE_KEY_SIZE));
    assert_true(all_zero(noise->ephemeral_secret, NOISE_KEY_SIZE));
    assert_true(all_zero(noise->psk, NOISE_KEY_SIZE));
    assert_true(all_zero(noise->chaining_key, NOISE_HASH_SIZE));
    assert_true(all_zero(&noise->cipher, sizeof(noise->cipher)));
}

static void test_secrets_do_not_outlive_their_use(void **)
{
    struct buffer payload = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    check_no_secret_of_the_handshake(&pair.initiator);
    check_no_secret_of_the_handshake(&pair.responder);
    noise_fini(&pair.initiator);
    assert_true(all_zero(&pair.initiator, sizeof(pair.initiator)));

    assert_int_equal(noise_open(&pair.responder, bytes_of_string("sixteen bytes ..."), &payload),
                     NOISE_E_DAMAGED);
    check_no_secret_of_the_handshake(&pair.responder);
    assert_true(all_zero(&pair.responder.sending, sizeof(pair.responder.sending)));
    assert_true(all_zero(&pair.responder.receiving, sizeof(pair.responder.receiving)));

    pair_init(&pair, NOISE_XXPSK3);
    assert_int_equal(noise_read(&pair.responder, bytes_of_string("short"), &payload),
                     NOISE_E_MALFORMED);
    check_no_secret_of_the_handshake(&pair.responder);
    buffer_fini(&payload);
}

static void test_any_damage_to_a_record_is_noticed(void **)
{
    struct buffer record = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("a record"), &record), 0);
    check_damage(&pair.responder, &record, open_copy);
    buffer_fini(&record);
}

/* Record `index` of three, where the reader expects the first. */
static int open_out_of_turn(unsigned index)
{
    struct buffer records[3] = {0};
    struct pair pair;
    int r;

    shake_hands(&pair, NOISE_XXPSK3);
    for (unsigned i = 0; i < ARRAY_SIZE(records); i++)
        assert_int_equal(noise_seal(&pair.responder, bytes_of_string("same"), &records[i]), 0);
    assert_false(bytes_equal(buffer_bytes(&records[0]), buffer_bytes(&records[1])));
    r = open_copy(&pair.initiator, buffer_bytes(&records[index]));
    for (unsigned i = 0; i < ARRAY_SIZE(records); i++)
        buffer_fini(&records[i]);
    return r;
}

static void test_a_record_opens_in_its_turn_only(void **)
{
    assert_int_equal(open_out_of_turn(0), 0);
    assert_int_equal(open_out_of_turn(1), NOISE_E_DAMAGED);
    assert_int_equal(open_out_of_turn(2), NOISE_E_DAMAGED);
}

static void test_a_record_opens_once_and_failure_is_for_good(void **)
{
    struct buffer first = {0}, second = {0}, plaintext = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("first"), &first), 0);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("second"), &second), 0);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&first), &plaintext), 0);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&first), &plaintext),
                     NOISE_E_DAMAGED);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&second), &plaintext),
                     NOISE_E_DAMAGED);
    assert_int_equal(noise_seal(&pair.responder, bytes_of_string("answer"), &first),
                     NOISE_E_DAMAGED);
    assert_int_equal(noise_turn(&pair.responder), NOISE_FAILED);
    assert_true(bytes_equal(buffer_bytes(&plaintext), bytes_of_string("first")));
    buffer_fini(&first);
    buffer_fini(&second);
    buffer_fini(&plaintext);
}

static void test_who_sealed_a_record_cannot_open_it(void **)
{
    struct buffer record = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("mine"), &record), 0);
    assert_int_equal(open_copy(&pair.initiator, buffer_bytes(&record)), NOISE_E_DAMAGED);
    buffer_fini(&record);
}

static void test_a_record_may_be_empty_or_full(void **)
{
    uint8_t *bytes = test_calloc(1, NOISE_MESSAGE_SIZE_MAX + 1);
    struct buffer record = {0}, plaintext = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of(NULL, 0), &record), 0);
    assert_int_equal(record.size, NOISE_TAG_SIZE);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&record), &plaintext), 0);
    assert_int_equal(plaintext.size, 0);

    buffer_clear(&record);
    assert_int_equal(noise_seal(&pair.initiator, bytes_of(bytes, NOISE_RECORD_PLAIN_MAX), &record),
                     0);
    assert_int_equal(record.size, NOISE_MESSAGE_SIZE_MAX);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&record), &plaintext), 0);
    assert_int_equal(plaintext.size, NOISE_RECORD_PLAIN_MAX);
    assert_int_equal(open_copy(&pair.responder, bytes_of(bytes, NOISE_MESSAGE_SIZE_MAX + 1)),
                     NOISE_E_MALFORMED);
    assert_int_equal(open_copy(&pair.responder, bytes_of(bytes, NOISE_MESSAGE_SIZE_MAX)),
                     NOISE_E_DAMAGED);
    assert_int_equal(open_copy(&pair.responder, bytes_of(bytes, NOISE_TAG_SIZE - 1)),
                     NOISE_E_MALFORMED);
    buffer_fini(&record);
    buffer_fini(&plaintext);
    test_free(bytes);
}

static void test_no_nonce_is_used_twice(void **)
{
    struct buffer record = {0}, plaintext = {0};
    struct pair pair;

    shake_hands(&pair, NOISE_XXPSK3);
    pair.initiator.sending.nonce = pair.responder.receiving.nonce = UINT64_MAX - 1;
    assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("last"), &record), 0);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&record), &plaintext), 0);
    assert_int_equal(noise_open(&pair.responder, buffer_bytes(&record), &plaintext),
                     NOISE_E_EXHAUSTED);
    assert_int_equal(plaintext.size, 4);
    for (unsigned i = 0; i < 2; i++)
        assert_int_equal(noise_seal(&pair.initiator, bytes_of_string("more"), &record),
                         NOISE_E_EXHAUSTED);
    assert_int_equal(record.size, 4 + NOISE_TAG_SIZE);
    /* The other way is still open. */
    buffer_clear(&record);
    assert_int_equal(noise_seal(&pair.responder, bytes_of_string("back"), &record), 0);
    assert_int_equal(open_copy(&pair.initiator, buffer_bytes(&record)), 0);
    buffer_fini(&record);
    buffer_fini(&plaintext);
}

static int setup(void **)
{
    return hash_start();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_damage_to_a_handshake_is_noticed),
        cmocka_unit_test(test_a_handshake_message_can_be_too_long),
        cmocka_unit_test(test_the_longest_payload_fits_a_message),
        cmocka_unit_test(test_another_psk_is_noticed_at_the_third_message),
        cmocka_unit_test(test_another_psk_is_noticed_at_once_where_it_comes_first),
        cmocka_unit_test(test_the_psk_may_come_late),
        cmocka_unit_test(test_another_prologue_is_noticed),
        cmocka_unit_test(test_a_key_that_shares_no_secret_is_refused_when_writing),
        cmocka_unit_test(test_a_key_that_shares_no_secret_is_refused_when_reading),
        cmocka_unit_test(test_secrets_do_not_outlive_their_use),
        cmocka_unit_test(test_any_damage_to_a_record_is_noticed),
        cmocka_unit_test(test_a_record_opens_in_its_turn_only),
        cmocka_unit_test(test_a_record_opens_once_and_failure_is_for_good),
        cmocka_unit_test(test_who_sealed_a_record_cannot_open_it),
        cmocka_unit_test(test_a_record_may_be_empty_or_full),
        cmocka_unit_test(test_no_nonce_is_used_twice),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
