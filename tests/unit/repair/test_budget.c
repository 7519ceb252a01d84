/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/budget.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Works for ten seconds as fast as the budget allows, with records of `size`. Returns their rate.
 */
static uint64_t rate_under(uint64_t load, uint64_t size)
{
    struct budget budget = {0};
    uint64_t records = 0;

    for (uint64_t ms = 50; ms <= 1000; ms += 50)
        budget_tick(&budget, ms, load * ms / 1000);
    assert_int_equal(budget_records(&budget), BUDGET_RECORDS_MIN);
    for (uint64_t ms = 1000; ms < 11000 && records < 10000000; records++)
        ms += budget_spend(&budget, ms, 1, size);
    return records / 10;
}

static void test_an_idle_loop_works_in_large_batches_without_pauses(void **state)
{
    struct budget budget = {0};

    (void)state;
    assert_int_equal(budget_records(&budget), 1024);
    assert_int_equal(budget_bytes(&budget), 1 << 20);
    assert_int_equal(budget_spend(&budget, 0, 1024, 1 << 20), 0);
}

static void test_the_rate_follows_the_load_and_has_a_minimum(void **state)
{
    (void)state;
    assert_in_range(rate_under(200, 100), 5000, 5100);
    assert_in_range(rate_under(100000, 100), 4900, 5000);
    assert_int_equal(rate_under(2000, 100), BUDGET_RATE_MIN);
    assert_int_equal(rate_under(10000, 100), BUDGET_RATE_MIN);
    assert_int_equal(rate_under(10000, 10 << 10), BUDGET_RATE_MIN / 10);
    assert_int_equal(rate_under(10000, 32 << 20), 1);
}

static void test_load_is_noticed_within_a_tick_and_forgotten_within_a_second(void **state)
{
    struct budget budget = {0};

    (void)state;
    budget_tick(&budget, 50, 5000);
    assert_int_equal(budget_records(&budget), BUDGET_RECORDS_MIN);
    for (uint64_t ms = 100; ms <= 1000; ms += 50)
        budget_tick(&budget, ms, 5000);
    assert_int_equal(budget_records(&budget), BUDGET_RECORDS_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_idle_loop_works_in_large_batches_without_pauses),
        cmocka_unit_test(test_the_rate_follows_the_load_and_has_a_minimum),
        cmocka_unit_test(test_load_is_noticed_within_a_tick_and_forgotten_within_a_second),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
