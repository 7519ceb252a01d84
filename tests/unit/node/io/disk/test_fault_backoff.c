/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/disk/fault_backoff.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

struct loop {
    struct fault_backoff backoff;
    uint64_t now_ms;
};

/* Reads through the mapping for `calm_ms`, meets a fault, and returns the pause that follows. */
static uint64_t pause_ms_after(struct loop *loop, uint64_t calm_ms)
{
    const uint64_t fault_ms = loop->now_ms + calm_ms;

    assert_false(fault_backoff_is_paused(&loop->backoff, 1000 * fault_ms));
    fault_backoff_note(&loop->backoff, 1000 * fault_ms);
    loop->now_ms = fault_ms;
    while (fault_backoff_is_paused(&loop->backoff, 1000 * loop->now_ms))
        loop->now_ms++;
    return loop->now_ms - fault_ms;
}

static void test_rare_faults_cost_a_short_pause_each(void **)
{
    struct loop loop = {0};

    assert_int_equal(pause_ms_after(&loop, 1), 250);
    for (unsigned i = 0; i < 10; i++)
        assert_int_equal(pause_ms_after(&loop, 5000), 250);
}

static void test_constant_eviction_stalls_the_loop_once_a_minute(void **)
{
    static const uint64_t pauses_ms[] = {250, 1000, 4000, 16000, 64000, 64000, 64000};
    struct loop loop = {.now_ms = 1000000};

    for (unsigned i = 0; i < ARRAY_SIZE(pauses_ms); i++)
        assert_int_equal(pause_ms_after(&loop, i % 2 ? 4999 : 0), pauses_ms[i]);
}

static void test_the_pause_shrinks_with_the_time_that_had_no_fault(void **)
{
    struct loop loop = {0};

    for (unsigned i = 0; i < 10; i++)
        (void)pause_ms_after(&loop, 1);
    assert_int_equal(pause_ms_after(&loop, 5000), 16000);
    assert_int_equal(pause_ms_after(&loop, 10000), 1000);
    assert_int_equal(pause_ms_after(&loop, 1), 4000);
    assert_int_equal(pause_ms_after(&loop, UINT64_C(5000) << 32), 250);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rare_faults_cost_a_short_pause_each),
        cmocka_unit_test(test_constant_eviction_stalls_the_loop_once_a_minute),
        cmocka_unit_test(test_the_pause_shrinks_with_the_time_that_had_no_fault),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
