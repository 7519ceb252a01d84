/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/overload.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { TIMEOUT_MS = 5000, SHARES_MAX = 1 << 14 };
#define MS UINT64_C(1000)

struct fixture {
    struct window window;
    uint64_t now_us;
    struct window_share shares[SHARES_MAX];
};

static int setup(void **state)
{
    static struct fixture f;

    window_init(&f.window);
    f.now_us = 1000 * MS;
    *state = &f;
    return 0;
}

static unsigned fill(struct fixture *f)
{
    unsigned count = 0;

    while (count < SHARES_MAX && window_has_room(&f->window, f->now_us))
        f->shares[count++] = window_enter(&f->window, 1, f->now_us);
    return count;
}

static void succeed(struct fixture *f, unsigned count, uint64_t after_us)
{
    f->now_us += after_us;
    for (unsigned i = 0; i < count; i++) {
        window_leave(&f->window, &f->shares[i]);
        window_measure(&f->window, &f->shares[i], TIMEOUT_MS, 0, f->now_us);
    }
}

/* Keeps the window full. Returns the longest latency of the last half of the rounds. */
static uint64_t serve(struct fixture *f, uint64_t base_us, uint64_t each_us)
{
    uint64_t longest_us = 0;

    for (unsigned round = 0; round < 100; round++) {
        const unsigned count = fill(f);
        const uint64_t latency_us = base_us + count * each_us;

        succeed(f, count, latency_us);
        longest_us = round < 50 ? 0 : MAX(longest_us, latency_us);
    }
    return longest_us;
}

static void test_latency_stays_near_the_target_whatever_a_request_costs(void **state)
{
    for (uint64_t each_us = 20; each_us <= 5000; each_us *= 3) {
        (void)setup(state);
        assert_in_range(serve(*state, MS, each_us), WINDOW_TARGET_US / 2, 3 * WINDOW_TARGET_US);
    }
}

static void test_a_delay_that_load_does_not_cause_lets_the_window_grow(void **state)
{
    struct fixture *f = *state;

    (void)serve(f, 400 * MS, 0);
    assert_true(f->window.size >= SHARES_MAX);
}

static void test_stuck_requests_are_forgotten_only_when_others_overtake_them(void **state)
{
    struct fixture *f = *state;
    unsigned probes;

    assert_int_equal(fill(f), WINDOW_FIRST);
    f->now_us += UINT64_C(2) * WINDOW_TARGET_US;
    probes = fill(f);
    assert_in_range(probes, 1, WINDOW_FIRST / 8);
    succeed(f, probes, MS);
    assert_true(fill(f) >= WINDOW_FIRST / 2);
}

static void test_timeouts_without_a_success_cut_the_window(void **state)
{
    struct fixture *f = *state;

    (void)fill(f);
    window_note_timeout(&f->window, f->now_us, f->now_us + TIMEOUT_MS * MS);
    assert_true(f->window.size < WINDOW_FIRST / 2);
}

static void test_a_refusal_is_remembered_for_a_moment(void **state)
{
    (void)state;
    assert_false(overload_refused_lately(0, 1));
    assert_true(overload_refused_lately(1000 * MS, 1000 * MS + OVERLOAD_REMEMBERED_US - 1));
    assert_false(overload_refused_lately(1000 * MS, 1000 * MS + OVERLOAD_REMEMBERED_US));
}

#define TEST(name) cmocka_unit_test_setup(name, setup)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_latency_stays_near_the_target_whatever_a_request_costs),
        TEST(test_a_delay_that_load_does_not_cause_lets_the_window_grow),
        TEST(test_stuck_requests_are_forgotten_only_when_others_overtake_them),
        TEST(test_timeouts_without_a_success_cut_the_window),
        TEST(test_a_refusal_is_remembered_for_a_moment),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
