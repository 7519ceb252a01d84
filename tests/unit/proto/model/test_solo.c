/* SPDX-License-Identifier: Apache-2.0
 *
 * What a returning node hands back of a plain key, and what the owners make of it. The simulator
 * and tests/cluster/faults/test_give_up.py do the same for data types. */
#include "proto/model/solo.h"
#include "tests/unit/proto/object_steps.h"

static const struct actor solo = {.run = 9, .e = 1};
static const uint8_t solo_runs[8] = {9};

#define RUNS bytes_of(solo_runs, sizeof(solo_runs))

struct sides {
    struct object cluster, alone;
    struct context first; /* covers only the first of the older values */
};

static void sides_fini(struct sides *sides)
{
    object_fini(&sides->cluster);
    object_fini(&sides->alone);
    context_fini(&sides->first);
}

/* Before the network partition, both sides have two siblings of one actor. */
static void sides_init(struct sides *sides)
{
    put(&sides->cluster, NULL, actor_a, "one");
    context_of(&sides->first, &sides->cluster);
    put(&sides->cluster, NULL, actor_a, "two");
    object_join(&sides->alone, &sides->cluster);
}

/* `value` NULL: a delete. */
static void write_alone(struct sides *sides, const struct context *context, const char *value)
{
    CLEANUP(object_fini) struct object before = {0};

    object_join(&before, &sides->alone);
    if (value)
        put(&sides->alone, context, solo, value);
    else
        object_delete(&sides->alone, context);
    solo_note_removals(&sides->alone, &before, RUNS);
}

static const char *after_return(struct sides *sides)
{
    CLEANUP(buffer_fini) struct buffer values = {0};

    if (solo_reduce(&sides->alone, RUNS, 5, &values))
        object_join(&sides->cluster, &sides->alone);
    return live(&sides->cluster);
}

#define SIDES                                                                                      \
    CLEANUP(sides_fini) struct sides sides = {0};                                                  \
    (void)state;                                                                                   \
    sides_init(&sides)

static void test_older_values_that_were_purged_do_not_return(void **state)
{
    SIDES;
    write_alone(&sides, NULL, "solo");
    object_clear(&sides.cluster);
    assert_string_equal(after_return(&sides), "solo");
}

static void test_older_values_that_are_left_out_stay_at_the_owners(void **state)
{
    SIDES;
    write_alone(&sides, NULL, "solo");
    assert_string_equal(after_return(&sides), "one two solo");
}

static void test_a_solo_write_replaces_what_its_client_had_read(void **state)
{
    CLEANUP(context_fini) struct context all = {0};

    SIDES;
    context_of(&all, &sides.alone);
    write_alone(&sides, &all, "solo");
    put(&sides.cluster, NULL, actor_a, "three");
    assert_string_equal(after_return(&sides), "three solo");
}

static void test_a_solo_delete_of_one_sibling_keeps_the_other(void **state)
{
    SIDES;
    write_alone(&sides, &sides.first, NULL);
    assert_string_equal(after_return(&sides), "two");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_older_values_that_were_purged_do_not_return),
        cmocka_unit_test(test_older_values_that_are_left_out_stay_at_the_owners),
        cmocka_unit_test(test_a_solo_write_replaces_what_its_client_had_read),
        cmocka_unit_test(test_a_solo_delete_of_one_sibling_keeps_the_other),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
