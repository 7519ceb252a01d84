/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/prng.h"
#include "proto/base/siphash.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>
#include <sodium.h>

enum { VECTOR_SIZE = 15 };

static const uint8_t counting[HASH_KEY_SIZE] = {0, 1, 2,  3,  4,  5,  6,  7,
                                                8, 9, 10, 11, 12, 13, 14, 15};

/* Vectors of the SipHash paper and its reference code: key 00..0f, input 00..0e or none. */
static void test_hashes_match_the_public_vectors(void **)
{
    struct hash128 wide;

    assert_int_equal(hash64(counting, bytes_of(counting, VECTOR_SIZE)),
                     UINT64_C(0xa129ca6149be45e5));
    assert_int_equal(hash64(counting, bytes_of(NULL, 0)), UINT64_C(0x726fdb47dd0e0e31));
    wide = hash128(counting, bytes_of(NULL, 0));
    assert_int_equal(wide.low, UINT64_C(0xe6a825ba047f81a3));
    assert_int_equal(wide.high, UINT64_C(0x930255c71472f66d));
}

static void check_against_sodium(const uint8_t *key, struct bytes bytes)
{
    uint8_t expected[16];
    struct hash128 wide = hash128(key, bytes);

    assert_int_equal(crypto_shorthash_siphash24(expected, bytes.data, bytes.size, key), 0);
    assert_true(hash64(key, bytes) == bytes_load64(expected));
    assert_int_equal(crypto_shorthash_siphashx24(expected, bytes.data, bytes.size, key), 0);
    assert_true(wide.low == bytes_load64(expected));
    assert_true(wide.high == bytes_load64(expected + 8));
}

static void test_hashes_match_those_of_libsodium(void **)
{
    struct prng prng = {.state = 3};
    uint8_t key[HASH_KEY_SIZE], data[300];

    for (size_t size = 0; size <= sizeof(data); size++) {
        for (size_t i = 0; i < sizeof(key); i++)
            key[i] = (uint8_t)prng_next(&prng);
        for (size_t i = 0; i < size; i++)
            data[i] = (uint8_t)prng_next(&prng);
        check_against_sodium(key, bytes_of(data, size));
    }
}

static void test_pieces_hash_like_the_whole(void **)
{
    uint8_t data[24];
    struct hash128 whole;

    for (unsigned i = 0; i < sizeof(data); i++)
        data[i] = (uint8_t)(i * 7);
    whole = hash128(counting, bytes_of(data, sizeof(data)));
    for (size_t first = 0; first <= sizeof(data); first++) {
        for (size_t second = 0; second <= sizeof(data) - first; second++) {
            size_t rest = sizeof(data) - first - second;
            struct siphash hash;
            struct hash128 found;

            siphash128_init(&hash, counting);
            siphash_add(&hash, bytes_of(data, first));
            siphash_add(&hash, bytes_of(data + first, second));
            siphash_add(&hash, bytes_of(NULL, 0));
            siphash_add(&hash, bytes_of(data + first + second, rest));
            found = siphash128_end(&hash);
            assert_memory_equal(&found, &whole, sizeof(whole));
        }
    }
}

/* BLAKE2b with 16 bytes of output, of which the first 8. */
static void test_digests_match_public_values(void **)
{
    assert_int_equal(digest64(bytes_of(NULL, 0)), UINT64_C(0x40bdefd94169e6ca));
    assert_int_equal(digest64(bytes_of_string("abc")), UINT64_C(0x2b8d2bc691b74acf));
}

static void test_the_ring_position_hashes_length_bucket_and_key(void **)
{
    static const char input[] = "\x02"
                                "bukey";

    assert_int_equal(ring_position(counting, bytes_of_string("bu"), bytes_of_string("key")),
                     hash64(counting, bytes_of_string(input)));
    assert_int_not_equal(ring_position(counting, bytes_of_string("bu"), bytes_of_string("key")),
                         ring_position(counting, bytes_of_string("buk"), bytes_of_string("ey")));
    assert_int_equal(ring_position(counting, bytes_of(NULL, 0), bytes_of(NULL, 0)),
                     hash64(counting, bytes_of("", 1)));
}

static void test_keys_depend_on_name_and_cluster_key(void **)
{
    static const uint8_t one[CLUSTER_KEY_SIZE] = {1};
    static const uint8_t two[CLUSTER_KEY_SIZE] = {2};
    struct cluster_keys keys[5] = {0};

    cluster_keys_derive(&keys[0], bytes_of_string("a"), one);
    cluster_keys_derive(&keys[1], bytes_of_string("b"), one);
    cluster_keys_derive(&keys[2], bytes_of_string("a"), two);
    cluster_keys_derive(&keys[3], bytes_of_string("a"), NULL);
    cluster_keys_derive(&keys[4], bytes_of_string("a"), one);
    for (unsigned i = 1; i < 4; i++) {
        assert_memory_not_equal(keys[0].contexts[0].key, keys[i].contexts[0].key,
                                sizeof(keys[0].contexts[0].key));
        assert_memory_not_equal(keys[0].ring_seed, keys[i].ring_seed, HASH_KEY_SIZE);
        assert_memory_not_equal(keys[0].tree_key, keys[i].tree_key, HASH_KEY_SIZE);
        assert_int_not_equal(keys[0].contexts[0].id, keys[i].contexts[0].id);
    }
    assert_memory_equal(keys[0].contexts[0].key, keys[4].contexts[0].key,
                        sizeof(keys[0].contexts[0].key));
    assert_int_equal(keys[0].contexts[0].id, keys[4].contexts[0].id);
}

static void test_the_derived_keys_differ_from_each_other(void **)
{
    struct cluster_keys keys;

    cluster_keys_derive(&keys, bytes_of_string("a"), NULL);
    assert_memory_not_equal(keys.ring_seed, keys.tree_key, HASH_KEY_SIZE);
    assert_memory_not_equal(keys.ring_seed, keys.contexts[0].key, HASH_KEY_SIZE);
    assert_memory_not_equal(keys.tree_key, keys.contexts[0].key, HASH_KEY_SIZE);
}

static int setup(void **)
{
    return hash_start();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_hashes_match_the_public_vectors),
        cmocka_unit_test(test_hashes_match_those_of_libsodium),
        cmocka_unit_test(test_pieces_hash_like_the_whole),
        cmocka_unit_test(test_digests_match_public_values),
        cmocka_unit_test(test_the_ring_position_hashes_length_bucket_and_key),
        cmocka_unit_test(test_keys_depend_on_name_and_cluster_key),
        cmocka_unit_test(test_the_derived_keys_differ_from_each_other),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
