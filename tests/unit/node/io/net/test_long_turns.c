/* SPDX-License-Identifier: Apache-2.0
 *
 * Timeouts of a loop that stands still. Waiting is the fault here, not a way to synchronise. */
#include "node/io/loop/timer.h"
#include "node/io/net/links.h"
#include "node/io/net/net.h"

#include <poll.h>
#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

struct counts {
    struct feed feed;
    unsigned up, down;
};

static void stand_still(int ms)
{
    assert_int_equal(poll(NULL, 0, ms), 0);
}

static void on_event(struct feed *feed, struct event *event)
{
    struct counts *counts = CONTAINER_OF(feed, struct counts, feed);

    counts->up += event->kind == EVENT_LINK_UP;
    counts->down += event->kind == EVENT_LINK_DOWN;
}

static void test_a_timer_counts_from_its_start(void **)
{
    struct ev_loop *loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    ev_timer timer = {0};
    double before;

    stand_still(50);
    before = ev_time();
    timer_start(loop, &timer, 1.);
    assert_true(ev_now(loop) + ev_timer_remaining(loop, &timer) > before + 0.99);
    ev_loop_destroy(loop);
}

static void test_dial_and_handshake_outlast_long_turns(void **)
{
    static const uint8_t key[CLUSTER_KEY_SIZE] = {1}, secrets[2][IDENTITY_KEY_SIZE] = {{1}, {2}};
    static const int turn_ms[] = {1100, 2100}; /* longer than a dial, and a handshake, may take */
    struct ev_loop *loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    struct address address = address_ipv4(0x7f000001, 0);
    struct counts counts = {.feed = {on_event}};
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);
    struct identity identities[2];
    struct sealing sealings[2];
    struct links links[2];
    struct transfer_queue transfers;

    transfer_queue_init(&transfers, loop, NULL);
    assert_int_equal(hash_start(), 0);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(identity_init(&identities[i], "n", secrets[i]), 0);
        sealings[i] =
            (struct sealing){.cluster_name = bytes_of_string("test"), .identity = &identities[i]};
        assert_int_equal(key_ring_add(&sealings[i].ring, key), 0);
        assert_int_equal(links_init(&links[i], &address, &transfers, &counts.feed, &sealings[i]),
                         0);
        links_start(&links[i]);
    }
    assert_int_equal(getsockname(links[1].listener.fd, (struct sockaddr *)&socket, &size), 0);
    address = net_from_socket(&socket);
    links_open(&links[0], identities[1].node_id, 0, &address, 0);
    for (unsigned turn = 0; counts.up < 2; turn++) {
        if (turn < ARRAY_SIZE(turn_ms))
            stand_still(turn_ms[turn]);
        connections_flush(&links[0].connections);
        connections_flush(&links[1].connections);
        transfer_queue_send(&transfers);
        (void)ev_run(loop, EVRUN_ONCE);
        assert_int_equal(counts.down, 0);
    }
    links_fini(&links[0]);
    links_fini(&links[1]);
    transfer_queue_fini(&transfers);
    ev_loop_destroy(loop);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_timer_counts_from_its_start),
        cmocka_unit_test(test_dial_and_handshake_outlast_long_turns),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
