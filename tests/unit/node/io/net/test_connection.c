/* SPDX-License-Identifier: Apache-2.0
 *
 * Over socket pairs: the other end is the test's. */
#include "node/io/net/connection.h"
#include "proto/base/memory.h"
#include "tests/unit/node/io/net/both_paths.h"

#include <errno.h>
#include <sys/socket.h>
#include <unistd.h>

enum { OUTPUT_PAUSE = 1 << 16, OUTPUT_MAX = 8 << 20, BIG = 1 << 20 };

struct fixture {
    struct connections set;
    struct ev_loop *loop;
    struct transfer_queue transfers;
    struct connection *connection;
    uint64_t id;
    int peer;
    /* What happened, and what to do when it does. */
    struct buffer heard;
    unsigned messages, refused, finished, ended;
    int error;
    unsigned pause_at, close_at, end_at; /* at this message; 0: never */
    size_t answer_size;                  /* to each message */
};

static struct fixture *fixture_of(struct connection *connection)
{
    return connection->set->owner;
}

static void on_message(struct connection *connection, struct bytes message)
{
    struct fixture *fixture = fixture_of(connection);

    fixture->messages++;
    buffer_append(&fixture->heard, message.data + FRAME_HEAD_SIZE, message.size - FRAME_HEAD_SIZE);
    if (fixture->answer_size > 0) {
        uint8_t *answer = mem_alloc(fixture->answer_size);

        connection_send_frame(connection, bytes_of(answer, fixture->answer_size));
        mem_free(answer);
    }
    if (fixture->messages == fixture->pause_at)
        connection_pause(connection);
    if (fixture->messages == fixture->close_at)
        connection_close(connection);
    if (fixture->messages == fixture->end_at)
        connection_end(connection, EPROTO);
}

static void on_refused(struct connection *connection, const char *why)
{
    assert_non_null(why);
    fixture_of(connection)->refused++;
    connection_send_frame(connection, bytes_of_string("no"));
    connection_close(connection);
}

static void on_finished(struct connection *connection)
{
    fixture_of(connection)->finished++;
}

static void on_ended(struct connection *connection, int error)
{
    fixture_of(connection)->ended++;
    fixture_of(connection)->error = error;
}

static const struct connection_type type = {
    .name = "test",
    .size = sizeof(struct connection),
    .measure = measure_frame,
    .output_pause = OUTPUT_PAUSE,
    .output_max = OUTPUT_MAX,
    .on_message = on_message,
    .on_refused = on_refused,
    .on_finished = on_finished,
    .on_ended = on_ended,
};

static int setup(void **state)
{
    struct fixture *fixture = mem_alloc(sizeof(*fixture));
    struct address address = address_ipv4(0x7f000001, 1);
    int pair[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    fixture->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    transfer_queue_init(&fixture->transfers, fixture->loop, test_ring);
    connections_init(&fixture->set, &type, &fixture->transfers, fixture);
    fixture->connection = connection_new(&fixture->set, pair[0], &address, CONNECTION_OPEN);
    fixture->id = fixture->connection->id;
    fixture->peer = pair[1];
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    connections_fini(&fixture->set);
    transfer_queue_fini(&fixture->transfers);
    ev_loop_destroy(fixture->loop);
    if (fixture->peer >= 0)
        (void)close(fixture->peer);
    buffer_fini(&fixture->heard);
    mem_free(fixture);
    return 0;
}

/* One turn of a loop, with what there is. */
static void turn(struct fixture *fixture)
{
    (void)ev_run(fixture->loop, EVRUN_NOWAIT);
    (void)connections_process_resumed(&fixture->set);
    connections_flush(&fixture->set);
    transfer_queue_send(&fixture->transfers);
    connections_reap(&fixture->set);
    (void)connections_next_turn(&fixture->set);
}

static void say(struct fixture *fixture, const char *text)
{
    struct buffer frame = {0};

    frame_append(&frame, bytes_of_string(text));
    assert_int_equal(write(fixture->peer, frame.data, frame.size), frame.size);
    buffer_fini(&frame);
}

static void assert_heard(struct fixture *fixture, const char *expected)
{
    assert_int_equal(fixture->heard.size, strlen(expected));
    if (*expected)
        assert_memory_equal(fixture->heard.data, expected, strlen(expected));
}

/* Reads all there is at the peer; negative: nothing, 0: the end. */
static ssize_t drain(struct fixture *fixture)
{
    static uint8_t bytes[BIG];

    return read(fixture->peer, bytes, sizeof(bytes));
}

static void test_hands_on_what_arrives(void **state)
{
    struct fixture *fixture = *state;

    say(fixture, "one");
    say(fixture, "two");
    turn(fixture);
    assert_heard(fixture, "onetwo");
    assert_int_equal(fixture->connection->partial_since_ms, 0);
}

static void test_sends_of_a_turn_leave_in_one_write(void **state)
{
    struct fixture *fixture = *state;
    uint8_t got[64];

    connection_send_frame(fixture->connection, bytes_of_string("one"));
    connection_send_frame(fixture->connection, bytes_of_string("two"));
    assert_int_equal(read(fixture->peer, got, sizeof(got)), -1);
    turn(fixture);
    assert_int_equal(read(fixture->peer, got, sizeof(got)), 14);
    assert_memory_equal(got, "\0\0\0\3one\0\0\0\3two", 14);
}

static void test_a_large_message_leaves_at_once_but_passes_no_other(void **state)
{
    enum { LARGE = 40000 };
    static uint8_t bytes[BIG], got[BIG + LARGE + 1];
    struct fixture *fixture = *state;
    size_t size = 0;

    for (size_t i = 0; i < sizeof(bytes); i++)
        bytes[i] = (uint8_t)(i * i / 7);
    connection_send(fixture->connection, bytes_of(bytes, LARGE));
    assert_int_equal(drain(fixture), LARGE);
    connection_send(fixture->connection, bytes_of(bytes, BIG)); /* more than the socket takes */
    size = (size_t)read(fixture->peer, got, sizeof(got));
    assert_in_range(size, 1, BIG - 1);
    connection_send(fixture->connection, bytes_of(bytes, LARGE));
    for (unsigned i = 0; i < 1000 && size < BIG + LARGE; i++) {
        const ssize_t more = read(fixture->peer, got + size, sizeof(got) - size);

        size += (size_t)MAX(more, 0);
        turn(fixture);
    }
    assert_int_equal(size, BIG + LARGE);
    assert_true(bytes_equal(bytes_of(got, BIG), bytes_of(bytes, BIG)));
    assert_true(bytes_equal(bytes_of(got + BIG, LARGE), bytes_of(bytes, LARGE)));
    assert_int_equal(fixture->set.traffic.sent_bytes, BIG + 2 * LARGE);
}

static void test_a_pause_holds_back_what_has_arrived(void **state)
{
    struct fixture *fixture = *state;

    fixture->pause_at = 1;
    say(fixture, "one");
    say(fixture, "two");
    turn(fixture);
    say(fixture, "three");
    turn(fixture);
    assert_heard(fixture, "one");
    connection_resume(fixture->connection);
    turn(fixture);
    turn(fixture);
    assert_heard(fixture, "onetwothree");
}

static void test_who_took_its_share_of_a_turn_goes_on_in_the_next(void **state)
{
    struct fixture *fixture = *state;

    fixture->set.share_us = 0; /* looked at after every eighth message */
    for (unsigned i = 0; i < 40; i++)
        say(fixture, "x");
    (void)ev_run(fixture->loop, EVRUN_NOWAIT);
    (void)connections_process_resumed(&fixture->set);
    assert_int_equal(fixture->messages, 16);
    assert_false(ev_is_active(&fixture->connection->reader));
    connections_reap(&fixture->set);
    assert_true(connections_next_turn(&fixture->set)); /* nothing else would wake the loop */
    turn(fixture);
    assert_int_equal(fixture->messages, 32);
    turn(fixture);
    assert_int_equal(fixture->messages, 40);
    assert_false(connections_next_turn(&fixture->set));
    assert_true(ev_is_active(&fixture->connection->reader));
}

static void test_who_is_curbed_is_read_little_in_a_turn(void **state)
{
    struct fixture *fixture = *state;
    char text[101] = "";

    memset(text, 'x', 100);
    fixture->set.curbed = true;
    for (unsigned i = 0; i < 30; i++)
        say(fixture, text);
    turn(fixture);
    assert_int_equal(fixture->messages, 9); /* 1 KiB, with their sizes */
    fixture->set.curbed = false;
    turn(fixture);
    assert_int_equal(fixture->messages, 30);
}

static void test_a_peer_that_takes_nothing_is_read_no_more(void **state)
{
    struct fixture *fixture = *state;

    fixture->answer_size = BIG;
    for (unsigned i = 0; i < 4; i++)
        say(fixture, "x");
    turn(fixture);
    assert_int_equal(fixture->messages, 1);
    assert_true(fixture->connection->choked);
    turn(fixture);
    assert_int_equal(fixture->messages, 1);
    for (unsigned i = 0; i < 1000 && fixture->messages < 4; i++) {
        (void)drain(fixture);
        turn(fixture);
    }
    assert_int_equal(fixture->messages, 4);
}

static void test_too_much_output_ends_it(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *answer = mem_alloc(BIG);

    for (unsigned i = 0; i < OUTPUT_MAX / BIG + 2; i++)
        connection_send_frame(fixture->connection, bytes_of(answer, BIG));
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, ENOBUFS);
    turn(fixture);
    assert_null(connection_find(&fixture->set, fixture->id));
    mem_free(answer);
}

/* Another connection of the set, whose other end reads nothing. */
static struct connection *add_deaf(struct fixture *fixture, int *ret_peer)
{
    struct address address = address_ipv4(0x7f000001, 2);
    int pair[2];

    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    *ret_peer = pair[1];
    return connection_new(&fixture->set, pair[0], &address, CONNECTION_OPEN);
}

static void test_of_all_that_do_not_read_the_one_with_the_most_is_ended(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *answer = mem_alloc(BIG);
    int peers[2];
    uint64_t ids[] = {add_deaf(fixture, &peers[0])->id, add_deaf(fixture, &peers[1])->id};

    fixture->set.unsent_max = 4 * BIG;
    connection_send_frame(connection_find(&fixture->set, ids[0]), bytes_of(answer, BIG));
    for (unsigned i = 0; i < 2; i++)
        connection_send_frame(connection_find(&fixture->set, ids[1]), bytes_of(answer, BIG));
    turn(fixture); /* the sockets take a little of each */
    assert_int_equal(fixture->ended, 0);
    connection_send_frame(fixture->connection, bytes_of(answer, BIG));
    assert_int_equal(fixture->ended, 0);
    assert_false(ev_is_active(&fixture->connection->writer));
    connection_send_frame(fixture->connection, bytes_of(answer, BIG / 2));
    connection_send_frame(connection_find(&fixture->set, ids[0]), bytes_of(answer, BIG / 2));
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, ENOBUFS);
    turn(fixture);
    assert_null(connection_find(&fixture->set, ids[1]));
    assert_non_null(connection_find(&fixture->set, ids[0]));
    assert_non_null(connection_find(&fixture->set, fixture->id));
    connection_end(connection_find(&fixture->set, ids[0]), 0);
    connection_end(fixture->connection, 0);
    assert_int_equal(fixture->set.unsent, 0);
    (void)close(peers[0]);
    (void)close(peers[1]);
    mem_free(answer);
}

static void
test_of_all_that_begin_messages_the_one_that_holds_most_for_longest_is_ended(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *begun = mem_alloc(BIG);
    int peers[2];
    struct connection *small = add_deaf(fixture, &peers[0]), *large = add_deaf(fixture, &peers[1]);
    uint64_t ids[] = {small->id, large->id};

    begun[1] = 0x10; /* frames of 1 MiB */
    assert_int_equal(write(peers[0], begun, 30000), 30000);
    assert_int_equal(write(peers[1], begun, 60000), 60000);
    turn(fixture);
    assert_true(fixture->set.kept >= 90000);
    fixture->set.kept_max = fixture->set.kept + 40000;
    small->partial_since_ms -= 5000;
    assert_int_equal(write(fixture->peer, begun, 60000), 60000);
    turn(fixture);
    assert_null(connection_find(&fixture->set, ids[0]));
    assert_non_null(connection_find(&fixture->set, ids[1]));
    large->partial_since_ms -= 5000;
    fixture->set.kept_max = 65536; /* one alone may take more */
    assert_int_equal(write(fixture->peer, begun, 30000), 30000);
    turn(fixture);
    assert_null(connection_find(&fixture->set, ids[1]));
    assert_int_equal(fixture->error, ENOBUFS);
    assert_int_equal(fixture->connection->input.kept.size, 90000);
    assert_int_equal(fixture->set.kept, fixture->connection->input.kept.capacity);
    assert_int_equal(shutdown(fixture->peer, SHUT_WR), 0);
    turn(fixture);
    assert_int_equal(fixture->set.kept, 0);
    (void)close(peers[0]);
    (void)close(peers[1]);
    mem_free(begun);
}

static void test_what_waits_for_the_disk_counts_as_unsent(void **state)
{
    struct fixture *fixture = *state;

    connection_promise(fixture->connection, OUTPUT_PAUSE + 1);
    say(fixture, "one");
    turn(fixture);
    turn(fixture);
    assert_int_equal(fixture->messages, 0);
    assert_false(ev_is_active(&fixture->connection->writer)); /* there is nothing to write yet */
    connection_release_promise(fixture->connection, OUTPUT_PAUSE + 1);
    connection_send_frame(fixture->connection, bytes_of_string("answer"));
    turn(fixture);
    turn(fixture);
    assert_heard(fixture, "one");
    assert_int_equal(fixture->set.unsent, 0);
}

static void test_when_much_is_unsent_others_are_read_while_little_waits_for_them(void **state)
{
    struct fixture *fixture = *state;
    uint8_t *answer = mem_alloc(BIG);
    int peer;
    struct connection *deaf = add_deaf(fixture, &peer);

    connection_send_frame(deaf, bytes_of(answer, BIG));
    fixture->set.unsent_max = 2 * BIG - BIG / 2;
    fixture->answer_size = 256;
    for (unsigned i = 0; i < 100; i++)
        say(fixture, "x"); /* 25,600 bytes: below OUTPUT_PAUSE, which is 65,536 */
    turn(fixture);
    assert_true(fixture->messages < 25);
    for (unsigned i = 0; i < 1000 && fixture->messages < 100; i++) {
        (void)drain(fixture);
        turn(fixture);
    }
    assert_int_equal(fixture->messages, 100); /* who reads is served all the same */
    connection_end(deaf, 0);
    (void)close(peer);
    mem_free(answer);
}

static void test_a_peer_that_sends_no_more_still_reads(void **state)
{
    struct fixture *fixture = *state;

    say(fixture, "one");
    say(fixture, "two");
    assert_int_equal(write(fixture->peer, "\0\0", 2), 2); /* half a message */
    assert_int_equal(shutdown(fixture->peer, SHUT_WR), 0);
    turn(fixture);
    turn(fixture);
    assert_heard(fixture, "onetwo");
    assert_int_equal(fixture->finished, 1);
    assert_int_equal(fixture->ended, 0);
    turn(fixture);
    assert_int_equal(fixture->finished, 1);
    connection_send_frame(fixture->connection, bytes_of_string("answer"));
    connection_close(fixture->connection);
    turn(fixture);
    assert_int_equal(drain(fixture), FRAME_HEAD_SIZE + 6);
    turn(fixture);
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, 0);
}

static void test_closes_after_what_is_queued_has_left(void **state)
{
    struct fixture *fixture = *state;
    size_t received = 0;
    ssize_t got = -1;

    fixture->answer_size = BIG;
    fixture->close_at = 1;
    say(fixture, "one");
    say(fixture, "two");
    for (unsigned i = 0; i < 1000 && got != 0; i++) {
        turn(fixture);
        got = drain(fixture);
        received += got > 0 ? (size_t)got : 0;
    }
    assert_int_equal(got, 0);
    assert_int_equal(received, FRAME_HEAD_SIZE + BIG);
    assert_int_equal(fixture->messages, 1);
    assert_int_equal(fixture->ended, 0); /* lingers until the peer closes too */
    say(fixture, "unheard");
    turn(fixture);
    (void)close(fixture->peer);
    fixture->peer = -1;
    turn(fixture);
    turn(fixture);
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, 0);
    assert_heard(fixture, "one");
}

static void test_who_takes_what_is_left_may_take_its_time(void **state)
{
    struct fixture *fixture = *state;
    struct connection *connection = fixture->connection;

    fixture->answer_size = BIG;
    fixture->close_at = 1;
    say(fixture, "one");
    turn(fixture);
    connection->closing_since_ms = 1;
    assert_true(drain(fixture) > 0);
    turn(fixture);
    assert_true(connection->closing_since_ms > 1);
    connections_sweep(&fixture->set, connection->closing_since_ms + 20000);
    assert_int_equal(fixture->ended, 0);
    connections_sweep(&fixture->set, connection->closing_since_ms + 40000);
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, ETIMEDOUT);
}

static void test_garbage_is_answered_and_closed(void **state)
{
    struct fixture *fixture = *state;
    uint8_t got[64];

    say(fixture, "one");
    assert_int_equal(write(fixture->peer, "\0\0\0\0garbage", 11), 11);
    turn(fixture);
    assert_heard(fixture, "one");
    assert_int_equal(fixture->refused, 1);
    assert_int_equal(read(fixture->peer, got, sizeof(got)), 6);
    assert_int_equal(read(fixture->peer, got, sizeof(got)), 0);
    say(fixture, "two");
    turn(fixture);
    assert_heard(fixture, "one");
    assert_int_equal(fixture->refused, 1);
}

static void test_ends_once_even_among_its_own_messages(void **state)
{
    struct fixture *fixture = *state;

    fixture->end_at = 1;
    say(fixture, "one");
    say(fixture, "two");
    turn(fixture);
    turn(fixture);
    assert_heard(fixture, "one");
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->set.count, 0);
    assert_null(connection_find(&fixture->set, fixture->id));
}

static void test_an_id_is_never_used_again(void **state)
{
    struct fixture *fixture = *state;
    struct address address = address_ipv4(0x7f000001, 1);
    struct connection *second;
    int pair[2];

    connection_end(fixture->connection, 0);
    connections_reap(&fixture->set);
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    second = connection_new(&fixture->set, pair[0], &address, CONNECTION_OPEN);
    assert_int_equal((uint32_t)second->id, (uint32_t)fixture->id);
    assert_int_not_equal(second->id, fixture->id);
    assert_null(connection_find(&fixture->set, fixture->id));
    assert_ptr_equal(connection_find(&fixture->set, second->id), second);
    (void)close(pair[1]);
}

static void test_a_message_must_not_take_for_ever(void **state)
{
    struct fixture *fixture = *state;
    uint64_t since;

    connections_sweep(&fixture->set, UINT64_MAX / 2); /* an idle one may stay */
    assert_int_equal(fixture->ended, 0);
    assert_int_equal(write(fixture->peer, "\0\0\0\5ab", 6), 6);
    turn(fixture);
    since = fixture->connection->partial_since_ms;
    assert_int_not_equal(since, 0);
    assert_int_equal(write(fixture->peer, "c", 1), 1);
    turn(fixture);
    assert_int_equal(fixture->connection->partial_since_ms, since);
    connections_sweep(&fixture->set, since + 1000);
    assert_int_equal(fixture->ended, 0);
    connections_sweep(&fixture->set, since + 60000);
    assert_int_equal(fixture->ended, 1);
    assert_int_equal(fixture->error, ETIMEDOUT);
}

/* The second read first tells the message's size, so that the connection must wait for a grant.
 * The same read then brings all the bytes that the grant would be for. */
static void test_a_message_may_arrive_while_it_waits_for_its_grant(void **state)
{
    static const uint8_t content[64 << 10];
    struct fixture *fixture = *state;
    struct buffer frame = {0};

    frame_append(&frame, bytes_of(content, sizeof(content)));
    fixture->set.intake = 0;
    connection_receive(fixture->connection, bytes_of(frame.data, 1));
    connection_receive(fixture->connection, bytes_of(frame.data + 1, frame.size - 1));
    buffer_fini(&frame);
    assert_int_equal(fixture->set.waiting.count, 1);

    fixture->set.intake = UINT64_MAX;
    turn(fixture);
    turn(fixture);
    assert_int_equal(fixture->heard.size, sizeof(content));
    assert_int_equal(fixture->set.granted, 0);
    say(fixture, "next");
    turn(fixture);
    assert_int_equal(fixture->messages, 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_hands_on_what_arrives),
        TEST(test_sends_of_a_turn_leave_in_one_write),
        TEST(test_a_large_message_leaves_at_once_but_passes_no_other),
        TEST(test_a_pause_holds_back_what_has_arrived),
        TEST(test_who_took_its_share_of_a_turn_goes_on_in_the_next),
        TEST(test_who_is_curbed_is_read_little_in_a_turn),
        TEST(test_a_peer_that_takes_nothing_is_read_no_more),
        TEST(test_too_much_output_ends_it),
        TEST(test_of_all_that_do_not_read_the_one_with_the_most_is_ended),
        TEST(test_of_all_that_begin_messages_the_one_that_holds_most_for_longest_is_ended),
        TEST(test_what_waits_for_the_disk_counts_as_unsent),
        TEST(test_when_much_is_unsent_others_are_read_while_little_waits_for_them),
        TEST(test_a_peer_that_sends_no_more_still_reads),
        TEST(test_closes_after_what_is_queued_has_left),
        TEST(test_who_takes_what_is_left_may_take_its_time),
        TEST(test_garbage_is_answered_and_closed),
        TEST(test_ends_once_even_among_its_own_messages),
        TEST(test_an_id_is_never_used_again),
        TEST(test_a_message_must_not_take_for_ever),
        TEST(test_a_message_may_arrive_while_it_waits_for_its_grant),
#undef TEST
    };

    return run_on_both_paths(tests, ARRAY_SIZE(tests));
}
