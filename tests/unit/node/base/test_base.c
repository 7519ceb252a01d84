/* SPDX-License-Identifier: Apache-2.0
 *
 * The small parts of a node: timers, map, latencies. */
#include "node/base/countdown.h"
#include "node/base/latency.h"
#include "node/base/timers.h"
#include "proto/base/map.h"
#include "proto/base/prng.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

static void test_timers_fire_in_order_whatever_was_moved_or_cancelled(void **)
{
    struct timers timers = {0};
    struct timer timer[500] = {0};
    uint64_t at_ms[500];
    struct prng prng = {.state = 7};
    uint64_t last = 0;
    unsigned fired = 0, cancelled = 0;
    struct timer *due;

    for (unsigned round = 0; round < 3; round++) {
        for (unsigned i = 0; i < 500; i++) {
            at_ms[i] = prng_below(&prng, 1000);
            timers_set(&timers, &timer[i], at_ms[i]);
        }
    }
    for (unsigned i = 0; i < 500; i += 7, cancelled++)
        timers_cancel(&timers, &timer[i]);
    assert_int_equal(timers.count, 500 - cancelled);
    while ((due = timers_pop(&timers, UINT64_MAX - 1))) {
        assert_true(at_ms[due - timer] >= last);
        assert_int_not_equal((due - timer) % 7, 0);
        last = at_ms[due - timer];
        fired++;
    }
    assert_int_equal(fired + cancelled, 500);
    assert_int_equal(timers_next_ms(&timers), UINT64_MAX);
    timers_fini(&timers);
}

static void test_map_agrees_with_an_array(void **)
{
    static char present[4096];
    struct map map = {0};
    struct prng prng = {.state = 3};
    unsigned count = 0, visited = 0;

    for (unsigned step = 0; step < 100000; step++) {
        uint64_t key = 1 + prng_below(&prng, 4095);

        if (prng_below(&prng, 2)) {
            map_set(&map, key, &present[key]);
            count += !present[key];
            present[key] = 1;
        } else {
            assert_ptr_equal(map_remove(&map, key), present[key] ? &present[key] : NULL);
            count -= (unsigned)present[key];
            present[key] = 0;
        }
        assert_int_equal(map.count, count);
    }
    for (uint64_t key = 1; key < 4096; key++)
        assert_ptr_equal(map_get(&map, key), present[key] ? &present[key] : NULL);
    MAP_FOR_EACH (const void, value, &map)
        visited++;
    assert_int_equal(visited, count);
    map_fini(&map);
}

static void test_p95_settles_where_one_sample_in_twenty_is_above(void **)
{
    struct latency latency = {0};
    struct prng prng = {.state = 1};
    unsigned above = 0;

    for (unsigned i = 0; i < 20000; i++)
        latency_add(&latency, prng_below(&prng, 1000));
    for (unsigned i = 0; i < 20000; i++) {
        uint64_t sample = prng_below(&prng, 1000);

        above += sample > latency.p95_us;
        latency_add(&latency, sample);
    }
    assert_in_range(above, 600, 1600);
    assert_in_range(latency.mean_us, 200, 800);
}

static void test_a_countdown_follows_the_recent_rate(void **)
{
    struct countdown countdown = {0};
    uint64_t left = 1000, now_ms = 5000;

    assert_int_equal(countdown_ms(&countdown, left, now_ms), 0);
    assert_in_range(countdown_ms(&countdown, left -= 100, now_ms += 1000), 9000, 9001);
    for (unsigned i = 0; i < 40; i++)
        (void)countdown_ms(&countdown, left -= 10, now_ms += 1000);
    assert_in_range(countdown_ms(&countdown, left, now_ms), 47000, 50000);
    assert_true(countdown_ms(&countdown, left, now_ms += 60000) > 300000); /* it stands still */
    assert_int_equal(countdown_ms(&countdown, left + 1, now_ms), 0);       /* another job */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_timers_fire_in_order_whatever_was_moved_or_cancelled),
        cmocka_unit_test(test_map_agrees_with_an_array),
        cmocka_unit_test(test_a_countdown_follows_the_recent_rate),
        cmocka_unit_test(test_p95_settles_where_one_sample_in_twenty_is_above),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
