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

static void test_a_new_route_is_no_queue(void **)
{
    struct link link = {0};

    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 100, false, FAR_US), 0);
}

static void test_a_queue_is_still_seen_when_it_lies_in_a_router(void **)
{
    struct link link = {0};

    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 2, true, FAR_US), 1);
    assert_int_equal(look(&link, 200, false, FAR_US), 200);
    assert_int_equal(look(&link, 10, false, NEAR_US), 0);
}

static void test_a_new_route_after_a_queue_does_not_count_for_ever(void **)
{
    struct link link = {0};

    assert_int_equal(look(&link, 10, false, NEAR_US) + look(&link, 2, true, NEAR_US), 1);
    assert_in_range(look(&link, 1000, false, FAR_US), 1, 600);
}

/* Sends so many bytes before each look, and counts the looks that find a backlog. The far link
 * carries 20 packets in each round trip. */
static unsigned estimate(struct link_backlog *backlog, unsigned times, uint64_t bytes,
                         bool is_recovering)
{
    unsigned backlogs = 0;

    while (times-- > 0) {
        backlog->bytes += bytes;
        backlogs += link_backlog_is_long(backlog, 20, 0, is_recovering, FAR_US,
                                         backlog->looked_us + LINK_LOOK_US);
    }
    return backlogs;
}

enum { CARRIED_BYTES = 20 * LINK_PACKET_BYTES * LINK_LOOK_US / FAR_US }; /* between two looks */

static void test_a_lossy_link_with_room_has_no_hidden_backlog(void **)
{
    struct link_backlog backlog = {0};

    for (unsigned loss = 0; loss < 100; loss++) {
        assert_int_equal(estimate(&backlog, 4, CARRIED_BYTES / 2, true), 0);
        assert_int_equal(estimate(&backlog, 6, CARRIED_BYTES / 2, false), 0);
    }
}

static void test_a_hidden_backlog_counts_until_it_is_gone(void **)
{
    const unsigned looks_to_fill = LINK_BACKLOG_BYTES / CARRIED_BYTES;
    struct link_backlog backlog = {0};

    assert_int_equal(estimate(&backlog, 20, 2 * (uint64_t)CARRIED_BYTES, false),
                     20 - looks_to_fill);
    assert_in_range(estimate(&backlog, 100, 0, false), 19, 20);
    assert_int_equal(estimate(&backlog, 20, CARRIED_BYTES, true), 20 - looks_to_fill);
}

/* On the host's network, gVisor tells the size of packets, which may be jumbo frames. */
static void test_a_link_with_large_packets_and_room_has_no_hidden_backlog(void **)
{
    struct link_backlog backlog = {0};

    for (uint64_t i = 1; i <= 100; i++) {
        backlog.bytes += 3 * (uint64_t)CARRIED_BYTES;
        assert_false(link_backlog_is_long(&backlog, 20, 6 * LINK_PACKET_BYTES, false, FAR_US,
                                          i * LINK_LOOK_US));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_new_route_is_no_queue),
        cmocka_unit_test(test_a_queue_is_still_seen_when_it_lies_in_a_router),
        cmocka_unit_test(test_a_new_route_after_a_queue_does_not_count_for_ever),
        cmocka_unit_test(test_a_lossy_link_with_room_has_no_hidden_backlog),
        cmocka_unit_test(test_a_hidden_backlog_counts_until_it_is_gone),
        cmocka_unit_test(test_a_link_with_large_packets_and_room_has_no_hidden_backlog),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
