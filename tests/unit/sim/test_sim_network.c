/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/network.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { SECOND_US = 1000000 };

struct fixture {
    struct heap heap;
    struct network network;
    char log[2000]; /* what reached whom, in order */
};

static void fixture_init(struct fixture *f)
{
    *f = (struct fixture){0};
    network_init(&f->network, &f->heap, 4, 7);
}

static void fixture_fini(struct fixture *f)
{
    network_fini(&f->network);
    heap_fini(&f->heap);
}

/* Runs until `until_us`, noting events as "AT kind bytes;" */
static const char *run(struct fixture *f, uint64_t until_us)
{
    static const char letters[] = {'-', 'd', 'a', 'c', 'b', 'e', 'x'};
    struct heap_event event;

    f->log[0] = 0;
    while (heap_next_us(&f->heap) <= until_us && heap_pop(&f->heap, &event)) {
        struct network_event happened;
        size_t used = strlen(f->log);

        if (!network_owns(&event))
            continue;
        network_deliver(&f->network, &event, &happened);
        if (happened.kind == NETWORK_NOTHING)
            continue;
        assert_true(used + 64 < sizeof(f->log));
        (void)snprintf(f->log + used, sizeof(f->log) - used, "%u%c%.*s;", happened.at,
                       letters[happened.kind], (int)happened.bytes.size,
                       (const char *)happened.bytes.data);
    }
    heap_push_at(&f->heap, until_us, HEAP_KIND_DRIVER, 0, 0);
    (void)heap_pop(&f->heap, &event);
    return f->log;
}

static struct bytes text(const char *string)
{
    return bytes_of_string(string);
}

static void test_heap_pops_by_time_then_by_order_of_pushing(void **)
{
    struct heap heap = {0};
    struct heap_event event;
    struct prng prng = {.state = 1};
    uint64_t last_us = 0, last_seq = 0;

    for (int i = 0; i < 5000; i++)
        heap_push_at(&heap, prng_below(&prng, 100), HEAP_KIND_DRIVER, 0, 0);
    for (int i = 0; i < 5000; i++) {
        assert_true(heap_pop(&heap, &event));
        assert_true(event.at_us >= last_us);
        if (i > 0 && event.at_us == last_us)
            assert_true(event.seq > last_seq);
        last_us = event.at_us;
        last_seq = event.seq;
    }
    assert_false(heap_pop(&heap, &event));
    assert_int_equal(heap_next_us(&heap), UINT64_MAX);
    heap_fini(&heap);
}

static void test_datagram_arrives_once_between_good_endpoints(void **)
{
    struct fixture f;

    fixture_init(&f);
    network_send(&f.network, 0, 1, text("hello"));
    assert_string_equal(run(&f, SECOND_US), "1dhello;");
    assert_int_equal(f.network.sent_datagrams[0], 1);
    assert_int_equal(f.network.sent_bytes[0], 5);
    fixture_fini(&f);
}

static void test_datagrams_are_lost_and_repeated_as_often_as_told(void **)
{
    struct fixture f;
    unsigned arrived = 0;

    fixture_init(&f);
    network_between(&f.network, 0, 1)->loss_per_million = 250000;
    network_between(&f.network, 0, 1)->repeat_per_million = 200000;
    for (int i = 0; i < 10000; i++) {
        network_send(&f.network, 0, 1, text("x"));
        for (const char *p = run(&f, f.heap.now_us + 1000); *p != 0; p++)
            arrived += *p == 'd';
    }
    assert_in_range(arrived, 8800, 9200); /* 10,000 * 0.75 * 1.2 */
    fixture_fini(&f);
}

static void test_one_way_block_stops_one_way(void **)
{
    struct fixture f;

    fixture_init(&f);
    network_block(&f.network, 0, 1, true);
    network_send(&f.network, 0, 1, text("lost"));
    network_send(&f.network, 1, 0, text("back"));
    assert_string_equal(run(&f, SECOND_US), "0dback;");
    network_heal(&f.network);
    network_send(&f.network, 0, 1, text("again"));
    assert_string_equal(run(&f, 2 * SECOND_US), "1dagain;");
    fixture_fini(&f);
}

static void test_split_separates_groups_only(void **)
{
    struct fixture f;

    fixture_init(&f);
    network_split(&f.network, (const uint8_t[]){0, 0, 1, 1});
    network_send(&f.network, 0, 2, text("across"));
    network_send(&f.network, 3, 1, text("across"));
    network_send(&f.network, 3, 2, text("within"));
    assert_string_equal(run(&f, SECOND_US), "2dwithin;");
    fixture_fini(&f);
}

static void test_stream_keeps_order_under_loss_and_delay(void **)
{
    struct fixture f;
    network_stream stream;
    char want[200] = "1a;0c;", one[8];

    fixture_init(&f);
    network_set_all(&f.network, &(struct network_conditions){.loss_per_million = 300000,
                                                             .delay_min_us = 10,
                                                             .delay_max_us = 50000});
    stream = network_connect(&f.network, 0, 1, 9);
    (void)run(&f, 10 * SECOND_US);
    assert_string_equal(f.log, want);
    want[0] = 0;
    for (int i = 0; i < 30; i++) {
        (void)snprintf(one, sizeof(one), "%d", i);
        network_write(&f.network, stream, 0, text(one));
        (void)snprintf(want + strlen(want), sizeof(want) - strlen(want), "1b%d;", i);
    }
    assert_int_equal(network_unsent(&f.network, stream, 0), 50);
    network_close(&f.network, stream, 0);
    (void)snprintf(want + strlen(want), sizeof(want) - strlen(want), "1e;");
    assert_string_equal(run(&f, 60 * SECOND_US), want);
    assert_int_equal(network_unsent(&f.network, stream, 0), 0);
    fixture_fini(&f);
}

static void test_stream_stalls_while_blocked_and_goes_on(void **)
{
    struct fixture f;
    network_stream stream;

    fixture_init(&f);
    stream = network_connect(&f.network, 0, 1, 0);
    (void)run(&f, SECOND_US);
    network_block(&f.network, 0, 1, true);
    network_write(&f.network, stream, 0, text("a"));
    network_write(&f.network, stream, 0, text("b"));
    network_write(&f.network, stream, 1, text("c"));
    assert_string_equal(run(&f, 6 * SECOND_US), "0bc;");
    network_heal(&f.network);
    assert_string_equal(run(&f, 9 * SECOND_US), "1ba;1bb;");
    fixture_fini(&f);
}

static void test_stream_breaks_for_its_sender_after_a_long_stall(void **)
{
    struct fixture f;
    network_stream stream;

    fixture_init(&f);
    stream = network_connect(&f.network, 0, 1, 0);
    (void)run(&f, SECOND_US);
    network_block(&f.network, 0, 1, true);
    network_write(&f.network, stream, 0, text("a"));
    assert_string_equal(run(&f, 40 * SECOND_US), "0x;");
    network_heal(&f.network);
    assert_string_equal(run(&f, 50 * SECOND_US), "");
    network_write(&f.network, stream, 1, text("b")); /* half open until it writes */
    assert_string_equal(run(&f, 60 * SECOND_US), "1x;");
    fixture_fini(&f);
}

static void test_killed_process_resets_its_streams_and_refuses_new_ones(void **)
{
    struct fixture f;
    network_stream stream;

    fixture_init(&f);
    stream = network_connect(&f.network, 0, 1, 0);
    (void)run(&f, SECOND_US);
    network_write(&f.network, stream, 1, text("last"));
    network_take_down(&f.network, 1, NETWORK_KILLED);
    assert_string_equal(run(&f, 2 * SECOND_US), "0blast;0x;");
    (void)network_connect(&f.network, 0, 1, 0);
    network_send(&f.network, 0, 1, text("nobody"));
    assert_string_equal(run(&f, 3 * SECOND_US), "0x;");
    network_bring_up(&f.network, 1);
    (void)network_connect(&f.network, 0, 1, 0);
    assert_string_equal(run(&f, 4 * SECOND_US), "1a;0c;");
    fixture_fini(&f);
}

static void test_machine_without_power_is_silent_and_forgets(void **)
{
    struct fixture f;
    network_stream stream;

    fixture_init(&f);
    stream = network_connect(&f.network, 0, 1, 0);
    (void)run(&f, SECOND_US);
    network_write(&f.network, stream, 1, text("lost"));
    network_take_down(&f.network, 1, NETWORK_POWERED_OFF);
    network_write(&f.network, stream, 0, text("a"));
    assert_string_equal(run(&f, 3 * SECOND_US), "");
    network_bring_up(&f.network, 1);
    assert_string_equal(run(&f, 9 * SECOND_US), "0x;"); /* reset by the kernel that came up */
    fixture_fini(&f);
}

static void test_broken_stream_loses_what_is_under_way(void **)
{
    struct fixture f;
    network_stream stream;

    fixture_init(&f);
    stream = network_connect(&f.network, 0, 1, 0);
    (void)run(&f, SECOND_US);
    network_write(&f.network, stream, 0, text("a"));
    network_write(&f.network, stream, 0, text("b"));
    network_break(&f.network, stream);
    network_close(&f.network, stream, 1); /* closed first: no event for it */
    assert_string_equal(run(&f, 9 * SECOND_US), "0x;");
    network_write(&f.network, stream, 0, text("c"));
    assert_string_equal(run(&f, 19 * SECOND_US), "");
    fixture_fini(&f);
}

static uint64_t trace_of(uint64_t seed)
{
    struct heap heap = {0};
    struct network network;
    struct heap_event event;
    struct network_event happened;
    uint64_t trace;

    network_init(&network, &heap, 4, seed);
    network_set_all(&network, &(struct network_conditions){.loss_per_million = 100000,
                                                           .repeat_per_million = 100000,
                                                           .cut_per_million = 300000,
                                                           .delay_max_us = 5000});
    for (unsigned i = 0; i < 100; i++) {
        network_stream stream = network_connect(&network, i % 4, (i + 1) % 4, i);

        network_send(&network, i % 4, i % 3, text("datagram"));
        network_write(&network, stream, i % 4, text("stream"));
    }
    while (heap_pop(&heap, &event))
        network_deliver(&network, &event, &happened);
    trace = heap.trace;
    network_fini(&network);
    heap_fini(&heap);
    return trace;
}

static void test_line_delays_queues_and_is_cut(void **)
{
    struct fixture f;

    fixture_init(&f);
    f.network.sites[0] = f.network.sites[1] = 0;
    f.network.sites[2] = 1;
    f.network.lines[0][1] = (struct network_line){.delay_us = SECOND_US, .bytes_per_s = 1};
    network_send(&f.network, 0, 2, text("a"));
    network_send(&f.network, 1, 2, text("b"));
    network_send(&f.network, 0, 1, text("c"));
    assert_string_equal(run(&f, 2 * SECOND_US), "1dc;");
    assert_string_equal(run(&f, 3 * SECOND_US), "2da;");
    assert_string_equal(run(&f, 4 * SECOND_US), "2db;");
    f.network.lines[0][1].cut = true;
    network_send(&f.network, 0, 2, text("d"));
    network_send(&f.network, 2, 0, text("e"));
    assert_string_equal(run(&f, 10 * SECOND_US), "0de;");
    fixture_fini(&f);
}

/* The line sends a segment of 1,448 bytes a second, and its queue is full with two. */
static void test_full_line_is_shared_and_a_cut_costs_its_queue(void **)
{
    static const uint8_t large[20 * 1448];
    struct fixture f;
    struct network_line *line = &f.network.lines[0][1];
    network_stream bulk, small;

    fixture_init(&f);
    f.network.sites[0] = f.network.sites[1] = 0;
    f.network.sites[2] = 1;
    *line = (struct network_line){.bytes_per_s = 1448, .queue_us = SECOND_US};
    bulk = network_connect(&f.network, 0, 2, 0);
    small = network_connect(&f.network, 1, 2, 0);
    (void)run(&f, SECOND_US);
    network_write(&f.network, bulk, 0, bytes_of(large, sizeof(large)));
    network_write(&f.network, small, 1, text("a"));
    assert_string_equal(run(&f, 3 * SECOND_US), "");
    assert_string_equal(run(&f, 5 * SECOND_US), "2ba;");
    assert_string_equal(run(&f, 20 * SECOND_US), "");
    line->cut = true;
    assert_string_equal(run(&f, 22 * SECOND_US), "");
    line->cut = false;
    assert_string_equal(run(&f, 42 * SECOND_US), "");
    assert_string_equal(run(&f, 44 * SECOND_US), "2b;");
    assert_int_equal(line->carried_bytes, 2 * sizeof(large) + 1);
    fixture_fini(&f);
}

static void test_same_seed_same_trace(void **)
{
    assert_int_equal(trace_of(1), trace_of(1));
    assert_int_not_equal(trace_of(1), trace_of(2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_heap_pops_by_time_then_by_order_of_pushing),
        cmocka_unit_test(test_datagram_arrives_once_between_good_endpoints),
        cmocka_unit_test(test_datagrams_are_lost_and_repeated_as_often_as_told),
        cmocka_unit_test(test_one_way_block_stops_one_way),
        cmocka_unit_test(test_split_separates_groups_only),
        cmocka_unit_test(test_stream_keeps_order_under_loss_and_delay),
        cmocka_unit_test(test_stream_stalls_while_blocked_and_goes_on),
        cmocka_unit_test(test_stream_breaks_for_its_sender_after_a_long_stall),
        cmocka_unit_test(test_killed_process_resets_its_streams_and_refuses_new_ones),
        cmocka_unit_test(test_machine_without_power_is_silent_and_forgets),
        cmocka_unit_test(test_broken_stream_loses_what_is_under_way),
        cmocka_unit_test(test_line_delays_queues_and_is_cut),
        cmocka_unit_test(test_full_line_is_shared_and_a_cut_costs_its_queue),
        cmocka_unit_test(test_same_seed_same_trace),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
