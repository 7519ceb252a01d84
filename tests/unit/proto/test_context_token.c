/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/context_token.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { ACTORS_USUAL = 3, TOKEN_SIZE_USUAL = 85, TOKEN_SIZE_GOAL = 96 };

struct fixture {
    struct cluster_keys keys;
    struct bytes bucket, key;
    struct context context;
    struct buffer token;
};

static int setup(void **state)
{
    static struct fixture fixture;
    static const uint8_t cluster_key[CLUSTER_KEY_SIZE] = {1, 2, 3};
    struct object object = {0};

    assert_int_equal(hash_start(), 0);
    cluster_keys_derive(&fixture.keys, bytes_of_string("cluster"), cluster_key);
    fixture.bucket = bytes_of_string("bucket");
    fixture.key = bytes_of_string("key");
    for (unsigned i = 1; i <= ACTORS_USUAL; i++) {
        struct version version = {.dot = {.actor = {.run = i, .e = 1}, .counter = 1}};

        version.request_id.bytes[0] = (uint8_t)i;
        assert_true(object_put(&object, NULL, &version));
    }
    fixture.context = (struct context){0};
    context_of(&fixture.context, &object);
    fixture.token = (struct buffer){0};
    context_token_encode(&fixture.keys, fixture.bucket, fixture.key, &fixture.context,
                         &fixture.token);
    object_fini(&object);
    *state = &fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    context_fini(&fixture->context);
    buffer_fini(&fixture->token);
    return 0;
}

/* What opening answers; the context is compared with the fixture's where there is one. */
static int opened(const struct fixture *fixture, struct bytes token)
{
    struct context context = {0};
    int r = context_token_decode(&fixture->keys, fixture->bucket, fixture->key, token, &context);

    if (r == 0) {
        assert_true(version_vector_descends(&context.clock, &fixture->context.clock));
        assert_true(version_vector_descends(&fixture->context.clock, &context.clock));
        assert_int_equal(context.marked_count, fixture->context.marked_count);
    } else {
        assert_null(context.clock.at);
    }
    context_fini(&context);
    return r;
}

static void test_a_token_gives_its_context_back(void **state)
{
    const struct fixture *fixture = *state;

    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), 0);
}

static void test_a_token_of_three_actors_is_small(void **state)
{
    const struct fixture *fixture = *state;

    static_assert(TOKEN_SIZE_USUAL <= TOKEN_SIZE_GOAL, "clients keep one per key they read");
    assert_int_equal(fixture->token.size, TOKEN_SIZE_USUAL);
}

static void test_marked_ids_travel_in_the_token(void **state)
{
    const struct fixture *fixture = *state;
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(context_fini) struct context back = {0};
    CLEANUP(buffer_fini) struct buffer token = {0};
    struct version version = {.dot = {.actor = {.run = 1, .e = 1}, .counter = 1},
                              .request_id = {{9}},
                              .flags = VERSION_RETRY};

    assert_true(object_put(&object, NULL, &version));
    context_of(&context, &object);
    context_token_encode(&fixture->keys, fixture->bucket, fixture->key, &context, &token);
    assert_int_equal(context_token_decode(&fixture->keys, fixture->bucket, fixture->key,
                                          buffer_bytes(&token), &back),
                     0);
    assert_int_equal(back.marked_count, 1);
    assert_int_equal(back.marked[0].bytes[0], 9);
}

static void test_the_epoch_travels_beside_any_number_of_ids(void **state)
{
    struct fixture *fixture = *state;
    CLEANUP(context_fini) struct context back = {0};

    for (unsigned count = 0; count <= OBJECT_DEAD_IDS_MAX; count++) {
        const struct request_id id = {{count % 2, 0, (uint8_t)count}}; /* before or behind it */

        fixture->context.epoch = count;
        buffer_clear(&fixture->token);
        context_token_encode(&fixture->keys, fixture->bucket, fixture->key, &fixture->context,
                             &fixture->token);
        assert_int_equal(context_token_decode(&fixture->keys, fixture->bucket, fixture->key,
                                              buffer_bytes(&fixture->token), &back),
                         0);
        assert_int_equal(back.epoch, MAX(count, CONTEXT_EPOCH_MIN));
        assert_int_equal(back.marked_count, MIN(count, OBJECT_DEAD_IDS_MAX - 1U));
        context_mark(&fixture->context, &id, ATTEMPT_RETRY);
    }
}

static void test_the_token_of_another_key_or_bucket_is_refused(void **state)
{
    struct fixture *fixture = *state;

    fixture->key = bytes_of_string("other");
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), CONTEXT_TOKEN_E_INVALID);
    fixture->key = bytes_of_string("key");
    fixture->bucket = bytes_of_string("bucker");
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), CONTEXT_TOKEN_E_INVALID);
    /* The same bytes, cut elsewhere. */
    fixture->bucket = bytes_of_string("bucketk");
    fixture->key = bytes_of_string("ey");
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), CONTEXT_TOKEN_E_INVALID);
}

static void test_a_token_under_an_unknown_key_is_expired(void **state)
{
    struct fixture *fixture = *state;

    cluster_keys_derive(&fixture->keys, bytes_of_string("cluster"), NULL);
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), CONTEXT_TOKEN_E_EXPIRED);
}

/* A ring of keys, the primary first: a context token decodes wherever its key is known. */
static void test_any_key_of_the_ring_opens_and_the_first_signs(void **state)
{
    struct fixture *fixture = *state;
    static const uint8_t both[2 * CLUSTER_KEY_SIZE] = {9, 9, 9, [CLUSTER_KEY_SIZE] = 1, 2, 3};
    struct bytes name = bytes_of_string("cluster");
    struct cluster_keys before = fixture->keys;

    cluster_keys_replace(&fixture->keys, name, bytes_of(both, sizeof(both)));
    assert_memory_equal(fixture->keys.ring_seed, before.ring_seed, HASH_KEY_SIZE);
    assert_memory_equal(fixture->keys.tree_key, before.tree_key, HASH_KEY_SIZE);
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), 0);
    buffer_clear(&fixture->token);
    context_token_encode(&fixture->keys, fixture->bucket, fixture->key, &fixture->context,
                         &fixture->token);
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), 0);
    cluster_keys_replace(&fixture->keys, name, bytes_of(both, CLUSTER_KEY_SIZE));
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), 0);
    assert_int_equal(context_token_decode(&before, fixture->bucket, fixture->key,
                                          buffer_bytes(&fixture->token), &(struct context){0}),
                     CONTEXT_TOKEN_E_EXPIRED);
}

static void test_every_changed_bit_is_noticed(void **state)
{
    const struct fixture *fixture = *state;

    for (size_t bit = 0; bit < 8 * fixture->token.size; bit++) {
        bool names_key = bit / 8 >= 1 && bit / 8 <= 4;

        fixture->token.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
        assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)),
                         names_key ? CONTEXT_TOKEN_E_EXPIRED : CONTEXT_TOKEN_E_INVALID);
        fixture->token.data[bit / 8] ^= (uint8_t)(1U << bit % 8);
    }
}

static void test_a_cut_or_lengthened_token_is_refused(void **state)
{
    struct fixture *fixture = *state;

    for (size_t size = 0; size < fixture->token.size; size++)
        assert_int_equal(opened(fixture, bytes_of(fixture->token.data, size)),
                         CONTEXT_TOKEN_E_INVALID);
    buffer_append_u8(&fixture->token, 0);
    assert_int_equal(opened(fixture, buffer_bytes(&fixture->token)), CONTEXT_TOKEN_E_INVALID);
}

static void test_a_token_fits_whatever_an_object_within_limits_holds(void **state)
{
    const struct fixture *fixture = *state;
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(buffer_fini) struct buffer token = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct reader reader;

    buffer_append_u16(&encoded, VERSION_VECTOR_ENTRIES_MAX);
    for (uint64_t i = 1; i <= VERSION_VECTOR_ENTRIES_MAX; i++) {
        buffer_append_u64(&encoded, i);
        buffer_append_u32(&encoded, 1);
        buffer_append_u64(&encoded, 1);
    }
    buffer_append_u16(&encoded, OBJECT_DEAD_IDS_MAX);
    for (unsigned i = 0; i < OBJECT_DEAD_IDS_MAX; i++) {
        struct request_id id = {{(uint8_t)(i >> 8), (uint8_t)i}};

        buffer_append(&encoded, id.bytes, REQUEST_ID_SIZE);
    }
    buffer_append_u64(&encoded, 1);
    reader = (struct reader){.rest = buffer_bytes(&encoded)};
    assert_true(context_decode(&context, &reader));
    context_token_encode(&fixture->keys, fixture->bucket, fixture->key, &context, &token);
    assert_int_equal(token.size, CONTEXT_TOKEN_PLAIN_SIZE_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_a_token_gives_its_context_back, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_token_of_three_actors_is_small, setup, teardown),
        cmocka_unit_test_setup_teardown(test_marked_ids_travel_in_the_token, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_epoch_travels_beside_any_number_of_ids, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_the_token_of_another_key_or_bucket_is_refused, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_token_under_an_unknown_key_is_expired, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_any_key_of_the_ring_opens_and_the_first_signs, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_every_changed_bit_is_noticed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_cut_or_lengthened_token_is_refused, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_token_fits_whatever_an_object_within_limits_holds,
                                        setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
