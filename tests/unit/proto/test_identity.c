/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/hash.h"
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static int setup(void **)
{
    return hash_start();
}

static void make(struct identity *identity, const char *name, uint8_t secret)
{
    uint8_t secret_key[IDENTITY_KEY_SIZE] = {[3] = secret};

    assert_int_equal(identity_init(identity, name, secret_key), 0);
}

static void test_reads_what_it_wrote(void **)
{
    struct identity made, read;
    struct buffer text = {0};

    make(&made, "node-1", 1);
    identity_encode(&made, &text);
    assert_int_equal(identity_decode(buffer_bytes(&text), &read), 0);
    assert_string_equal(read.name, "node-1");
    assert_int_equal(read.node_id, made.node_id);
    assert_memory_equal(read.secret_key, made.secret_key, IDENTITY_KEY_SIZE);
    assert_memory_equal(read.public_key, made.public_key, IDENTITY_KEY_SIZE);
    buffer_fini(&text);
}

static void test_the_id_is_the_digest_of_the_public_key(void **)
{
    struct identity identity;

    make(&identity, "a", 1);
    assert_int_equal(identity.node_id, digest64(bytes_of(identity.public_key, IDENTITY_KEY_SIZE)));
    assert_int_not_equal(identity.node_id, 0);
}

static void test_another_secret_is_another_node(void **)
{
    struct identity a, b;

    make(&a, "same", 1);
    make(&b, "same", 2);
    assert_memory_not_equal(a.public_key, b.public_key, IDENTITY_KEY_SIZE);
    assert_int_not_equal(a.node_id, b.node_id);
}

static void test_any_damage_is_noticed(void **)
{
    struct identity identity, read;
    struct buffer text = {0};

    make(&identity, "node-1", 1);
    identity_encode(&identity, &text);
    for (size_t i = 0; i < text.size * 8; i++) {
        text.data[i / 8] ^= (uint8_t)(1 << i % 8);
        assert_int_equal(identity_decode(buffer_bytes(&text), &read), IDENTITY_E_INVALID);
        text.data[i / 8] ^= (uint8_t)(1 << i % 8);
    }
    for (size_t size = 0; size < text.size; size++)
        assert_int_equal(identity_decode(bytes_of(text.data, size), &read), IDENTITY_E_INVALID);
    buffer_append(&text, "\n", 1);
    assert_int_equal(identity_decode(buffer_bytes(&text), &read), IDENTITY_E_INVALID);
    buffer_fini(&text);
}

static void test_hexadecimal_digits_are_all_or_nothing(void **)
{
    uint8_t bytes[2] = {0};

    assert_true(hex_decode(bytes_of_string("0aFf"), bytes, 2));
    assert_memory_equal(bytes, "\x0a\xff", 2);
    assert_false(hex_decode(bytes_of_string("0aF"), bytes, 2));
    assert_false(hex_decode(bytes_of_string("0aFf0"), bytes, 2));
    assert_false(hex_decode(bytes_of_string("0aFg"), bytes, 2));
    assert_false(hex_decode(bytes_of_string("0a:f"), bytes, 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_reads_what_it_wrote),
        cmocka_unit_test(test_the_id_is_the_digest_of_the_public_key),
        cmocka_unit_test(test_another_secret_is_another_node),
        cmocka_unit_test(test_any_damage_is_noticed),
        cmocka_unit_test(test_hexadecimal_digits_are_all_or_nothing),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
