/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/context_token.h"
#include "proto/model/solo.h"
#include "proto/model/trimming.h"
#include "tests/unit/proto/object_steps.h"

#define OBJECT(name)  CLEANUP(object_fini) struct object name = {0}
#define CONTEXT(name) CLEANUP(context_fini) struct context name = {0}

enum { MARKED = 10, FLOOR = MARKED + 2, FINAL = MARKED + 5 }; /* epochs */

static struct dot replace(struct object *object, struct actor actor, const char *value)
{
    CONTEXT(context);

    context_of(&context, object);
    return put(object, &context, actor, value);
}

/* B replaces A's value, and marks A's entry, which it returns. */
static struct dot mark_first_entry(struct object *object)
{
    const struct dot entry = replace(object, actor_a, "old");

    (void)replace(object, actor_b, "new");
    object_mark_idle(object, MARKED);
    return entry;
}

static bool settle(struct object *object, uint64_t floor)
{
    object_settle_marks(object, floor, FINAL);
    return object_trim(object, NULL, FINAL);
}

static void test_an_entry_goes_once_the_floor_has_passed_its_mark(void **)
{
    OBJECT(object);
    const struct dot entry = mark_first_entry(&object);

    assert_false(object_trim(&object, NULL, 1000));
    assert_false(settle(&object, FLOOR - 1));
    assert_true(settle(&object, FLOOR));
    assert_false(version_vector_covers(&object.clock, entry));
    assert_string_equal(live(&object), "new");
}

static void test_a_final_mark_drops_its_entry_again_until_it_expires(void **)
{
    OBJECT(object);
    OBJECT(older);

    (void)mark_first_entry(&object);
    object_join(&older, &object);
    assert_true(settle(&object, FLOOR));
    object_join(&older, &object);
    assert_true(object_trim(&older, NULL, FINAL + TRIMMING_FINAL_EPOCHS - 1));
    assert_true(objects_equal(&older, &object));
    assert_true(object_trim(&object, NULL, FINAL + TRIMMING_FINAL_EPOCHS));
    assert_int_equal(object.clock.count, 1);
}

static void test_a_mark_says_nothing_about_later_writes_of_its_actor(void **)
{
    OBJECT(object);
    OBJECT(stale);

    (void)mark_first_entry(&object);
    (void)replace(&object, actor_a, "later");
    object_join(&stale, &object);
    (void)replace(&object, actor_b, "last");
    (void)settle(&object, FLOOR);
    object_join(&object, &stale);
    assert_string_equal(live(&object), "last");
}

/* Another copy may still have the first value when the second is removed, too. */
static void test_an_entry_with_a_value_gets_no_mark(void **)
{
    OBJECT(object);

    (void)put(&object, NULL, actor_a, "one");
    (void)put(&object, NULL, actor_b, "two");
    object_mark_idle(&object, MARKED);
    assert_int_equal(object.clock.count, 2);
}

static void test_a_tombstone_keeps_its_version_vector(void **)
{
    OBJECT(object);
    CONTEXT(context);

    (void)replace(&object, actor_a, "old");
    context_of(&context, &object);
    object_delete(&object, &context);
    assert_false(object_trim(&object, &context.clock, FINAL));
}

static void test_no_context_carries_a_mark(void **)
{
    const struct bytes name = bytes_of_string("k");
    CLEANUP(buffer_fini) struct buffer token = {0};
    struct cluster_keys keys;
    OBJECT(object);
    CONTEXT(context);

    (void)mark_first_entry(&object);
    context_for_client(&context, &object);
    assert_int_equal(context.clock.count, 2);
    version_vector_copy(&context.clock, &object.clock); /* as a node of 0.9 does */
    cluster_keys_derive(&keys, name, NULL);
    context_token_encode(&keys, name, name, &context, &token);
    assert_int_equal(context_token_decode(&keys, name, name, buffer_bytes(&token), &context), 0);
    assert_int_equal(context.clock.count, 2);
}

static void test_contexts_and_objects_cover_each_other_across_a_trim(void **)
{
    OBJECT(object);
    OBJECT(joined);
    CONTEXT(before);
    CONTEXT(after);

    (void)mark_first_entry(&object);
    context_of(&before, &object);
    assert_true(trimming_descends(&before.clock, &object.clock));
    object_join(&joined, &object);
    assert_true(settle(&object, FLOOR));
    assert_true(context_covered(&before, &object));
    context_of(&after, &object);
    object_join(&joined, &object);
    assert_true(trimming_descends(&after.clock, &joined.clock));
    (void)replace(&joined, actor_a, "later");
    context_of(&after, &joined);
    assert_false(context_covered(&after, &object));
}

static void test_a_rescued_record_has_no_marks(void **)
{
    CLEANUP(buffer_fini) struct buffer runs = {0};
    CLEANUP(buffer_fini) struct buffer values = {0};
    OBJECT(object);

    (void)mark_first_entry(&object);
    (void)replace(&object, actor_c, "solo");
    buffer_append_u64(&runs, actor_c.run);
    assert_true(solo_reduce(&object, buffer_bytes(&runs), FINAL, &values));
    assert_int_equal(object.clock.count, 3);
}

/* Replaces the values with a first attempt, as a client with a context does. */
static struct request_id put_named(struct object *object, struct actor actor, uint64_t expires_ms)
{
    static uint8_t requests;
    const struct request_id id = {{1, 0, 0, 0, 0, 0, ++requests}};
    CONTEXT(context);

    context_for_client(&context, object);
    (void)put_version(
        object, &context, actor,
        (struct version){.request_id = id, .flags = VERSION_NAMED, .expires_ms = expires_ms});
    return id;
}

/* Without its trace, a late retry of a replaced write would bring the value back. */
static void test_the_newest_traces_stay_after_a_trim(void **)
{
    OBJECT(object);
    struct request_id id;

    for (unsigned i = 0; i < 100; i++)
        id = put_named(&object, actor_a, 0);
    (void)put_named(&object, actor_b, 0);
    object_mark_idle(&object, MARKED);
    assert_true(settle(&object, FLOOR));
    for (unsigned i = 0; i < 2 * REQUEST_TRACES_MAX; i++) {
        const struct request_id next = put_named(&object, actor_b, 1);

        assert_int_equal(object_attempts(&object, &id), ATTEMPT_FIRST);
        id = next;
    }
    assert_true(object_reclaim(&object, 2));
    assert_int_equal(object_attempts(&object, &id), ATTEMPT_FIRST);
}

static void test_marks_leave_room_for_those_of_other_owners(void **)
{
    enum { IDLE = 3679, FREE = TRIMMING_ENTRIES_MAX - IDLE - 1 };
    OBJECT(object);

    (void)replace(&object, actor_a, "one");
    for (uint32_t e = 1; e <= IDLE; e++)
        version_vector_add(&object.clock, (struct dot){{.run = 9, .e = e}, 1});
    for (unsigned i = 0; i < 2; i++) {
        object_mark_idle(&object, MARKED);
        assert_int_equal(object_count_idle(&object).pending, FREE / 4 + 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_entry_goes_once_the_floor_has_passed_its_mark),
        cmocka_unit_test(test_a_final_mark_drops_its_entry_again_until_it_expires),
        cmocka_unit_test(test_a_mark_says_nothing_about_later_writes_of_its_actor),
        cmocka_unit_test(test_an_entry_with_a_value_gets_no_mark),
        cmocka_unit_test(test_a_tombstone_keeps_its_version_vector),
        cmocka_unit_test(test_no_context_carries_a_mark),
        cmocka_unit_test(test_contexts_and_objects_cover_each_other_across_a_trim),
        cmocka_unit_test(test_a_rescued_record_has_no_marks),
        cmocka_unit_test(test_the_newest_traces_stay_after_a_trim),
        cmocka_unit_test(test_marks_leave_room_for_those_of_other_owners),
    };

    return hash_start() < 0 || cmocka_run_group_tests(tests, NULL, NULL);
}
