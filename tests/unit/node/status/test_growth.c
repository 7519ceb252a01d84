/* SPDX-License-Identifier: Apache-2.0 */
#include "node/status/growth.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { START_MS = 1000, MINUTE_MS = 60000 };

static uint64_t left_ms(const struct growth *growth, uint64_t now_ms, uint64_t keys, double room)
{
    return growth_left_ms(growth_rate(growth, now_ms, keys), room);
}

static void test_the_time_left_follows_the_rate_of_new_keys(void **)
{
    struct growth growth = {0};

    assert_int_equal(left_ms(&growth, MINUTE_MS, 500, 100), 0);
    growth_note(&growth, START_MS, 500);
    assert_int_equal(left_ms(&growth, START_MS + 100, 510, 100), 0);
    assert_int_equal(left_ms(&growth, START_MS + MINUTE_MS, 500, 100), 0);
    assert_in_range(left_ms(&growth, START_MS + MINUTE_MS, 510, 100), 10 * MINUTE_MS,
                    10 * MINUTE_MS + 1);
    assert_int_equal(left_ms(&growth, START_MS + MINUTE_MS, 510, 0), 1);
}

static void test_the_rate_of_more_than_an_hour_ago_does_not_count(void **)
{
    struct growth growth = {0};
    uint64_t now_ms = START_MS, keys = 0;

    for (unsigned minute = 0; minute < 200; minute++, now_ms += MINUTE_MS) {
        growth_note(&growth, now_ms, keys);
        keys += minute < 130 ? 1 : 100;
    }
    assert_in_range(left_ms(&growth, now_ms, keys, 1000), 10 * MINUTE_MS, 10 * MINUTE_MS + 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_time_left_follows_the_rate_of_new_keys),
        cmocka_unit_test(test_the_rate_of_more_than_an_hour_ago_does_not_count),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
