/* SPDX-License-Identifier: Apache-2.0
 *
 * One copy of an object gives up its expired values, and the other copies follow. */
#include "tests/unit/proto/object_steps.h"

enum { EXPIRES_MS = 1000, NAMED_LWW = VERSION_NAMED | VERSION_LWW };

static struct request_id named(unsigned number)
{
    const struct request_id id = id_of(number);

    return request_id_derive(&id, (uint8_t[HASH_KEY_SIZE]){0}, 0);
}

static void put_expiring(struct object *object, struct actor actor, uint8_t flags, uint64_t stamp)
{
    put_version(object, NULL, actor,
                (struct version){.request_id = named(1),
                                 .flags = flags,
                                 .stamp = stamp,
                                 .expires_ms = EXPIRES_MS,
                                 .value = bytes_of_string("expiring")});
}

static void test_no_join_brings_the_bytes_back(void **)
{
    static const uint8_t kinds[] = {0, VERSION_NAMED, VERSION_NAMED | VERSION_RETRY, NAMED_LWW};

    for (unsigned i = 0; i < ARRAY_SIZE(kinds); i++) {
        CLEANUP(object_fini) struct object whole = {0}, reclaimed = {0};
        const struct request_id id = named(1);

        put_expiring(&whole, actor_a, kinds[i], kinds[i] & VERSION_LWW ? 5 : 0);
        put(&whole, NULL, actor_b, "stays");
        object_join(&reclaimed, &whole);
        assert_false(object_reclaim(&reclaimed, EXPIRES_MS - 1));
        assert_true(objects_equal(&reclaimed, &whole));
        assert_true(object_reclaim(&reclaimed, EXPIRES_MS));
        assert_false(object_reclaim(&reclaimed, UINT64_MAX));
        assert_int_equal(object_value_bytes(&reclaimed), strlen("stays"));
        assert_int_equal(object_compare(&reclaimed, &whole), OBJECT_NEWER);
        /* A late retry must still find that the put was applied. */
        assert_int_equal(object_attempts(&reclaimed, &id) != 0, kinds[i] != 0);

        put(&whole, NULL, actor_c, "later");
        object_join(&whole, &reclaimed);
        object_join(&reclaimed, &whole);
        assert_int_equal(object_value_bytes(&whole), strlen("stayslater"));
        assert_true(objects_equal(&reclaimed, &whole));
    }
}

static void test_an_emptied_last_write_hides_older_ones_only(void **)
{
    for (uint64_t stamp = 4; stamp <= 6; stamp++) {
        CLEANUP(object_fini) struct object object = {0}, rival = {0};
        const struct version *shown[SHOWN_MAX];

        put_expiring(&object, actor_b, VERSION_LWW, 5);
        assert_true(object_reclaim(&object, EXPIRES_MS));
        put_version(&rival, NULL, actor_a,
                    (struct version){.request_id = id_of(2), .flags = VERSION_LWW, .stamp = stamp});
        object_join(&object, &rival);
        assert_int_equal(object_shown(&object, EXPIRES_MS, true, shown), stamp > 5);
    }
}

static void test_a_second_use_of_an_id_outlives_the_first(void **)
{
    CLEANUP(object_fini) struct object object = {0};

    put_expiring(&object, actor_a, VERSION_NAMED, 0);
    put_expiring(&object, actor_a, VERSION_NAMED, 0);
    object.versions[1].expires_ms = 0;
    assert_true(object_reclaim(&object, EXPIRES_MS));
    assert_string_equal(live(&object), "expiring");
}

/* Release 0.15 adds a dummy id to its copy when it drops an expired `lww` value. */
static void test_a_copy_that_0_15_has_emptied_wins_once(void **)
{
    const struct request_id dummy = request_id_trace(&(struct request_id){0}, 1);
    CLEANUP(object_fini) struct object ours = {0}, theirs = {0};

    put_expiring(&ours, actor_a, NAMED_LWW, 5);
    assert_true(object_reclaim(&ours, EXPIRES_MS));
    assert_int_equal(ours.dead_count, 0);
    object_join(&theirs, &ours);
    object_bury(&theirs, &dummy);
    assert_int_equal(object_compare(&ours, &theirs), OBJECT_OLDER);
    object_join(&ours, &theirs);
    assert_false(object_reclaim(&ours, UINT64_MAX));
    assert_true(objects_equal(&ours, &theirs));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_join_brings_the_bytes_back),
        cmocka_unit_test(test_an_emptied_last_write_hides_older_ones_only),
        cmocka_unit_test(test_a_second_use_of_an_id_outlives_the_first),
        cmocka_unit_test(test_a_copy_that_0_15_has_emptied_wins_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
