/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests that are done twice: dead ids and the contexts that carry them. */
#include "proto/base/prng.h"
#include "proto/model/context_token.h"
#include "tests/unit/proto/object_steps.h"

static void test_readers_see_both_attempts_as_one(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    const struct version *shown[SHOWN_MAX];

    put_twice(&first, &second, id_of(1000));
    object_join(&second, &first);
    assert_int_equal(second.version_count, 2);
    assert_int_equal(object_shown(&second, 0, false, shown), 1);
    assert_int_equal(dot_compare(shown[0]->dot, second.versions[0].dot), 0);
}

static void test_a_first_attempt_that_surfaces_late_stays_superseded(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};
    const struct version *version = NULL;
    struct request_id id = id_of(1000);

    put_twice(&first, &second, id);
    context_of(&context, &second);
    assert_int_equal(context.marked_count, 1);
    object_delete(&second, &context);
    assert_int_equal(second.dead_count, 1);
    assert_true(object_has_request(&second, &id, &version));
    assert_null(version);
    object_join(&first, &second);
    assert_string_equal(live(&first), "");
    object_join(&second, &first);
    assert_true(objects_equal(&first, &second));
}

static void test_a_retried_version_leaves_its_id_though_the_context_lacks_it(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};

    put_twice(&first, &second, id_of(1000));
    version_vector_copy(&context.clock, &second.clock);
    object_delete(&second, &context);
    assert_int_equal(second.dead_count, 1);
    object_join(&second, &first);
    assert_string_equal(live(&second), "");
}

static void test_a_context_without_traces_removes_both_attempts_where_they_met(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};

    put_twice(&first, &second, id_of(1000));
    context_of(&context, &first);
    object_join(&first, &second);
    object_delete(&first, &context);
    assert_string_equal(live(&first), "");
}

static void test_a_context_kills_the_first_attempt_where_it_lies(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};

    put_twice(&first, &second, id_of(1000));
    context_of(&context, &second);
    put(&first, &context, actor_c, "new"); /* the coordinator holds only the first attempt */
    assert_string_equal(live(&first), "new");
    assert_int_equal(first.dead_count, 1);
}

static void test_a_context_carries_the_ids_that_are_dead_already(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};

    put_twice(&first, &second, id_of(1000));
    context_of(&context, &second);
    put(&second, &context, actor_b, "new");
    context_of(&context, &second);
    assert_int_equal(context.marked_count, 1);
    put(&first, &context, actor_a, "newer");
    assert_string_equal(live(&first), "newer");
}

static void test_a_put_of_a_superseded_request_is_refused_whole(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(context_fini) struct context context = {0};
    struct version version = {.request_id = id_of(1000), .dot = {.actor = actor_c, .counter = 1}};

    put_twice(&first, &second, version.request_id);
    context_of(&context, &second);
    assert_false(object_put(&first, &context, &version));  /* the context marks it */
    assert_false(object_put(&second, &context, &version)); /* and covers it here */
    assert_string_equal(live(&first), "again");
    assert_int_equal(first.clock.count, 1);
    object_delete(&second, &context);
    assert_false(object_put(&second, NULL, &version)); /* it is dead */
    assert_string_equal(live(&second), "");
    assert_int_equal(second.clock.count, 1);
}

/* Retried puts, each of which replaces the one before; ids rise. */
static void replace_often(struct object *object, unsigned first, unsigned count)
{
    CLEANUP(context_fini) struct context context = {0};

    for (unsigned i = first; i < first + count; i++) {
        struct version version = {.request_id = id_of(i), .flags = VERSION_RETRY};

        context_of(&context, object);
        put_version(object, &context, actor_c, version);
    }
}

static void test_only_the_greatest_dead_ids_are_kept(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    struct request_id least = id_of(1000), before = id_of(999);

    replace_often(&object, 1, 1000 + OBJECT_DEAD_IDS_MAX);
    assert_int_equal(object.dead_count, OBJECT_DEAD_IDS_MAX);
    assert_true(object_has_request(&object, &least, NULL));
    assert_false(object_has_request(&object, &before, NULL));
    context_of(&context, &object); /* the live one is marked, too */
    assert_int_equal(context.marked_count, OBJECT_DEAD_IDS_MAX);
    object_delete(&object, &context);
    assert_int_equal(object.version_count, 0);
}

static void test_a_clients_context_has_only_the_newest_dead_ids(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(context_fini) struct context context = {0};
    const struct request_id live_id = id_of(1999),
                            oldest = id_of(1999 - CONTEXT_TOKEN_DEAD_IDS_MAX);

    replace_often(&object, 1000, 1000);
    context_for_client(&context, &object);
    assert_int_equal(context.marked_count, CONTEXT_TOKEN_DEAD_IDS_MAX + 1);
    assert_memory_equal(&context.marked[0], &oldest, sizeof(oldest));
    assert_memory_equal(&context.marked[CONTEXT_TOKEN_DEAD_IDS_MAX], &live_id, sizeof(live_id));
    put(&object, &context, actor_a, "new");
    assert_string_equal(live(&object), "new");
    assert_int_equal(object.dead_count, OBJECT_DEAD_IDS_MAX);
}

/* The replica `first` is cut off, while the other one replaces the retry and many more values. */
static void test_an_id_that_a_context_leaves_out_still_works_when_replicas_meet(void **)
{
    for (unsigned later = CONTEXT_TOKEN_DEAD_IDS_MAX; later < OBJECT_DEAD_IDS_MAX; later++) {
        CLEANUP(object_fini) struct object first = {0};
        CLEANUP(object_fini) struct object second = {0};
        CLEANUP(context_fini) struct context context = {0};

        put_twice(&first, &second, id_of(1000));
        replace_often(&second, 1001, later);
        context_for_client(&context, &second);
        put(&first, &context, actor_a, "new");
        assert_string_equal(live(&first), later > CONTEXT_TOKEN_DEAD_IDS_MAX ? "again new" : "new");
        object_join(&first, &second);
        assert_string_equal(live(&first), "new");
    }
}

static void test_a_dead_id_drops_its_version_before_it_is_cut(void **)
{
    CLEANUP(object_fini) struct object first = {0};
    CLEANUP(object_fini) struct object second = {0};
    CLEANUP(object_fini) struct object full = {0};
    CLEANUP(context_fini) struct context context = {0};

    replace_often(&full, 1000, OBJECT_DEAD_IDS_MAX + 1);
    put_twice(&first, &second, id_of(1));
    context_of(&context, &second);
    object_delete(&second, &context);
    object_join(&full, &second); /* forgets the id at once, */
    object_join(&full, &first);  /* and does not know it when the first attempt surfaces */
    assert_int_equal(full.version_count, 2);
    assert_int_equal(object_compare(&full, &second), OBJECT_CONCURRENT);
    object_join(&full, &second);
    assert_int_equal(full.version_count, 1);
    assert_int_equal(full.dead_count, OBJECT_DEAD_IDS_MAX);
    assert_int_equal(object_compare(&full, &second), OBJECT_NEWER);
}

static void join_all(struct object *joined, const struct object *const *objects, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        object_join(joined, objects[i]);
}

/* True: the order of the joins made a difference, which the next join has to end. */
static bool check_laws(const struct object *a, const struct object *b, const struct object *c)
{
    CLEANUP(object_fini) struct object ab = {0};
    CLEANUP(object_fini) struct object ba = {0};
    CLEANUP(object_fini) struct object left = {0};
    CLEANUP(object_fini) struct object right = {0};
    bool differs;

    join_all(&ab, (const struct object *const[]){a, b}, 2);
    join_all(&ba, (const struct object *const[]){b, a}, 2);
    assert_true(objects_equal(&ab, &ba));
    assert_true(object_compare(&ab, a) != OBJECT_CONCURRENT);
    join_all(&ba, (const struct object *const[]){a, b, &ab}, 3);
    assert_true(objects_equal(&ab, &ba));
    join_all(&left, (const struct object *const[]){&ab, c}, 2);
    join_all(&right, (const struct object *const[]){b, c, a}, 3);
    assert_int_equal(left.dead_count, right.dead_count);
    assert_memory_equal(left.dead, right.dead, left.dead_count * sizeof(*left.dead));
    differs = !objects_equal(&left, &right);
    object_join(&left, &right);
    object_join(&right, &left);
    assert_true(objects_equal(&left, &right));
    return differs;
}

/* One of three replicas puts, repeats what any of them may have put, deletes or is told. */
static void step_replicas(struct prng *prng, struct object *replicas)
{
    static const struct actor actors[] = {
        {.run = 1, .e = 1}, {.run = 2, .e = 1}, {.run = 3, .e = 1}};
    CLEANUP(context_fini) struct context context = {0};
    unsigned at = (unsigned)prng_below(prng, 3);
    unsigned step = (unsigned)prng_below(prng, 100);
    struct version version = {.request_id = id_of((unsigned)prng_below(prng, 2000)),
                              .flags = step < 50 ? VERSION_RETRY : 0};

    if (step == 99) {
        object_join(&replicas[at], &replicas[(at + 1) % 3]);
    } else if (step > 80) {
        context_of(&context, &replicas[at]);
        object_delete(&replicas[at], &context);
    } else if (!object_has_request(&replicas[at], &version.request_id, NULL)) {
        put_version(&replicas[at], NULL, actors[at], version);
    }
}

static void test_joins_keep_their_laws_where_dead_ids_are_cut(void **)
{
    struct object replicas[3] = {0};
    struct prng prng = {.state = 1};
    unsigned order_mattered = 0;

    for (unsigned step = 0; step < 6000; step++) {
        step_replicas(&prng, replicas);
        if (step % 20 == 0)
            order_mattered += check_laws(&replicas[0], &replicas[1], &replicas[2]);
    }
    assert_int_equal(replicas[0].dead_count, OBJECT_DEAD_IDS_MAX);
    assert_true(order_mattered > 0); /* else the cut was never tested */
    for (unsigned i = 0; i < ARRAY_SIZE(replicas); i++)
        object_fini(&replicas[i]);
}

static void test_a_live_request_is_found(void **)
{
    CLEANUP(object_fini) struct object object = {0};
    const struct version *version = NULL;
    struct request_id id = id_of(1000);

    put(&object, NULL, actor_a, "one");
    assert_false(object_has_request(&object, &id, &version));
    put_version(&object, NULL, actor_b, (struct version){.request_id = id});
    assert_true(object_has_request(&object, &id, &version));
    assert_int_equal(version->dot.actor.run, actor_b.run);
    assert_true(object_has_request(&object, &id, NULL));
}

static void test_contexts_join_and_are_covered_by_what_they_were_made_of(void **)
{
    CLEANUP(object_fini) struct object a = {0};
    CLEANUP(object_fini) struct object b = {0};
    CLEANUP(context_fini) struct context context = {0};
    CLEANUP(context_fini) struct context other = {0};

    put_twice(&a, &b, id_of(1000));
    context_of(&context, &a);
    context_of(&other, &b);
    context_join(&context, &other);
    assert_int_equal(context.marked_count, 1);
    assert_false(context_covered(&context, &a));
    object_join(&a, &b);
    assert_true(context_covered(&context, &a));
    object_delete(&a, &context);
    assert_string_equal(live(&a), "");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_readers_see_both_attempts_as_one),
        cmocka_unit_test(test_a_first_attempt_that_surfaces_late_stays_superseded),
        cmocka_unit_test(test_a_retried_version_leaves_its_id_though_the_context_lacks_it),
        cmocka_unit_test(test_a_context_without_traces_removes_both_attempts_where_they_met),
        cmocka_unit_test(test_a_context_kills_the_first_attempt_where_it_lies),
        cmocka_unit_test(test_a_context_carries_the_ids_that_are_dead_already),
        cmocka_unit_test(test_a_put_of_a_superseded_request_is_refused_whole),
        cmocka_unit_test(test_only_the_greatest_dead_ids_are_kept),
        cmocka_unit_test(test_a_clients_context_has_only_the_newest_dead_ids),
        cmocka_unit_test(test_an_id_that_a_context_leaves_out_still_works_when_replicas_meet),
        cmocka_unit_test(test_a_dead_id_drops_its_version_before_it_is_cut),
        cmocka_unit_test(test_joins_keep_their_laws_where_dead_ids_are_cut),
        cmocka_unit_test(test_a_live_request_is_found),
        cmocka_unit_test(test_contexts_join_and_are_covered_by_what_they_were_made_of),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
