/* SPDX-License-Identifier: Apache-2.0
 *
 * When the answers of the loops prove that no transaction has touched anything. */
#include "node/touched/roll.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { CHANGED = 7, RUN = 99 };

static struct layout_member members[] = {{.id = 1}, {.id = 2}, {.id = 3}, {.id = 4}};
static uint16_t first_three[] = {0, 1, 2, 0, 1, 2}, last_three[] = {1, 2, 3, 1, 2, 3};
static const unsigned one_each[] = {1, 1, 1, 1};

/* It has two partitions, with three owners each. */
static struct layout layout_of(uint16_t *owners, unsigned regions)
{
    struct layout layout = {.parameters.partitions = 2,
                            .region_count = regions,
                            .member_count = ARRAY_SIZE(members),
                            .members = members,
                            .owner_count = 3,
                            .owners = owners};

    for (unsigned i = 0; i < regions; i++)
        layout.regions[i] = (struct layout_region){.owner_first = i, .owner_count = 3 / regions};
    return layout;
}

/* `answers` has a letter for each loop: quiet, busy, more, void, other owners, or '-' for none. */
static enum touched_state poll_once(struct roll roll, const unsigned *loops, const char *answers,
                                    struct buffer *cursor)
{
    enum touched_state state;

    roll_init(&roll, loops);
    roll_take_cursor(&roll, buffer_bytes(cursor));
    for (unsigned i = 0; answers[i]; i++) {
        const struct touch_answer answer = {.run = answers[i] == 'v' ? 0 : RUN,
                                            .changed = roll.changed + (answers[i] == 'o'),
                                            .more = answers[i] == 'm',
                                            .guests = bytes_of("x", answers[i] == 'b')};

        if (answers[i] != '-')
            assert_int_equal(roll_take_answer(&roll, i, &answer), !strchr("vo", answers[i]));
    }
    state = roll_state(&roll);
    buffer_clear(cursor);
    roll_append_cursor(&roll, cursor);
    roll_fini(&roll);
    return state;
}

static enum touched_state second_poll(const struct layout *from, const struct layout *to,
                                      const unsigned *loops, const char *answers)
{
    const struct roll roll = {.from = from, .to = to, .changed = CHANGED};
    CLEANUP(buffer_fini) struct buffer cursor = {0};

    assert_int_equal(poll_once(roll, loops, &"qqqqqqqq"[8 - strlen(answers)], &cursor),
                     TOUCHED_QUIET);
    return poll_once(roll, loops, answers, &cursor);
}

static void test_it_takes_a_majority_of_the_owners(void **state)
{
    const struct layout layout = layout_of(first_three, 1);

    (void)state;
    assert_int_equal(second_poll(&layout, &layout, one_each, "qqb-"), TOUCHED_QUIET);
    assert_int_equal(second_poll(&layout, &layout, one_each, "qb-q"), TOUCHED_BUSY);
    assert_int_equal(second_poll(&layout, &layout, one_each, "qm-q"), TOUCHED_BUSY);
    assert_int_equal(second_poll(&layout, &layout, one_each, "q-vq"), TOUCHED_UNREACHED);
    assert_int_equal(second_poll(&layout, &layout, one_each, "qovq"), TOUCHED_UNREACHED);
    assert_int_equal(second_poll(&layout, &layout, one_each, "qvvq"), TOUCHED_LOST);
}

static void test_each_partition_counts_its_own_loop(void **state)
{
    static const unsigned loops[] = {2, 2, 1, 1};
    const struct layout layout = layout_of(first_three, 1);

    (void)state;
    assert_int_equal(second_poll(&layout, &layout, loops, "qbbqq-"), TOUCHED_QUIET);
    assert_int_equal(second_poll(&layout, &layout, loops, "qbqbq-"), TOUCHED_BUSY);
}

static void test_it_takes_most_regions_and_both_sides_of_a_move(void **state)
{
    const struct layout regions = layout_of(first_three, 3);
    const struct layout from = layout_of(first_three, 1), to = layout_of(last_three, 1);

    (void)state;
    assert_int_equal(second_poll(&regions, &regions, one_each, "q-q-"), TOUCHED_QUIET);
    assert_int_equal(second_poll(&regions, &regions, one_each, "q---"), TOUCHED_UNREACHED);
    assert_int_equal(second_poll(&from, &to, one_each, "qqbb"), TOUCHED_BUSY);
    assert_int_equal(second_poll(&from, &to, one_each, "bbqq"), TOUCHED_BUSY);
    assert_int_equal(second_poll(&from, &to, one_each, "bqqb"), TOUCHED_QUIET);
}

static void test_a_cursor_ends_with_its_owners(void **state)
{
    const struct layout layout = layout_of(first_three, 1);
    struct roll roll = {.from = &layout, .to = &layout, .changed = CHANGED};
    CLEANUP(buffer_fini) struct buffer cursor = {0};

    (void)state;
    assert_int_equal(poll_once(roll, one_each, "qqqq", &cursor), TOUCHED_QUIET);
    assert_int_equal(poll_once(roll, one_each, "----", &cursor), TOUCHED_UNREACHED);
    roll.changed++;
    assert_int_equal(poll_once(roll, one_each, "----", &cursor), TOUCHED_LOST);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_it_takes_a_majority_of_the_owners),
        cmocka_unit_test(test_each_partition_counts_its_own_loop),
        cmocka_unit_test(test_it_takes_most_regions_and_both_sides_of_a_move),
        cmocka_unit_test(test_a_cursor_ends_with_its_owners),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
