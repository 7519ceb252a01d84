/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/unit/proto/object_steps.h"

static void test_a_put_with_a_context_replaces_what_was_read(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};

    assert_true(object_empty(&object));
    put(&object, NULL, actor_a, "one");
    context_of(&context, &object);
    put(&object, &context, actor_a, "two");
    assert_string_equal(live(&object), "two");
    assert_false(object_empty(&object));
}

static void test_a_put_without_a_context_adds_a_sibling(void **)
{
    CLEANUP(object_fini) struct object object = {0};

    put(&object, NULL, actor_b, "two");
    put(&object, NULL, actor_a, "one");
    put(&object, NULL, actor_b, "three");
    assert_string_equal(live(&object), "one two three");
    assert_int_equal(object.clock.count, 2);
    assert_int_equal(object_value_bytes(&object), 11);
}

static void test_a_put_leaves_what_its_context_does_not_cover(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};

    put(&object, NULL, actor_a, "one");
    context_of(&context, &object);
    put(&object, NULL, actor_a, "unseen");
    put(&object, &context, actor_a, "two");
    assert_string_equal(live(&object), "unseen two");
}

static void test_a_context_from_elsewhere_raises_the_next_counter(void **)
{
    CLEANUP(object_fini) struct object old = {0};
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    struct dot dot;

    put(&object, NULL, actor_a, "one");
    put(&object, NULL, actor_a, "two");
    context_of(&context, &object);
    dot = put(&old, &context, actor_a, "three");
    assert_int_equal(dot.counter, 3);
    object_join(&object, &old);
    assert_string_equal(live(&object), "three");
}

static void test_a_delete_mints_nothing_and_hides_what_was_read(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object copy = {0};
    CLEANUP(context_fini) struct context context = {0};

    put(&object, NULL, actor_a, "one");
    object_join(&copy, &object);
    context_of(&context, &object);
    put(&object, NULL, actor_b, "unseen");
    object_delete(&object, &context);
    assert_string_equal(live(&object), "unseen");
    assert_int_equal(object.clock.count, 2);
    object_join(&copy, &object);
    assert_string_equal(live(&copy), "unseen");
}

static void test_a_delete_on_a_node_that_never_had_the_value_holds(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object tombstone = {0};
    CLEANUP(context_fini) struct context context = {0};

    put(&object, NULL, actor_a, "one");
    context_of(&context, &object);
    object_delete(&tombstone, &context);
    assert_false(object_empty(&tombstone));
    object_join(&object, &tombstone);
    assert_string_equal(live(&object), "");
}

static void test_join_keeps_what_the_other_side_does_not_know(void **)
{
    CLEANUP(object_fini) struct object a = {0};
    CLEANUP(object_fini) struct object b = {0};
    CLEANUP(object_fini) struct object ab = {0};
    CLEANUP(context_fini) struct context context = {0};

    put(&a, NULL, actor_a, "base");
    object_join(&b, &a);
    context_of(&context, &a);
    put(&a, &context, actor_a, "left");
    put(&b, &context, actor_b, "right");
    object_join(&ab, &a);
    object_join(&ab, &b);
    assert_string_equal(live(&ab), "left right");
    object_join(&b, &a);
    assert_true(objects_equal(&ab, &b));
    object_join(&b, &b);
    assert_true(objects_equal(&ab, &b));
}

static void test_compare_tells_who_would_learn_from_a_join(void **)
{
    CLEANUP(object_fini) struct object a = {0};
    CLEANUP(object_fini) struct object b = {0};
    CLEANUP(context_fini) struct context context = {0};

    assert_int_equal(object_compare(&a, &b), OBJECT_EQUAL);
    put(&a, NULL, actor_a, "one");
    assert_int_equal(object_compare(&a, &b), OBJECT_NEWER);
    assert_int_equal(object_compare(&b, &a), OBJECT_OLDER);
    object_join(&b, &a);
    assert_int_equal(object_compare(&a, &b), OBJECT_EQUAL);
    context_of(&context, &a);
    object_delete(&b, &context);
    assert_int_equal(object_compare(&a, &b), OBJECT_OLDER); /* equal clocks, a value less */
    put(&a, NULL, actor_a, "two");
    assert_int_equal(object_compare(&a, &b), OBJECT_CONCURRENT);
}

static void test_expired_and_deleted_versions_are_not_shown(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    const struct version *shown[SHOWN_MAX];

    put_version(&object, NULL, actor_a,
                (struct version){.request_id = id_of(1), .expires_ms = 100});
    put_version(&object, NULL, actor_a,
                (struct version){.request_id = id_of(2), .flags = VERSION_DELETED});
    put_version(&object, NULL, actor_a, (struct version){.request_id = id_of(3)});
    assert_int_equal(object_shown(&object, 99, false, shown), 2);
    assert_int_equal(object_shown(&object, 100, false, shown), 1);
    assert_int_equal(shown[0]->dot.counter, 3);
    assert_int_equal(object.version_count, 3);
}

static void test_last_write_wins_chooses_before_it_looks_at_expiry(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    const struct version *shown[SHOWN_MAX];

    assert_int_equal(object_shown(&object, 0, true, shown), 0);
    put_version(&object, NULL, actor_a, (struct version){.request_id = id_of(1), .stamp = 5});
    put_version(&object, NULL, actor_b, (struct version){.request_id = id_of(2), .stamp = 5});
    assert_int_equal(object_shown(&object, 0, true, shown), 1);
    assert_int_equal(shown[0]->dot.actor.run, actor_b.run);
    put_version(&object, NULL, actor_a,
                (struct version){.request_id = id_of(3), .stamp = 6, .expires_ms = 100});
    assert_int_equal(object_shown(&object, 99, true, shown), 1);
    assert_int_equal(shown[0]->stamp, 6);
    assert_int_equal(object_shown(&object, 100, true, shown), 0);
}

static void test_expiry_drops_its_own_dots_only(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(object_fini) struct object copy = {0};

    put(&object, NULL, actor_a, "lower");
    put_version(&object, NULL, actor_a,
                (struct version){.request_id = id_of(1), .flags = VERSION_RETRY, .expires_ms = 9});
    put(&object, NULL, actor_a, "higher");
    object_join(&copy, &object);
    assert_false(object_expire(&object, 8));
    assert_true(object_expire(&object, 9));
    assert_string_equal(live(&object), "lower higher");
    assert_int_equal(object.dead_count, 1);
    object_join(&copy, &object);
    assert_true(objects_equal(&copy, &object));
}

static void test_last_writes_that_expired_stay(void **)
{
    CLEANUP(object_fini) struct object object = {0};

    put_version(&object, NULL, actor_a,
                (struct version){
                    .request_id = id_of(1), .stamp = 5, .flags = VERSION_LWW | VERSION_DELETED});
    put_version(&object, NULL, actor_b,
                (struct version){
                    .request_id = id_of(2), .stamp = 6, .flags = VERSION_LWW, .expires_ms = 50});
    assert_false(object_expire(&object, 50));
    assert_int_equal(object.version_count, 2);
}

static void test_a_context_has_the_highest_timestamp_it_covers(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(context_fini) struct context other = {.stamp = 9};

    put_version(&object, NULL, actor_a, (struct version){.request_id = id_of(1), .stamp = 7});
    put_version(&object, NULL, actor_b, (struct version){.request_id = id_of(2), .stamp = 5});
    context_of(&context, &object);
    assert_int_equal(context.stamp, 7);
    context_join(&context, &other);
    assert_int_equal(context.stamp, 9);
    context_of(&context, &object);
    assert_int_equal(context.stamp, 7);
    context_clear(&context);
    assert_int_equal(context.stamp, 0);
}

static void test_strip_forgets_actors_without_a_live_version(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};

    put_twice(&first, &object, id_of(1000));
    context_of(&context, &object);
    put(&object, &context, actor_c, "kept");
    object_strip(&object);
    assert_int_equal(object.clock.count, 1);
    assert_int_equal(object.dead_count, 0);
    assert_string_equal(live(&object), "kept");
    context_of(&context, &object);
    object_delete(&object, &context);
    object_strip(&object);
    assert_true(object_empty(&object));
}

static void test_stripping_lets_no_replaced_last_write_win(void **)
{
    CLEANUP(object_fini) struct object object = {0}, alone = {0}, unstripped = {0};
    struct request_id retry = id_of(1000);
    const struct version late = {.dot = {actor_a, 1},
                                 .request_id = retry,
                                 .flags = VERSION_NAMED | VERSION_LWW,
                                 .stamp = 9,
                                 .value = bytes_of_string("replaced")};
    const struct version newer = {
        .dot = {actor_b, 1}, .flags = VERSION_LWW, .stamp = 7, .value = bytes_of_string("newer")};

    request_id_set_variant(&retry, (uint16_t)(request_id_variant(&retry) + 1));
    assert_true(object_put(&object, NULL, &late));
    object_bury(&object, &retry);
    object_join(&alone, &object);
    object_strip(&alone);
    assert_string_equal(live(&alone), "replaced"); /* Readers get it, so no purge may take it. */

    assert_true(object_put(&object, NULL, &newer));
    object_join(&unstripped, &object);
    object_strip(&object);
    assert_string_equal(live(&object), "newer");
    object_join(&object, &unstripped); /* from an owner that has missed the purge */
    assert_string_equal(live(&object), "newer");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_put_with_a_context_replaces_what_was_read),
        cmocka_unit_test(test_a_put_without_a_context_adds_a_sibling),
        cmocka_unit_test(test_a_put_leaves_what_its_context_does_not_cover),
        cmocka_unit_test(test_a_context_from_elsewhere_raises_the_next_counter),
        cmocka_unit_test(test_a_delete_mints_nothing_and_hides_what_was_read),
        cmocka_unit_test(test_a_delete_on_a_node_that_never_had_the_value_holds),
        cmocka_unit_test(test_join_keeps_what_the_other_side_does_not_know),
        cmocka_unit_test(test_compare_tells_who_would_learn_from_a_join),
        cmocka_unit_test(test_expired_and_deleted_versions_are_not_shown),
        cmocka_unit_test(test_last_write_wins_chooses_before_it_looks_at_expiry),
        cmocka_unit_test(test_expiry_drops_its_own_dots_only),
        cmocka_unit_test(test_last_writes_that_expired_stay),
        cmocka_unit_test(test_a_context_has_the_highest_timestamp_it_covers),
        cmocka_unit_test(test_strip_forgets_actors_without_a_live_version),
        cmocka_unit_test(test_stripping_lets_no_replaced_last_write_win),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
