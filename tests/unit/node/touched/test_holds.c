/* SPDX-License-Identifier: Apache-2.0
 *
 * How long and how often a backup may hold commits back, and in which buckets. */
#include "node/requests/transactions/holds.h"
#include "proto/wire/touched.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { LENGTH_MS = 450, NOW_MS = 1000 };
#define ALL  bytes_of(NULL, 0)
#define BANK bytes_of_string("bank")

static void test_a_hold_ends_by_itself_and_cannot_be_extended(void **state)
{
    struct hold holds[HOLDERS] = {0};

    (void)state;
    assert_true(hold_begin(holds, NOW_MS, LENGTH_MS, ALL));
    assert_false(hold_begin(holds, NOW_MS + LENGTH_MS - 1, LENGTH_MS, ALL));
    assert_true(holds_cover(holds, NOW_MS + LENGTH_MS - 1, BANK));
    assert_false(holds_cover(holds, NOW_MS + LENGTH_MS, BANK));
    assert_int_equal(hold_rest_ms(holds, NOW_MS + LENGTH_MS), 9 * LENGTH_MS);
    assert_true(hold_begin(holds, NOW_MS + 10 * LENGTH_MS, LENGTH_MS, ALL));
    hold_end(holds, NOW_MS + 10 * LENGTH_MS + 5);
    assert_false(holds_cover(holds, NOW_MS + 10 * LENGTH_MS + 5, BANK));
    assert_int_equal(hold_rest_ms(holds, NOW_MS + 10 * LENGTH_MS + 5), 45);
    holds_fini(holds);
}

/* The second loop has held once before, so at first it refuses what the other grants. */
static void
test_two_loops_together_hold_for_a_tenth_of_the_time_however_they_are_asked(void **state)
{
    enum { END_MS = 200000 };

    (void)state;
    for (uint64_t every_ms = 50; every_ms < 6000; every_ms += 150) {
        struct hold one[HOLDERS] = {0}, other[HOLDERS] = {0};
        uint64_t held_ms = 0;

        assert_true(hold_begin(other, 0, LENGTH_MS, ALL));
        for (uint64_t now_ms = NOW_MS; now_ms < END_MS; now_ms += 10) {
            if ((now_ms - NOW_MS) % every_ms == 0) {
                (void)hold_begin(one, now_ms, LENGTH_MS, ALL);
                (void)hold_begin(other, now_ms, LENGTH_MS, ALL);
            }
            if (holds_cover(one, now_ms, BANK) || holds_cover(other, now_ms, BANK))
                held_ms += 10;
        }
        assert_in_range(held_ms, LENGTH_MS, END_MS / 10 + LENGTH_MS);
        holds_fini(one);
        holds_fini(other);
    }
}

static void test_the_whole_name_in_a_token_is_no_prefix(void **state)
{
    const struct auth_token token = {.prefix_count = 2, .prefixes = {"bank", "carts."}, .exact = 1};
    CLEANUP(buffer_fini) struct buffer choice = {0};
    struct hold holds[HOLDERS] = {0};

    (void)state;
    choice_append_token(&choice, &token);
    assert_true(hold_begin(&holds[HOLDER_OF_SOME], NOW_MS, LENGTH_MS, buffer_bytes(&choice)));
    assert_true(holds_cover(holds, NOW_MS, BANK));
    assert_true(holds_cover(holds, NOW_MS, bytes_of_string("carts.new")));
    assert_false(holds_cover(holds, NOW_MS, bytes_of_string("bank2")));
    assert_false(holds_cover(holds, NOW_MS, bytes_of_string("carts")));
    holds_fini(holds);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_hold_ends_by_itself_and_cannot_be_extended),
        cmocka_unit_test(
            test_two_loops_together_hold_for_a_tenth_of_the_time_however_they_are_asked),
        cmocka_unit_test(test_the_whole_name_in_a_token_is_no_prefix),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
