/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/proto/object_steps.h"

static const uint8_t tree_key[HASH_KEY_SIZE] = {7};

/* A put as a coordinator does it; returns the dot. */
/* An object with all there is: three actors, siblings, a dead id, stamp, expiry, flags. */
static void make_rich(struct object *object)
{
    CLEANUP(context_fini) struct context context = {0};

    put_version(object, NULL, actor_b,
                (struct version){.request_id = id_of(0x0102), .flags = VERSION_RETRY});
    context_of(&context, object);
    put_version(object, &context, actor_c,
                (struct version){.request_id = id_of(0x0304),
                                 .stamp = 0x22,
                                 .expires_ms = 0x44,
                                 .flags = VERSION_LWW,
                                 .type = 9,
                                 .value = bytes_of_string("v")});
    put_version(object, NULL, actor_a, (struct version){.request_id = id_of(0x0506)});
}

static void test_the_bytes_of_an_object_are_fixed(void **)
{
    static const uint8_t expected[] = {
        1,                                                                  /* format */
        3,    0,                                                            /* clock */
        1,    0, 0, 0, 0,   0, 0, 0, 1,    0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, /* A: 1 */
        2,    0, 0, 0, 0,   0, 0, 0, 1,    0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, /* B: 1 */
        3,    0, 0, 0, 0,   0, 0, 0, 1,    0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, /* C: 1 */
        1,    0,                                                            /* dead ids */
        1,    2, 0, 0, 0,   0, 0, 0, 0,    0, 0, 0, 0, 0, 0, 0,             /* id */
        2,    0,                                                            /* versions */
        0,    0, 1, 0, 0,   0, 0, 0, 0,    0,                               /* actor 0, dot 1 */
        5,    6, 0, 0, 0,   0, 0, 0, 0,    0, 0, 0, 0, 0, 0, 0,             /* id */
        0,    0, 0, 0, 0,   0, 0,                                           /* no value */
        2,    0, 1, 0, 0,   0, 0, 0, 0,    0,                               /* actor 2, dot 1 */
        3,    4, 0, 0, 0,   0, 0, 0, 0,    0, 0, 0, 0, 0, 0, 0,             /* id */
        4,    9, 3,                                             /* flags, type, fields */
        0x22, 0, 0, 0, 0,   0, 0, 0, 0x44, 0, 0, 0, 0, 0, 0, 0, /* stamp, expiry */
        1,    0, 0, 0, 'v',                                     /* value */
    };
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    make_rich(&object);
    object_encode(&object, &buffer);
    assert_int_equal(buffer.size, sizeof(expected));
    assert_memory_equal(buffer.data, expected, sizeof(expected));
}

static void test_an_object_survives_encoding(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object decoded = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    put_version(&decoded, NULL, actor_a, (struct version){.request_id = id_of(9)});
    make_rich(&object);
    object_encode(&object, &buffer);
    assert_true(object_decode(&decoded, buffer_bytes(&buffer)));
    assert_true(objects_equal(&object, &decoded));
    assert_int_equal(object_compare(&object, &decoded), OBJECT_EQUAL);
    assert_ptr_equal(decoded.versions[1].value.data, buffer.data + buffer.size - 1);
}

/* Every single-byte change either is refused, or is another object with exactly those bytes. */
static void test_no_two_encodings_mean_the_same_object(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    unsigned accepted = 0;

    make_rich(&object);
    object_encode(&object, &buffer);
    for (size_t i = 0; i < buffer.size * 256; i++) {
        CLEANUP(object_fini) struct object changed = {0};
        CLEANUP(buffer_fini) struct buffer again = {0};
        uint8_t before = buffer.data[i / 256];

        buffer.data[i / 256] = (uint8_t)i;
        if (object_decode(&changed, buffer_bytes(&buffer))) {
            object_encode(&changed, &again);
            assert_true(bytes_equal(buffer_bytes(&again), buffer_bytes(&buffer)));
            accepted++;
        }
        buffer.data[i / 256] = before;
    }
    assert_true(accepted > buffer.size);
}

static void test_cut_and_lengthened_bytes_are_refused(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    make_rich(&object);
    object_encode(&object, &buffer);
    for (size_t size = 0; size < buffer.size; size++) {
        struct object decoded = {0};

        assert_false(object_decode(&decoded, bytes_of(buffer.data, size)));
        assert_null(decoded.versions);
    }
    buffer_append_u8(&buffer, 0);
    assert_false(object_decode(&object, buffer_bytes(&buffer)));
    assert_true(object_empty(&object));
}

static void test_a_live_version_whose_request_is_dead_is_refused(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    size_t dead_at = 1 + 2 + 3 * DOT_SIZE + 2;

    make_rich(&object);
    object_encode(&object, &buffer);
    buffer.data[dead_at] = 3;
    buffer.data[dead_at + 1] = 4;
    assert_false(object_decode(&object, buffer_bytes(&buffer)));
}

static struct hash128 digest_of(const struct object *object, const char *bucket, const char *key)
{
    return object_digest(object, tree_key, bytes_of_string(bucket), bytes_of_string(key));
}

static bool hashes_equal(struct hash128 a, struct hash128 b)
{
    return a.low == b.low && a.high == b.high;
}

static void test_a_digest_names_key_and_contents(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object same = {0};
    struct hash128 digest;

    make_rich(&object);
    make_rich(&same);
    digest = digest_of(&object, "bucket", "key");
    assert_true(hashes_equal(digest, digest_of(&same, "bucket", "key")));
    assert_false(hashes_equal(digest, digest_of(&same, "bucketk", "ey")));
    assert_false(hashes_equal(digest, digest_of(&same, "bucket", "kez")));
    assert_false(hashes_equal(digest, digest_of(&same, "bucker", "key")));
    same.versions[1].value = bytes_of_string("w");
    assert_false(hashes_equal(digest, digest_of(&same, "bucket", "key")));
    same.versions[1].value = object.versions[1].value;
    same.versions[0].value = bytes_of_string("v"); /* the empty one */
    assert_false(hashes_equal(digest, digest_of(&same, "bucket", "key")));
    same.versions[0].value = object.versions[0].value;
    same.clock.at[0].counter++;
    assert_false(hashes_equal(digest, digest_of(&same, "bucket", "key")));
}

static void test_more_dead_ids_than_are_kept_are_refused(void **)
{
    CLEANUP(object_fini) struct object object = {0};

    for (unsigned count = OBJECT_DEAD_IDS_MAX; count <= OBJECT_DEAD_IDS_MAX + 1; count++) {
        CLEANUP(buffer_fini) struct buffer buffer = {0};

        buffer_append_u8(&buffer, 1);
        version_vector_encode(&(struct version_vector){.count = 1, .at = &(struct dot){actor_a, 1}},
                              &buffer);
        buffer_append_u16(&buffer, (uint16_t)count);
        for (unsigned i = 0; i < count; i++)
            buffer_append(&buffer, id_of(i).bytes, REQUEST_ID_SIZE);
        buffer_append_u16(&buffer, 0);
        assert_int_equal(object_decode(&object, buffer_bytes(&buffer)),
                         count == OBJECT_DEAD_IDS_MAX);
    }
}

static void test_limits_tell_what_may_be_encoded(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    CLEANUP(object_fini) struct object decoded = {0};

    for (unsigned i = 0; i < OBJECT_VERSIONS_MAX; i++)
        put_version(&object, NULL, actor_a, (struct version){.request_id = id_of(i)});
    assert_true(object_within_limits(&object));
    object_encode(&object, &buffer);
    assert_true(object_decode(&decoded, buffer_bytes(&buffer)));
    put_version(&object, NULL, actor_a, (struct version){.request_id = id_of(0xffff)});
    assert_false(object_within_limits(&object));
}

static int setup(void **)
{
    return hash_start();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_bytes_of_an_object_are_fixed),
        cmocka_unit_test(test_an_object_survives_encoding),
        cmocka_unit_test(test_no_two_encodings_mean_the_same_object),
        cmocka_unit_test(test_cut_and_lengthened_bytes_are_refused),
        cmocka_unit_test(test_a_live_version_whose_request_is_dead_is_refused),
        cmocka_unit_test(test_a_digest_names_key_and_contents),
        cmocka_unit_test(test_more_dead_ids_than_are_kept_are_refused),
        cmocka_unit_test(test_limits_tell_what_may_be_encoded),
    };

    return cmocka_run_group_tests(tests, setup, NULL);
}
