/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/overload.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { LEAST = 10, MS = 1000, BUSY = OVERLOAD_BUSY_US };

/* So many a millisecond are begun and answered, for a second. */
static void serve(struct overload *overload, unsigned per_ms, uint64_t begin_us)
{
    for (unsigned i = 0; i < 1000; i++) {
        for (unsigned j = 0; j < per_ms; j++)
            overload_began(overload);
        for (unsigned j = 0; j < per_ms; j++)
            overload_answered(overload, true, begin_us + i * (uint64_t)MS);
    }
}

static void begin(struct overload *overload, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        overload_began(overload);
}

static void test_a_burst_or_a_wait_refuses_nobody(void **state)
{
    struct overload overload = {.least = LEAST};

    (void)state;
    begin(&overload, 100 * LEAST);
    assert_false(overload_refuses(&overload, 0, 1));
    assert_false(overload_refuses(&overload, BUSY - 1, 1));
    assert_true(overload_refuses(&overload, BUSY, 1));
}

static void test_what_is_answered_in_the_delay_may_be_under_way(void **state)
{
    struct overload overload = {.least = LEAST};

    (void)state;
    serve(&overload, 4, 1000 * MS); /* 4,000 a second, begun with none: the mean lags a little */
    begin(&overload, 4 * OVERLOAD_DELAY_MS * 19 / 20);
    assert_false(overload_refuses(&overload, BUSY, 1));
    begin(&overload, 4 * OVERLOAD_DELAY_MS / 10);
    assert_true(overload_refuses(&overload, BUSY, 1));
    assert_false(overload_refuses(&overload, BUSY, 2));
}

static void test_a_slow_node_takes_the_least_and_failures_are_no_service(void **state)
{
    struct overload overload = {.least = LEAST};

    (void)state;
    serve(&overload, 4, 1000 * MS);
    for (unsigned i = 0; i < 3000; i++) {
        overload_began(&overload);
        overload_answered(&overload, false, 2000 * MS + i * (uint64_t)MS);
    }
    begin(&overload, LEAST - 1);
    assert_false(overload_refuses(&overload, BUSY, 1));
    begin(&overload, 1);
    assert_true(overload_refuses(&overload, BUSY, 1));
}

static void test_a_refusal_is_remembered_for_a_window(void **state)
{
    (void)state;
    assert_false(overload_refused_lately(0, 1));
    assert_true(overload_refused_lately(1000 * MS, 1000 * MS + OVERLOAD_WINDOW_US - 1));
    assert_false(overload_refused_lately(1000 * MS, 1000 * MS + OVERLOAD_WINDOW_US));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_burst_or_a_wait_refuses_nobody),
        cmocka_unit_test(test_what_is_answered_in_the_delay_may_be_under_way),
        cmocka_unit_test(test_a_slow_node_takes_the_least_and_failures_are_no_service),
        cmocka_unit_test(test_a_refusal_is_remembered_for_a_window),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
