/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"
#include "proto/crypto/key_ring.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static const char first_line[] =
    "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n";

static int setup(void **)
{
    return hash_start();
}

static int add(struct key_ring *ring, uint8_t number)
{
    uint8_t secret[CLUSTER_KEY_SIZE] = {[9] = number};

    return key_ring_add(ring, secret);
}

static struct key_ring ring_of(uint8_t count)
{
    struct key_ring ring = {0};

    for (uint8_t i = 1; i <= count; i++)
        assert_int_equal(add(&ring, i), 0);
    return ring;
}

/* The numbers that `add` was given, in the order of the ring. */
static void assert_order(const struct key_ring *ring, const char *order)
{
    assert_int_equal(ring->count, strlen(order));
    for (unsigned i = 0; i < ring->count; i++)
        assert_int_equal(ring->at[i].secret[9], order[i] - '0');
}

static int decode(const char *text, struct key_ring *ring, unsigned *line)
{
    return key_ring_decode(bytes_of_string(text), ring, line);
}

static void assert_hex(const uint8_t *bytes, const char *digits)
{
    uint8_t expected[KEY_RING_DERIVED_SIZE];

    assert_true(hex_decode(bytes_of_string(digits), expected, sizeof(expected)));
    assert_memory_equal(bytes, expected, sizeof(expected));
}

/* Computed with another implementation of BLAKE2b. */
static void test_derives_what_the_document_says(void **)
{
    struct key_ring ring;
    unsigned line;

    assert_int_equal(decode(first_line, &ring, &line), 0);
    assert_int_equal(ring.at[0].id, 0x4ce2680f);
    assert_hex(ring.at[0].link_psk,
               "09abcfcb4c17bfe4ed2ba80767ed2c4e4b4bfe24cbc8b4931c000040382e4600");
    assert_hex(ring.at[0].datagram_key,
               "a786da72c8797513cf87559edb663c3f64fd319710a622b0ae094cbfa7d8f038");
    key_ring_insecure(&ring, bytes_of_string("shoal"));
    assert_int_equal(ring.count, 1);
    assert_hex(ring.at[0].secret,
               "9058ee56d117b03f0265dc909b246b3157aa949bd5e36b56824bca466423e585");
}

static void test_the_first_key_is_the_primary_until_another_is_used(void **)
{
    struct key_ring ring = ring_of(4);

    assert_order(&ring, "1234");
    assert_int_equal(key_ring_use(&ring, ring.at[2].id), 0);
    assert_order(&ring, "3124");
    assert_int_equal(key_ring_use(&ring, ring.at[0].id), 0);
    assert_order(&ring, "3124");
    assert_int_equal(key_ring_use(&ring, ring.at[3].id), 0);
    assert_order(&ring, "4312");
    assert_int_equal(key_ring_use(&ring, 1), KEY_RING_E_UNKNOWN);
    assert_order(&ring, "4312");
}

static void test_the_primary_is_never_removed(void **)
{
    struct key_ring ring = ring_of(3);
    uint32_t id = ring.at[1].id;

    assert_int_equal(key_ring_remove(&ring, ring.at[0].id), KEY_RING_E_PRIMARY);
    assert_int_equal(key_ring_remove(&ring, id), 0);
    assert_order(&ring, "13");
    assert_null(key_ring_find(&ring, id));
    assert_int_equal(key_ring_remove(&ring, id), KEY_RING_E_UNKNOWN);
    assert_int_equal(key_ring_remove(&ring, ring.at[1].id), 0);
    assert_int_equal(key_ring_remove(&ring, ring.at[0].id), KEY_RING_E_PRIMARY);
    assert_order(&ring, "1");
}

static void test_nothing_is_left_of_a_removed_key(void **)
{
    static const struct ring_key none;
    struct key_ring ring = ring_of(3);

    assert_int_equal(key_ring_remove(&ring, ring.at[1].id), 0);
    assert_memory_equal(&ring.at[2], &none, sizeof(none));
    key_ring_fini(&ring);
    assert_memory_equal(&ring.at[0], &none, sizeof(none));
    assert_int_equal(ring.count, 0);
}

static void test_finds_each_key_by_its_id(void **)
{
    struct key_ring ring = ring_of(4);

    for (unsigned i = 0; i < 4; i++)
        assert_ptr_equal(key_ring_find(&ring, ring.at[i].id), &ring.at[i]);
    assert_null(key_ring_find(&ring, ring.at[0].id ^ 1));
}

static void test_refuses_a_key_twice_too_many_or_of_zeroes(void **)
{
    struct key_ring ring = ring_of(3);

    assert_int_equal(add(&ring, 2), KEY_RING_E_PRESENT);
    assert_int_equal(add(&ring, 0), KEY_RING_E_MALFORMED);
    assert_int_equal(add(&ring, 4), 0);
    assert_int_equal(add(&ring, 5), KEY_RING_E_FULL);
    assert_int_equal(add(&ring, 4), KEY_RING_E_PRESENT);
    assert_order(&ring, "1234");
}

static void test_keys_differ_by_purpose(void **)
{
    struct key_ring ring = ring_of(1);

    assert_memory_not_equal(ring.at[0].link_psk, ring.at[0].datagram_key, KEY_RING_DERIVED_SIZE);
    assert_memory_not_equal(ring.at[0].link_psk, ring.at[0].secret, KEY_RING_DERIVED_SIZE);
    assert_memory_not_equal(ring.at[0].datagram_key, ring.at[0].secret, KEY_RING_DERIVED_SIZE);
}

static void test_insecure_rings_keep_clusters_apart(void **)
{
    struct key_ring a, b, again;

    key_ring_insecure(&a, bytes_of_string("one"));
    key_ring_insecure(&b, bytes_of_string("two"));
    key_ring_insecure(&again, bytes_of_string("one"));
    assert_int_not_equal(a.at[0].id, b.at[0].id);
    assert_memory_equal(&a, &again, sizeof(a));
}

static void test_reads_what_it_wrote(void **)
{
    struct key_ring ring = ring_of(4), read;
    struct buffer text = {0};
    unsigned line;

    assert_int_equal(key_ring_use(&ring, ring.at[3].id), 0);
    key_ring_encode(&ring, &text);
    assert_int_equal(text.size, 4 * 65);
    assert_int_equal(key_ring_decode(buffer_bytes(&text), &read, &line), 0);
    assert_memory_equal(&read, &ring, sizeof(ring));
    buffer_fini(&text);
}

static void test_reads_what_people_write(void **)
{
    struct key_ring ring, expected;
    unsigned line;

    assert_int_equal(decode(first_line, &expected, &line), 0);
    assert_int_equal(
        decode("# of 2026\n\n"
               "000102030405060708090A0B0C0D0E0F101112131415161718191A1B1C1D1E1F \t\r\n"
               "\r\n   \n#",
               &ring, &line),
        0);
    assert_memory_equal(&ring, &expected, sizeof(ring));
    assert_int_equal(key_ring_decode(bytes_of(first_line, 64), &ring, &line), 0); /* no newline */
    assert_memory_equal(&ring, &expected, sizeof(ring));
    assert_int_equal(key_ring_decode(bytes_of(expected.at[0].secret, 32), &ring, &line), 0);
    assert_memory_equal(&ring, &expected, sizeof(ring));
}

static void test_names_the_line_that_is_wrong(void **)
{
    static const struct {
        const char *text;
        int outcome;
        unsigned line;
    } cases[] = {
        {"", KEY_RING_E_EMPTY, 0},
        {"# no key\n\n", KEY_RING_E_EMPTY, 0},
        {"#\nkey", KEY_RING_E_MALFORMED, 2},
        {"000102030405060708090a0b0c0d0e0f", KEY_RING_E_MALFORMED, 1}, /* 32 digits */
        {"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f 00",
         KEY_RING_E_MALFORMED, 1},
        {" 000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f", KEY_RING_E_MALFORMED,
         1},
        {"0001\n0203", KEY_RING_E_MALFORMED, 1},
        {"\n0000000000000000000000000000000000000000000000000000000000000000\n",
         KEY_RING_E_MALFORMED, 2},
        {"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n\n"
         "000102030405060708090A0b0c0d0e0f101112131415161718191a1b1c1d1e1f\n",
         KEY_RING_E_PRESENT, 3},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        struct key_ring ring = ring_of(1);
        unsigned line = 99;

        assert_int_equal(decode(cases[i].text, &ring, &line), cases[i].outcome);
        assert_int_equal(line, cases[i].line);
        assert_order(&ring, "1");
    }
}

static void test_five_keys_are_too_many(void **)
{
    struct key_ring ring = ring_of(4);
    struct buffer text = {0};
    unsigned line;

    key_ring_encode(&ring, &text);
    buffer_append(&text, first_line, sizeof(first_line) - 1);
    assert_int_equal(key_ring_decode(buffer_bytes(&text), &ring, &line), KEY_RING_E_FULL);
    assert_int_equal(line, 5);
    buffer_fini(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_derives_what_the_document_says),
        cmocka_unit_test(test_the_first_key_is_the_primary_until_another_is_used),
        cmocka_unit_test(test_the_primary_is_never_removed),
        cmocka_unit_test(test_nothing_is_left_of_a_removed_key),
        cmocka_unit_test(test_finds_each_key_by_its_id),
        cmocka_unit_test(test_refuses_a_key_twice_too_many_or_of_zeroes),
        cmocka_unit_test(test_keys_differ_by_purpose),
        cmocka_unit_test(test_insecure_rings_keep_clusters_apart),
        cmocka_unit_test(test_reads_what_it_wrote),
        cmocka_unit_test(test_reads_what_people_write),
        cmocka_unit_test(test_names_the_line_that_is_wrong),
        cmocka_unit_test(test_five_keys_are_too_many),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
