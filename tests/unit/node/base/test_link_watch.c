/* SPDX-License-Identifier: Apache-2.0 */
#include "node/base/link_watch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { NEAR_US = 1000, FAR_US = 200000 };

struct link {
    struct link_watch watch;
    uint64_t now_us;
};

/* Returns how many of these looks see a queue. */
static unsigned look(struct link *link, unsigned times, bool unsent, uint64_t round_trip_us)
{
    unsigned queues = 0;

    while (times-- > 0) {
        link->now_us += LINK_LOOK_US;
        queues += link_watch_sees_queue(&link->watch, unsent, round_trip_us, link->now_us);
    }
    return queues;
}

static void test_a_new_route_is_no_queue(void **state)
{
    struct link link = {0};

    (void)state;
    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 100, false, FAR_US), 0);
}

static void test_a_queue_is_still_seen_when_it_lies_in_a_router(void **state)
{
    struct link link = {0};

    (void)state;
    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 2, true, FAR_US), 1);
    assert_int_equal(look(&link, 200, false, FAR_US), 200);
    assert_int_equal(look(&link, 10, false, NEAR_US), 0);
}

static void test_a_new_route_after_a_queue_does_not_count_for_ever(void **state)
{
    struct link link = {0};

    (void)state;
    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 2, true, NEAR_US), 1);
    assert_in_range(look(&link, 1000, false, FAR_US), 1, 600);
}

/* The same for a kernel that hides unsent bytes. */
static unsigned infer(struct link *link, unsigned times, bool is_full, bool is_recovering,
                      uint64_t round_trip_us)
{
    unsigned queues = 0;

    while (times-- > 0) {
        link->now_us += LINK_LOOK_US;
        queues += link_watch_infers_queue(&link->watch, is_full, is_recovering, round_trip_us,
                                          link->now_us);
    }
    return queues;
}

static void test_hidden_bytes_show_as_a_full_socket_a_loss_or_a_delay(void **state)
{
    struct link link = {0};

    (void)state;
    assert_int_equal(infer(&link, 100, false, false, NEAR_US), 0);
    assert_int_equal(infer(&link, 2, true, false, NEAR_US), 1);
    assert_int_equal(infer(&link, 1, false, true, NEAR_US), 1);
    assert_int_equal(infer(&link, 100, false, false, NEAR_US), LINK_LOSS_US / LINK_LOOK_US - 1);
    assert_in_range(infer(&link, 1000, false, false, FAR_US), 200, 600);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_new_route_is_no_queue),
        cmocka_unit_test(test_a_queue_is_still_seen_when_it_lies_in_a_router),
        cmocka_unit_test(test_a_new_route_after_a_queue_does_not_count_for_ever),
        cmocka_unit_test(test_hidden_bytes_show_as_a_full_socket_a_loss_or_a_delay),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
