/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/budget.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { TICK_MS = 50, RECORDS_A_SECOND = 1000000 / BUDGET_RECORD_US };

/* A loop that always has background work. */
struct loop {
    struct budget budget;
    struct budget_sample sample;
    uint64_t next_ms;
    unsigned requests; /* in a millisecond */
    unsigned busy;     /* requests take so many thousandths of the time that is left to them */
    unsigned waits_us; /* each of them */
    uint64_t size;     /* of a record */
    unsigned slower;   /* the machine takes so many times as long again as the budget thinks */
    unsigned every_ms; /* a slow link lets it copy only so often */
};

static unsigned work_one_ms(struct loop *loop)
{
    struct budget_sample *sample = &loop->sample;
    uint64_t spent_us = 0;
    unsigned records = 0;

    sample->now_ms++;
    while (sample->now_ms >= loop->next_ms && spent_us < 1000) {
        const unsigned pause_ms = budget_spend(&loop->budget, sample->now_ms, 10, 10 * loop->size);

        budget_note_copy(&loop->budget);
        loop->next_ms = sample->now_ms + MAX(pause_ms, loop->every_ms);
        records += 10;
        spent_us += (uint64_t)(1 + loop->slower) * 10 * BUDGET_RECORD_US;
    }
    spent_us = MIN(spent_us, UINT64_C(1000));
    sample->worked_us += spent_us + (1000 - spent_us) * loop->busy / 1000;
    sample->operations += loop->requests;
    sample->answered += loop->requests;
    sample->waited_us += (uint64_t)loop->requests * loop->waits_us;
    if (sample->now_ms % TICK_MS == 0)
        budget_tick(&loop->budget, sample);
    return records;
}

static uint64_t work(struct loop *loop, unsigned ms)
{
    uint64_t records = 0;

    for (unsigned i = 0; i < ms; i++)
        records += work_one_ms(loop);
    return records;
}

/* Of the loop's time, once it has settled. */
static uint64_t percent_of(struct loop *loop)
{
    (void)work(loop, 2000);
    return (work(loop, 1000) * 100 + RECORDS_A_SECOND / 2) / RECORDS_A_SECOND;
}

static uint64_t percent_beside(unsigned requests, unsigned busy, enum budget_pace pace)
{
    return percent_of(&(struct loop){.budget.pace = pace, .requests = requests, .busy = busy});
}

static void test_an_idle_loop_works_in_large_portions_without_pauses(void **)
{
    struct budget budget = {0};

    assert_int_equal(budget_records(&budget), 1024);
    assert_int_equal(budget_bytes(&budget), 1 << 20);
    assert_int_equal(budget_spend(&budget, 0, 1024, 1 << 20), 0);
    assert_in_range(percent_beside(0, 0, PACE_GENTLE), 100, 103);
}

static void test_the_share_follows_the_idle_time_and_not_the_number_of_requests(void **)
{
    assert_in_range(percent_beside(1, 50, PACE_NORMAL), 65, 85);
    assert_int_equal(percent_beside(500, 50, PACE_NORMAL), percent_beside(1, 50, PACE_NORMAL));
    assert_in_range(percent_beside(1, 250, PACE_NORMAL), 30, 45);
}

static void test_a_saturated_loop_gives_more_than_a_tenth_of_its_time(void **)
{
    assert_int_equal(percent_beside(1, 1000, PACE_NORMAL), 15);
    assert_int_equal(percent_beside(500, 1000, PACE_NORMAL), 15);
}

static void test_a_slow_machine_keeps_time_for_requests(void **)
{
    assert_in_range(3 * percent_of(&(struct loop){.requests = 1, .busy = 50, .slower = 2}), 30, 70);
}

static void test_the_paces_differ_under_any_load(void **)
{
    for (unsigned busy = 100; busy <= 1000; busy += 450) {
        assert_in_range(percent_beside(1, busy, PACE_NORMAL),
                        percent_beside(1, busy, PACE_GENTLE) + 1,
                        percent_beside(1, busy, PACE_FAST) - 1);
        assert_true(percent_beside(1, busy, PACE_GENTLE) > 0);
    }
}

static void test_it_backs_off_while_requests_wait_longer_than_usual(void **)
{
    struct loop loop = {.requests = 1, .busy = 50, .waits_us = 40000};

    assert_in_range(percent_of(&loop), 65, 85); /* slow requests alone are no reason */
    loop.waits_us = 60000;
    (void)work(&loop, 200);
    assert_int_equal(loop.budget.share, 150);
    loop.waits_us = 40000;
    assert_in_range(percent_of(&loop), 65, 85);
}

static void test_it_nearly_stops_while_the_disk_is_behind(void **)
{
    struct loop loop = {.sample.disk_ms = 500};

    (void)work(&loop, 200);
    assert_in_range(work(&loop, 1000), 1, RECORDS_A_SECOND / 100);
    loop.sample.disk_ms = 100;
    assert_in_range(percent_of(&loop), 100, 103);
}

static void test_large_records_take_more_of_the_share(void **)
{
    struct loop loop = {.requests = 1, .busy = 1000, .size = 70000};

    (void)work(&loop, 2000);
    assert_in_range(work(&loop, 1000) * loop.size, BUDGET_BYTES_PER_US * 140000,
                    BUDGET_BYTES_PER_US * 150000);
}

static void test_the_limit_of_bytes_holds_with_and_without_requests(void **)
{
    for (unsigned requests = 0; requests < 2; requests++) {
        struct loop loop = {.budget.bytes_per_s = 100000, .requests = requests, .size = 50000};

        assert_in_range(work(&loop, 100000) * loop.size, 9500000, 10500000);
        assert_in_range(budget_bytes(&loop.budget), 1, 10000);
        assert_int_equal(budget_estimate_ms(&loop.budget, 1, 700000), 7000);
    }
}

static void test_load_is_noticed_within_a_tick_and_forgotten_within_a_second(void **)
{
    struct loop loop = {0};

    (void)work(&loop, 1000);
    loop.requests = 100;
    (void)work(&loop, TICK_MS);
    assert_int_equal(budget_records(&loop.budget), 128);
    assert_true(budget_is_loaded(&loop.budget));
    loop.requests = 0;
    (void)work(&loop, 1000);
    assert_int_equal(budget_records(&loop.budget), BUDGET_RECORDS_MAX);
    assert_false(budget_is_loaded(&loop.budget));
}

static void test_the_estimate_is_the_time_that_such_work_took(void **)
{
    struct loop loops[] = {{.requests = 0}, {.requests = 1, .busy = 1000}, {.every_ms = 2}};

    for (unsigned i = 0; i < ARRAY_SIZE(loops); i++) {
        uint64_t records;

        (void)work(&loops[i], 2000);
        records = work(&loops[i], 10000);
        assert_in_range(budget_estimate_ms(&loops[i].budget, records, 0), 9000, 11000);
    }
}

static void test_the_estimate_forgets_a_load_that_has_just_ended(void **)
{
    struct loop loop = {.requests = 100, .busy = 1000};

    (void)work(&loop, 2000);
    loop.requests = loop.busy = 0;
    (void)work(&loop, TICK_MS);
    assert_in_range(budget_estimate_ms(&loop.budget, RECORDS_A_SECOND, 0), 900, 1100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_idle_loop_works_in_large_portions_without_pauses),
        cmocka_unit_test(test_the_share_follows_the_idle_time_and_not_the_number_of_requests),
        cmocka_unit_test(test_a_saturated_loop_gives_more_than_a_tenth_of_its_time),
        cmocka_unit_test(test_a_slow_machine_keeps_time_for_requests),
        cmocka_unit_test(test_the_paces_differ_under_any_load),
        cmocka_unit_test(test_it_backs_off_while_requests_wait_longer_than_usual),
        cmocka_unit_test(test_it_nearly_stops_while_the_disk_is_behind),
        cmocka_unit_test(test_large_records_take_more_of_the_share),
        cmocka_unit_test(test_the_limit_of_bytes_holds_with_and_without_requests),
        cmocka_unit_test(test_load_is_noticed_within_a_tick_and_forgotten_within_a_second),
        cmocka_unit_test(test_the_estimate_is_the_time_that_such_work_took),
        cmocka_unit_test(test_the_estimate_forgets_a_load_that_has_just_ended),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
