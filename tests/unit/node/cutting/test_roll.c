/* SPDX-License-Identifier: Apache-2.0
 *
 * When the replies of the loops make up a quorum. */
#include "node/cutting/roll.h"
#include "proto/base/bits.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { CHANGED = 7, ID = 99, GOAL = 5 };

static struct layout_member members[] = {{.id = 1}, {.id = 2}, {.id = 3}, {.id = 4}};
static uint16_t first_three[] = {0, 1, 2, 0, 1, 2};
static const unsigned one_each[] = {1, 1, 1, 1};

/* It has two partitions, with three owners each. */
static struct layout layout_of(unsigned regions)
{
    struct layout layout = {.parameters.partitions = 2,
                            .region_count = regions,
                            .member_count = ARRAY_SIZE(members),
                            .members = members,
                            .owner_count = 3,
                            .owners = first_three};

    for (unsigned i = 0; i < regions; i++)
        layout.regions[i] = (struct layout_region){.owner_first = i, .owner_count = 3 / regions};
    return layout;
}

/* `replies` has a letter for each loop: finished, more, void, other owners, or '-' for none. With
 * an empty cursor, all loops have the cut. */
static enum cut_state poll_once(struct roll roll, const unsigned *loops, const char *replies,
                                struct buffer *cursor)
{
    enum cut_state state;

    roll_init(&roll, loops);
    roll_take_cursor(&roll, buffer_bytes(cursor));
    assert_int_equal(strlen(replies), roll.count);
    for (unsigned i = 0; replies[i]; i++) {
        const struct cut_reply reply = {.id = replies[i] == 'v' ? 0 : ID,
                                        .changed = roll.changed + (replies[i] == 'o'),
                                        .mark = GOAL - (replies[i] == 'm'),
                                        .goal = GOAL};

        if (cursor->size == 0)
            roll.loops[i].standing = STANDING_SILENT;
        if (replies[i] != '-')
            assert_int_equal(roll_take_reply(&roll, i, &reply), !strchr("vo", replies[i]));
    }
    state = roll_state(&roll);
    buffer_clear(cursor);
    roll_append_cursor(&roll, cursor);
    roll_fini(&roll);
    return state;
}

static enum cut_state state_after(unsigned regions, const unsigned *loops, const char *replies)
{
    const struct layout layout = layout_of(regions);
    CLEANUP(buffer_fini) struct buffer cursor = {0};

    return poll_once((struct roll){.layout = &layout, .changed = CHANGED}, loops, replies, &cursor);
}

static void test_it_takes_a_majority_of_the_owners(void **)
{
    assert_int_equal(state_after(1, one_each, "ffm-"), CUT_COMPLETE);
    assert_int_equal(state_after(1, one_each, "fm-f"), CUT_KEPT);
    assert_int_equal(state_after(1, one_each, "f-vf"), CUT_UNREACHED);
    assert_int_equal(state_after(1, one_each, "fovf"), CUT_LOST);
    assert_int_equal(state_after(1, one_each, "fvvf"), CUT_LOST);
}

static void test_each_partition_counts_its_own_loop(void **)
{
    static const unsigned loops[] = {2, 2, 1, 1};

    assert_int_equal(state_after(1, loops, "fmmff-"), CUT_COMPLETE);
    assert_int_equal(state_after(1, loops, "fmfmf-"), CUT_KEPT);
}

static void test_it_takes_most_regions(void **)
{
    assert_int_equal(state_after(3, one_each, "f-f-"), CUT_COMPLETE);
    assert_int_equal(state_after(3, one_each, "f---"), CUT_UNREACHED);
}

static void test_a_cursor_ends_with_its_owners(void **)
{
    const struct layout layout = layout_of(1);
    struct roll roll = {.layout = &layout, .changed = CHANGED};
    CLEANUP(buffer_fini) struct buffer cursor = {0};

    assert_int_equal(poll_once(roll, one_each, "ffff", &cursor), CUT_COMPLETE);
    assert_int_equal(poll_once(roll, one_each, "----", &cursor), CUT_UNREACHED);
    roll.changed++;
    assert_int_equal(poll_once(roll, one_each, "----", &cursor), CUT_LOST);
}

/* Returns the size of the largest set of owners that is no quorum. */
static unsigned largest_without_quorum(const struct layout *layout)
{
    unsigned largest = 0;

    for (unsigned set = 0; set < 1U << layout->owner_count; set++) {
        unsigned regions = 0, carried = 0;

        for (const struct layout_region *region = layout->regions;
             region < layout->regions + layout->region_count; region++) {
            const unsigned own = set >> region->owner_first & ((1U << region->owner_count) - 1);

            regions += region->owner_count > 0;
            carried += 2 * BITS_COUNT(own) > region->owner_count;
        }
        if (2 * carried <= regions)
            largest = MAX(largest, BITS_COUNT(set));
    }
    return largest;
}

static void test_enough_owners_always_include_a_quorum_and_fewer_may_not(void **)
{
    for (unsigned sizes = 1; sizes < 1U << 8; sizes++) {
        struct layout layout = {.region_count = 4};

        for (unsigned i = 0; i < layout.region_count; i++) {
            layout.regions[i] = (struct layout_region){.owner_first = layout.owner_count,
                                                       .owner_count = sizes >> 2 * i & 3};
            layout.owner_count += layout.regions[i].owner_count;
        }
        assert_int_equal(roll_enough(&(struct roll){.layout = &layout}),
                         largest_without_quorum(&layout) + 1);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_takes_a_majority_of_the_owners),
        cmocka_unit_test(test_each_partition_counts_its_own_loop),
        cmocka_unit_test(test_it_takes_most_regions),
        cmocka_unit_test(test_a_cursor_ends_with_its_owners),
        cmocka_unit_test(test_enough_owners_always_include_a_quorum_and_fewer_may_not),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
