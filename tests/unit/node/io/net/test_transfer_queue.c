/* SPDX-License-Identifier: Apache-2.0
 *
 * Many connections that echo, over socket pairs. Linked with a wrapper around io_uring_submit. */
#include "node/io/net/connection.h"
#include "proto/base/memory.h"
#include "tests/unit/node/io/net/both_paths.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum { COUNT = TRANSFERS_MAX + 44, FEW = 20, LARGE = 1 << 20 };

static struct fixture {
    struct transfer_queue transfers;
    struct connections set;
    struct connection *all[COUNT];
    int peers[COUNT];
    unsigned messages, submits, refusals;
    void (*meddle)(struct connection *other); /* with the first FEW, in the next callback */
} f;

#ifndef SHOAL_WITHOUT_LIBURING
int real_submit(struct io_uring *ring) __asm__("__real_io_uring_submit");
int wrap_submit(struct io_uring *ring) __asm__("__wrap_io_uring_submit");

int wrap_submit(struct io_uring *ring)
{
    return ++f.submits <= f.refusals ? -EAGAIN : real_submit(ring);
}
#endif

static void meddle(void)
{
    void (*with)(struct connection *) = TAKE(f.meddle);

    for (unsigned i = 0; with && i < FEW; i++)
        with(f.all[i]);
}

static void on_message(struct connection *connection, struct bytes message)
{
    f.messages++;
    connection_send(connection, message);
    meddle();
}

static void on_ended(struct connection *, int)
{
    meddle();
}

static int setup(void **)
{
    static const struct connection_type type = {.size = sizeof(struct connection),
                                                .measure = measure_frame,
                                                .output_max = 2 * LARGE,
                                                .on_message = on_message,
                                                .on_ended = on_ended};

    f = (struct fixture){0};
    transfer_queue_init(&f.transfers, ev_loop_new(EVBACKEND_POLL | EVFLAG_NOENV), test_ring);
    connections_init(&f.set, &type, &f.transfers, NULL);
    for (unsigned i = 0; i < COUNT; i++) {
        int pair[2];

        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
        f.all[i] = connection_new(&f.set, pair[0], &(struct address){0}, CONNECTION_OPEN);
        f.peers[i] = pair[1];
    }
    return 0;
}

static int teardown(void **)
{
    connections_fini(&f.set);
    transfer_queue_fini(&f.transfers);
    ev_loop_destroy(f.transfers.loop);
    for (unsigned i = 0; i < COUNT; i++)
        (void)close(f.peers[i]);
    return 0;
}

static void turn(void)
{
    (void)ev_run(f.transfers.loop, EVRUN_NOWAIT);
    (void)connections_process_resumed(&f.set);
    connections_flush(&f.set);
    transfer_queue_send(&f.transfers);
    connections_reap(&f.set);
}

static void ask(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const uint8_t frame[] = {0, 0, 0, 2, (uint8_t)(i >> 8), (uint8_t)i};

        assert_int_equal(write(f.peers[i], frame, sizeof(frame)), sizeof(frame));
    }
}

static void assert_echoes(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        uint8_t frame[16];

        assert_int_equal(read(f.peers[i], frame, sizeof(frame)), 6);
        assert_int_equal(frame[4] << 8 | frame[5], i);
    }
}

static void echo(unsigned count)
{
    ask(count);
    turn();
    assert_echoes(count);
}

static void test_a_turn_takes_one_call_to_receive_and_one_to_send(void **)
{
    echo(FEW);
    assert_int_equal(f.submits, test_ring ? 2 : 0);
    echo(COUNT); /* more than one call can take */
}

static void test_transfers_that_the_ring_refuses_are_done_once(void **)
{
    for (unsigned refusals = 1; refusals < 4; refusals++) {
        f.refusals = f.submits + refusals;
        for (unsigned i = 0; i < 3; i++)
            echo(FEW);
    }
}

static void test_large_messages_of_many_connections_all_proceed(void **)
{
    static const uint8_t part[1000] = {0, LARGE >> 16};

    for (unsigned round = 1; round <= 2; round++) {
        for (unsigned i = 0; i < FEW; i++)
            assert_int_equal(write(f.peers[i], part, sizeof(part)), sizeof(part));
        turn();
        for (unsigned i = 0; i < FEW; i++)
            assert_int_equal(f.all[i]->input.kept.size, round * sizeof(part));
    }
}

static void test_input_of_a_connection_that_another_paused_is_kept(void **)
{
    f.meddle = connection_pause;
    ask(FEW);
    turn();
    assert_int_equal(f.messages, 1);
    for (unsigned i = 0; i < FEW; i++)
        connection_resume(f.all[i]);
    turn();
    assert_echoes(FEW);
}

static void send_and_close(struct connection *connection)
{
    static const uint8_t large[LARGE];

    connection_send(connection, bytes_of(large, sizeof(large)));
    connection_close(connection);
}

static void test_an_end_of_input_does_not_drop_the_output_of_a_closing_connection(void **)
{
    f.meddle = send_and_close;
    for (unsigned i = 0; i < FEW; i++)
        assert_int_equal(shutdown(f.peers[i], SHUT_WR), 0);
    turn();
    assert_int_equal(f.set.count, COUNT - 1);
}

static void test_a_failed_send_may_make_others_send_at_once(void **)
{
    ask(FEW);
    assert_int_equal(shutdown(f.peers[FEW], SHUT_RD), 0);
    connection_send(f.all[FEW], bytes_of_string("fails first"));
    (void)ev_run(f.transfers.loop, EVRUN_NOWAIT);
    f.meddle = transfer_queue_send_alone;
    turn();
    assert_int_equal(f.set.count, COUNT - 1);
    assert_echoes(FEW);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_a_turn_takes_one_call_to_receive_and_one_to_send),
        TEST(test_transfers_that_the_ring_refuses_are_done_once),
        TEST(test_large_messages_of_many_connections_all_proceed),
        TEST(test_input_of_a_connection_that_another_paused_is_kept),
        TEST(test_an_end_of_input_does_not_drop_the_output_of_a_closing_connection),
        TEST(test_a_failed_send_may_make_others_send_at_once),
#undef TEST
    };

    return run_on_both_paths(tests, ARRAY_SIZE(tests));
}
