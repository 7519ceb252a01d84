/* SPDX-License-Identifier: Apache-2.0 */
#include "gossip/gossip.h"
#include "proto/base/hex.h"
#include "proto/crypto/datagram_cipher.h"
#include "proto/crypto/identity.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static_assert(SEAL_OVERHEAD <= GOSSIP_SEAL_SIZE_MAX, "gossip leaves room for it");

struct fixture {
    struct key_ring ring;
    struct seal seal;
    struct buffer datagram, plaintext;
};

static int add(struct key_ring *ring, uint8_t number)
{
    uint8_t secret[CLUSTER_KEY_SIZE] = {[9] = number};

    return key_ring_add(ring, secret);
}

static int setup(void **state)
{
    static struct fixture fixture;

    fixture = (struct fixture){0};
    *state = &fixture;
    seal_init(&fixture.seal, bytes_of_string("shoal"), 1, 2);
    return hash_start() < 0 || add(&fixture.ring, 1) != 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    buffer_fini(&fixture->datagram);
    buffer_fini(&fixture->plaintext);
    return 0;
}

static void seal_text(struct fixture *fixture, const char *text)
{
    buffer_clear(&fixture->datagram);
    seal_datagram(&fixture->seal, &fixture->ring, bytes_of_string(text), &fixture->datagram);
    assert_int_equal(fixture->datagram.size, strlen(text) + SEAL_OVERHEAD);
}

static int open_with(struct fixture *fixture, const struct key_ring *ring)
{
    int r;

    buffer_clear(&fixture->plaintext);
    r = seal_open(&fixture->seal, ring, buffer_bytes(&fixture->datagram), &fixture->plaintext);
    assert_true(r == 0 || fixture->plaintext.size == 0);
    return r;
}

/* Computed with another implementation of BLAKE2b, XChaCha20 and Poly1305. */
static void test_the_bytes_are_those_of_the_document(void **state)
{
    static const char digits[] = "810f68e24c010000000000000002000000000000000300000000000000"
                                 "7975b29c2a721a0527580971b1afbe9468cb2a31ec53";
    struct fixture *fixture = *state;
    uint8_t secret[CLUSTER_KEY_SIZE], expected[sizeof(digits) / 2];
    struct key_ring ring = {0};

    for (unsigned i = 0; i < sizeof(secret); i++)
        secret[i] = (uint8_t)i;
    assert_int_equal(key_ring_add(&ring, secret), 0);
    fixture->seal.counter = 3;
    seal_datagram(&fixture->seal, &ring, bytes_of_string("gossip"), &fixture->datagram);
    assert_true(hex_decode(bytes_of_string(digits), expected, sizeof(expected)));
    assert_int_equal(fixture->datagram.size, sizeof(expected));
    assert_memory_equal(fixture->datagram.data, expected, sizeof(expected));
    assert_int_equal(fixture->seal.counter, 4);
}

static void test_opens_what_was_sealed_behind_what_was_there(void **state)
{
    struct fixture *fixture = *state;

    buffer_append(&fixture->datagram, "old", 3);
    seal_datagram(&fixture->seal, &fixture->ring, bytes_of_string("news"), &fixture->datagram);
    buffer_append(&fixture->plaintext, "older ", 6);
    assert_int_equal(seal_open(&fixture->seal, &fixture->ring,
                               bytes_of(fixture->datagram.data + 3, fixture->datagram.size - 3),
                               &fixture->plaintext),
                     0);
    assert_true(bytes_equal(buffer_bytes(&fixture->plaintext), bytes_of_string("older news")));
}

static void test_an_empty_datagram_is_one_too(void **state)
{
    struct fixture *fixture = *state;

    seal_text(fixture, "");
    assert_int_equal(open_with(fixture, &fixture->ring), 0);
    assert_int_equal(fixture->plaintext.size, 0);
}

static void test_any_changed_bit_is_noticed(void **state)
{
    struct fixture *fixture = *state;

    seal_text(fixture, "news");
    for (size_t i = 0; i < fixture->datagram.size * 8; i++) {
        int expected = i < 8 ? SEAL_E_VERSION : i < 5 * 8 ? SEAL_E_KEY : SEAL_E_DAMAGED;

        fixture->datagram.data[i / 8] ^= (uint8_t)(1U << i % 8);
        assert_int_equal(open_with(fixture, &fixture->ring), expected);
        fixture->datagram.data[i / 8] ^= (uint8_t)(1U << i % 8);
    }
    assert_int_equal(open_with(fixture, &fixture->ring), 0);
}

static void test_any_other_length_is_noticed(void **state)
{
    struct fixture *fixture = *state;

    seal_text(fixture, "news");
    for (size_t size = 0; size < fixture->datagram.size; size++) {
        int expected = size < SEAL_OVERHEAD ? SEAL_E_MALFORMED : SEAL_E_DAMAGED;

        assert_int_equal(seal_open(&fixture->seal, &fixture->ring,
                                   bytes_of(fixture->datagram.data, size), &fixture->plaintext),
                         expected);
    }
    buffer_append_u8(&fixture->datagram, 0);
    assert_int_equal(open_with(fixture, &fixture->ring), SEAL_E_DAMAGED);
}

static void test_what_is_not_sealed_is_told_from_what_is_damaged(void **state)
{
    struct fixture *fixture = *state;

    for (unsigned version = 0; version < 256; version++) {
        if (version == SEAL_VERSION)
            continue;
        seal_text(fixture, "news");
        fixture->datagram.data[0] = (uint8_t)version;
        assert_int_equal(open_with(fixture, &fixture->ring), SEAL_E_VERSION);
        assert_int_equal(seal_key_id(buffer_bytes(&fixture->datagram)), 0);
    }
}

static void test_opens_with_any_key_of_the_ring_and_seals_with_the_primary(void **state)
{
    struct fixture *fixture = *state;
    struct key_ring receiver = {0};

    for (uint8_t i = 4; i > 0; i--)
        assert_int_equal(add(&receiver, i), 0);
    assert_int_equal(add(&fixture->ring, 2), 0);
    seal_text(fixture, "news");
    assert_int_equal(open_with(fixture, &receiver), 0);
    assert_int_equal(seal_key_id(buffer_bytes(&fixture->datagram)), fixture->ring.at[0].id);

    assert_int_equal(key_ring_use(&fixture->ring, fixture->ring.at[1].id), 0);
    seal_text(fixture, "news");
    assert_int_equal(open_with(fixture, &receiver), 0);
    assert_int_equal(seal_key_id(buffer_bytes(&fixture->datagram)), receiver.at[2].id);
}

static void test_a_key_that_is_gone_opens_nothing(void **state)
{
    struct fixture *fixture = *state;
    struct key_ring receiver = {0};

    assert_int_equal(add(&receiver, 2), 0);
    assert_int_equal(add(&receiver, 1), 0);
    seal_text(fixture, "news");
    assert_int_equal(open_with(fixture, &receiver), 0);
    assert_int_equal(key_ring_remove(&receiver, receiver.at[1].id), 0);
    assert_int_equal(open_with(fixture, &receiver), SEAL_E_KEY);
}

static void test_another_cluster_with_the_same_key_is_refused(void **state)
{
    struct fixture *fixture = *state;

    seal_text(fixture, "news");
    seal_init(&fixture->seal, bytes_of_string("shoam"), 1, 2);
    assert_int_equal(open_with(fixture, &fixture->ring), SEAL_E_DAMAGED);
}

static struct bytes nonce_of(const struct buffer *datagram)
{
    return bytes_of(datagram->data + SEAL_HEADER_SIZE, SEAL_NONCE_SIZE);
}

/* Each is sealed like the first but for one of the three parts of a nonce. */
static void test_no_two_datagrams_share_a_nonce(void **state)
{
    const struct seal senders[] = {
        {.node = 1, .run = 2, .counter = 0},
        {.node = 1, .run = 2, .counter = UINT64_C(1) << 63},
        {.node = 1, .run = UINT64_C(1) << 63, .counter = 0},
        {.node = UINT64_C(1) << 63, .run = 2, .counter = 0},
    };
    struct buffer datagrams[ARRAY_SIZE(senders) + 1] = {0};
    struct fixture *fixture = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(datagrams); i++) {
        struct seal sender = senders[i % ARRAY_SIZE(senders)];
        unsigned sealed = 0;

        while (sealed++ <= i / ARRAY_SIZE(senders)) { /* the last: the first sender's second */
            buffer_clear(&datagrams[i]);
            seal_datagram(&sender, &fixture->ring, bytes_of_string("x"), &datagrams[i]);
        }
        for (unsigned j = 0; j < i; j++)
            assert_false(bytes_equal(nonce_of(&datagrams[j]), nonce_of(&datagrams[i])));
    }
    for (unsigned i = 0; i < ARRAY_SIZE(datagrams); i++)
        buffer_fini(&datagrams[i]);
}

static void test_a_refusal_says_why_and_names_the_keys(void **state)
{
    struct fixture *fixture = *state;
    struct seal_refusal refusal;

    for (int outcome = SEAL_E_MALFORMED; outcome <= SEAL_E_DAMAGED; outcome++) {
        buffer_clear(&fixture->datagram);
        seal_refuse(&fixture->ring, outcome, &fixture->datagram);
        assert_true(fixture->datagram.size <= SEAL_REFUSAL_SIZE_MAX);
        assert_true(seal_refusal_read(buffer_bytes(&fixture->datagram), &refusal));
        assert_int_equal(refusal.outcome, outcome);
        assert_int_equal(refusal.count, fixture->ring.count);
        assert_int_equal(refusal.ids[0], fixture->ring.at[0].id);
        assert_int_equal(open_with(fixture, &fixture->ring), SEAL_E_VERSION);
    }
}

static void test_what_is_no_refusal_is_told(void **)
{
    static const uint8_t wrong[][8] = {{0x81, 3, 1, 1, 2, 3, 4},   {0x82, 0, 1, 1, 2, 3, 4},
                                       {0x82, 5, 1, 1, 2, 3, 4},   {0x82, 3, 2, 1, 2, 3, 4},
                                       {0x82, 3, 255, 1, 2, 3, 4}, {0x82, 3, 0, 1, 2, 3, 4}};
    struct seal_refusal refusal = {.outcome = 77};

    for (unsigned i = 0; i < ARRAY_SIZE(wrong); i++)
        assert_false(seal_refusal_read(bytes_of(wrong[i], 7), &refusal));
    for (size_t size = 0; size < 7; size++)
        assert_false(seal_refusal_read(bytes_of("\x82\x03\x01\x01\x02\x03\x04", size), &refusal));
    assert_false(seal_refusal_read(bytes_of("\x82\x03\x01\x01\x02\x03\x04\x05", 8), &refusal));
    assert_int_equal(refusal.outcome, 77);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_the_bytes_are_those_of_the_document, setup, teardown),
        cmocka_unit_test_setup_teardown(test_opens_what_was_sealed_behind_what_was_there, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_an_empty_datagram_is_one_too, setup, teardown),
        cmocka_unit_test_setup_teardown(test_any_changed_bit_is_noticed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_any_other_length_is_noticed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_what_is_not_sealed_is_told_from_what_is_damaged, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_opens_with_any_key_of_the_ring_and_seals_with_the_primary, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_key_that_is_gone_opens_nothing, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_refusal_says_why_and_names_the_keys, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_what_is_no_refusal_is_told, setup, teardown),
        cmocka_unit_test_setup_teardown(test_another_cluster_with_the_same_key_is_refused, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_no_two_datagrams_share_a_nonce, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
