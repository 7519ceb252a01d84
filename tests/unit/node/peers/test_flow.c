/* SPDX-License-Identifier: Apache-2.0
 *
 * Windows on a model of one link that all flows share. */
#include "node/peers/flow.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { FIRST = 32 << 10, TICK_MS = 50, ROUND_TRIP_MS = 150, LOW_MS = 30, HIGH_MS = 60, FLOWS = 12 };

struct link {
    uint64_t bytes_per_s;
    uint64_t offered_per_s; /* by the first flow, which then has the higher target; 0: none has */
    bool hides_queue;       /* the bytes wait in the kernel, where no probe meets them */
    unsigned count;
    uint64_t now_ms, queue_ms;
    struct flow flows[FLOWS];
};

static uint64_t under_way(const struct link *link, unsigned index)
{
    const uint64_t offered = link->offered_per_s * (ROUND_TRIP_MS + link->queue_ms) / 1000;

    return MIN(link->flows[index].window, index == 0 && offered ? offered : UINT64_MAX);
}

static void tick(struct link *link)
{
    uint64_t bytes = 0, took_ms;

    for (unsigned i = 0; i < link->count; i++)
        bytes += under_way(link, i);
    took_ms = MAX(bytes * 1000 / link->bytes_per_s, ROUND_TRIP_MS);
    link->now_ms += TICK_MS;
    for (unsigned i = 0; i < link->count; i++) {
        link->flows[i].delivered = under_way(link, i) * TICK_MS / took_ms;
        flow_tick(&link->flows[i], TICK_MS, ROUND_TRIP_MS);
        flow_adjust(
            &link->flows[i],
            (struct flow_sample){.now_ms = link->now_ms,
                                 .passed_ms = TICK_MS,
                                 .round_trip_ms = ROUND_TRIP_MS,
                                 .queue_ms = link->hides_queue ? 0 : link->queue_ms,
                                 .target_ms = i == 0 && link->offered_per_s ? HIGH_MS : LOW_MS,
                                 .may_grow = true});
    }
    link->queue_ms = took_ms - ROUND_TRIP_MS;
}

/* Returns the rate of all flows, in percent of the link's. */
static uint64_t run_for(struct link *link, unsigned seconds)
{
    uint64_t bytes_per_s = 0;

    for (unsigned i = 0; link->now_ms == 0 && i < link->count; i++)
        link->flows[i] = flow_new(FIRST);
    for (unsigned i = 0; i < seconds * 1000 / TICK_MS; i++)
        tick(link);
    for (unsigned i = 0; i < link->count; i++)
        bytes_per_s += link->flows[i].bytes_per_s;
    return bytes_per_s * 100 / link->bytes_per_s;
}

static void test_any_number_of_flows_fills_any_link_with_a_short_queue(void **)
{
    for (uint64_t bytes_per_s = 250000; bytes_per_s <= 250000000; bytes_per_s *= 10) {
        for (unsigned count = 1; count <= FLOWS; count += FLOWS - 1) {
            struct link link = {.bytes_per_s = bytes_per_s, .count = count};

            assert_in_range(run_for(&link, 8), 95, 101);
            assert_in_range(link.queue_ms, 0, HIGH_MS - 1);
        }
    }
}

static void test_a_lower_target_takes_only_the_spare_rate(void **)
{
    struct link link = {.bytes_per_s = 1250000, .offered_per_s = 1, .count = 4};

    assert_in_range(run_for(&link, 5), 95, 101);
    link.offered_per_s = 1000000;
    assert_in_range(run_for(&link, 10), 95, 101);
    assert_in_range(link.flows[0].bytes_per_s, 950000, 1050000);
}

static void test_the_rate_bounds_a_queue_that_probes_do_not_show(void **)
{
    struct link link = {.bytes_per_s = 1250000, .hides_queue = true, .count = 3};

    assert_in_range(run_for(&link, 30), 95, 101);
    assert_in_range(link.queue_ms, 0, 650); /* three round trips, and 200 ms for the answer */
}

static void test_a_message_beyond_the_window_is_followed_by_a_pause(void **)
{
    const struct flow flow = flow_new(FIRST);

    assert_int_equal(flow_pause_ms(&flow, FIRST, ROUND_TRIP_MS), 0);
    assert_int_equal(flow_pause_ms(&flow, UINT64_C(3) * FIRST, ROUND_TRIP_MS), 2 * ROUND_TRIP_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_any_number_of_flows_fills_any_link_with_a_short_queue),
        cmocka_unit_test(test_a_lower_target_takes_only_the_spare_rate),
        cmocka_unit_test(test_the_rate_bounds_a_queue_that_probes_do_not_show),
        cmocka_unit_test(test_a_message_beyond_the_window_is_followed_by_a_pause),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
