/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/prng.h"
#include "proto/model/version_vector.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { ROUNDS = 2000 };

static const struct actor actor_a = {.run = 1, .e = 1};
static const struct actor actor_b = {.run = 1, .e = 2};
static const struct actor actor_c = {.run = 2, .e = 1};

static struct dot dot(struct actor actor, uint64_t counter)
{
    return (struct dot){.actor = actor, .counter = counter};
}

static struct version_vector clock_random(struct prng *prng)
{
    struct version_vector clock = {0};
    uint64_t entries = prng_below(prng, 6);

    for (uint64_t i = 0; i < entries; i++) {
        struct actor actor = {.run = prng_below(prng, 3), .e = 1 + (uint32_t)prng_below(prng, 3)};

        version_vector_add(&clock, dot(actor, 1 + prng_below(prng, 4)));
    }
    return clock;
}

static void test_actors_are_ordered_by_run_then_number(void **)
{
    assert_true(actor_compare(actor_a, actor_b) < 0);
    assert_true(actor_compare(actor_b, actor_c) < 0);
    assert_true(actor_compare(actor_c, actor_a) > 0);
    assert_int_equal(actor_compare(actor_b, actor_b), 0);
    assert_true(dot_compare(dot(actor_a, 9), dot(actor_b, 1)) < 0);
    assert_true(dot_compare(dot(actor_a, 2), dot(actor_a, 1)) > 0);
    assert_int_equal(dot_compare(dot(actor_a, 2), dot(actor_a, 2)), 0);
}

static void test_an_entry_covers_all_dots_up_to_its_counter(void **)
{
    CLEANUP(version_vector_fini) struct version_vector clock = {0};

    version_vector_add(&clock, dot(actor_b, 3));
    assert_true(version_vector_covers(&clock, dot(actor_b, 1)));
    assert_true(version_vector_covers(&clock, dot(actor_b, 3)));
    assert_false(version_vector_covers(&clock, dot(actor_b, 4)));
    assert_false(version_vector_covers(&clock, dot(actor_a, 1)));
    assert_int_equal(version_vector_counter(&clock, actor_b), 3);
    assert_int_equal(version_vector_counter(&clock, actor_c), 0);
}

static void test_adding_an_older_dot_changes_nothing(void **)
{
    CLEANUP(version_vector_fini) struct version_vector clock = {0};

    version_vector_add(&clock, dot(actor_c, 5));
    version_vector_add(&clock, dot(actor_c, 2));
    version_vector_add(&clock, dot(actor_a, 1));
    assert_int_equal(clock.count, 2);
    assert_int_equal(version_vector_counter(&clock, actor_c), 5);
    assert_int_equal(actor_compare(clock.at[0].actor, actor_a), 0);
}

static void test_a_join_is_the_least_clock_above_both(void **)
{
    struct prng prng = {.state = 1};

    for (unsigned round = 0; round < ROUNDS; round++) {
        CLEANUP(version_vector_fini) struct version_vector a = clock_random(&prng);
        CLEANUP(version_vector_fini) struct version_vector b = clock_random(&prng);
        CLEANUP(version_vector_fini) struct version_vector joined = {0};
        bool a_is_the_join = true;

        version_vector_copy(&joined, &a);
        version_vector_join(&joined, &b);
        assert_true(version_vector_descends(&joined, &a));
        assert_true(version_vector_descends(&joined, &b));
        for (unsigned i = 0; i < joined.count; i++) {
            uint64_t mine = version_vector_counter(&a, joined.at[i].actor);
            uint64_t theirs = version_vector_counter(&b, joined.at[i].actor);

            assert_int_equal(joined.at[i].counter, MAX(mine, theirs));
            a_is_the_join &= mine >= theirs;
            if (i > 0)
                assert_true(actor_compare(joined.at[i - 1].actor, joined.at[i].actor) < 0);
        }
        assert_int_equal(version_vector_descends(&a, &b), a_is_the_join);
    }
}

static void test_a_clock_survives_encoding(void **)
{
    struct prng prng = {.state = 2};

    for (unsigned round = 0; round < ROUNDS; round++) {
        CLEANUP(version_vector_fini) struct version_vector clock = clock_random(&prng);
        CLEANUP(version_vector_fini) struct version_vector decoded = {0};
        CLEANUP(buffer_fini) struct buffer buffer = {0};
        struct reader reader;

        version_vector_encode(&clock, &buffer);
        assert_int_equal(buffer.size, 2 + clock.count * DOT_SIZE);
        buffer_append_u8(&buffer, 7);
        reader = (struct reader){.rest = buffer_bytes(&buffer)};
        assert_true(version_vector_decode(&decoded, &reader));
        assert_true(version_vector_descends(&clock, &decoded));
        assert_true(version_vector_descends(&decoded, &clock));
        assert_int_equal(reader.rest.size, 1);
    }
}

static bool decodes(struct dot first, struct dot second, size_t cut)
{
    CLEANUP(version_vector_fini) struct version_vector clock = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct dot entries[] = {first, second};
    struct reader reader;
    bool decoded;

    version_vector_add(&clock, dot(actor_a, 1)); /* is replaced */
    buffer_append_u16(&buffer, 2);
    for (unsigned i = 0; i < ARRAY_SIZE(entries); i++) {
        buffer_append_u64(&buffer, entries[i].actor.run);
        buffer_append_u32(&buffer, entries[i].actor.e);
        buffer_append_u64(&buffer, entries[i].counter);
    }
    reader = (struct reader){.rest = bytes_of(buffer.data, buffer.size - cut)};
    decoded = version_vector_decode(&clock, &reader);
    assert_int_equal(clock.count, decoded ? 2 : 0);
    return decoded;
}

static void test_what_is_not_canonical_is_refused(void **)
{
    const struct actor nobody = {.run = 1, .e = 0};

    assert_true(decodes(dot(actor_a, 1), dot(actor_b, VERSION_VECTOR_COUNTER_MAX), 0));
    assert_false(decodes(dot(actor_b, 1), dot(actor_a, 1), 0));
    assert_false(decodes(dot(actor_a, 1), dot(actor_a, 2), 0));
    assert_false(decodes(dot(actor_a, 0), dot(actor_b, 1), 0));
    assert_false(decodes(dot(actor_a, 1), dot(actor_b, VERSION_VECTOR_COUNTER_MAX + 1), 0));
    assert_false(decodes(dot(nobody, 1), dot(actor_b, 1), 0));
    for (size_t cut = 1; cut <= 2 + 2 * DOT_SIZE; cut++)
        assert_false(decodes(dot(actor_a, 1), dot(actor_b, 1), cut));
}

static void test_a_count_beyond_the_limit_is_refused_before_room_is_made(void **)
{
    CLEANUP(version_vector_fini) struct version_vector clock = {0};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct reader reader;

    buffer_append_u16(&buffer, VERSION_VECTOR_ENTRIES_MAX + 1);
    for (uint64_t i = 1; i <= VERSION_VECTOR_ENTRIES_MAX + 1; i++) {
        buffer_append_u64(&buffer, i);
        buffer_append_u32(&buffer, 1);
        buffer_append_u64(&buffer, 1);
    }
    reader = (struct reader){.rest = buffer_bytes(&buffer)};
    assert_false(version_vector_decode(&clock, &reader));
    assert_null(clock.at);
    buffer.data[0]--; /* 4,096: the last entry is left over */
    reader = (struct reader){.rest = buffer_bytes(&buffer)};
    assert_true(version_vector_decode(&clock, &reader));
    assert_int_equal(reader.rest.size, DOT_SIZE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_actors_are_ordered_by_run_then_number),
        cmocka_unit_test(test_an_entry_covers_all_dots_up_to_its_counter),
        cmocka_unit_test(test_adding_an_older_dot_changes_nothing),
        cmocka_unit_test(test_a_join_is_the_least_clock_above_both),
        cmocka_unit_test(test_a_clock_survives_encoding),
        cmocka_unit_test(test_what_is_not_canonical_is_refused),
        cmocka_unit_test(test_a_count_beyond_the_limit_is_refused_before_room_is_made),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
