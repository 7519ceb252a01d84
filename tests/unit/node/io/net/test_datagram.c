/* SPDX-License-Identifier: Apache-2.0
 *
 * Two nodes' datagrams over loopback in one loop, and a stranger's socket. */
#include "node/io/net/datagram.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { TURNS_MAX = 20000, FLOOD = 200, ANSWERS_MAX = 20 /* ten a second, in two seconds */ };

struct side {
    struct feed feed;
    struct datagram datagram;
    struct identity identity;
    struct sealing sealing;
    unsigned heard, refused;
    struct buffer last;
};

struct fixture {
    struct ev_loop *loop;
    ev_timer ticker; /* so that a turn ends even if nothing comes */
    struct side a, b;
    int stranger;
};

static void on_event(struct feed *feed, struct event *event)
{
    struct side *side = CONTAINER_OF(feed, struct side, feed);

    if (event->kind == EVENT_REFUSED) {
        assert_true(event->address.port != 0 && event->bytes.size > 0);
        side->refused++;
        return;
    }
    assert_int_equal(event->kind, EVENT_DATAGRAM);
    side->heard++;
    buffer_clear(&side->last);
    buffer_append(&side->last, event->bytes.data, event->bytes.size);
}

static struct address address_of(int fd)
{
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);

    assert_int_equal(getsockname(fd, (struct sockaddr *)&socket, &size), 0);
    return net_from_socket(&socket);
}

static void side_init(struct side *side, struct ev_loop *loop, uint8_t number)
{
    static const uint8_t key[CLUSTER_KEY_SIZE] = {1};
    uint8_t secret[IDENTITY_KEY_SIZE] = {number};
    struct address any = address_ipv4(0x7f000001, 0);

    side->feed.event = on_event;
    assert_int_equal(identity_init(&side->identity, "n", secret), 0);
    side->sealing = (struct sealing){
        .cluster_name = bytes_of_string("test"), .identity = &side->identity, .run = number};
    assert_int_equal(key_ring_add(&side->sealing.ring, key), 0);
    assert_int_equal(datagram_init(&side->datagram, &any, loop, &side->feed, &side->sealing), 0);
    datagram_start(&side->datagram);
}

static void side_fini(struct side *side)
{
    datagram_fini(&side->datagram);
    buffer_fini(&side->last);
}

static void on_tick(struct ev_loop *, ev_timer *, int)
{
}

static int setup(void **state)
{
    struct fixture *fixture = mem_alloc(sizeof(*fixture));
    struct sockaddr_storage any;
    struct address address = address_ipv4(0x7f000001, 0);
    socklen_t size = net_to_socket(&address, AF_INET, &any);

    assert_int_equal(hash_start(), 0);
    fixture->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    ev_timer_init(&fixture->ticker, on_tick, 0.001, 0.001);
    ev_timer_start(fixture->loop, &fixture->ticker);
    side_init(&fixture->a, fixture->loop, 1);
    side_init(&fixture->b, fixture->loop, 2);
    fixture->stranger = socket(AF_INET, SOCK_DGRAM, 0);
    assert_int_equal(bind(fixture->stranger, (const struct sockaddr *)&any, size), 0);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    side_fini(&fixture->a);
    side_fini(&fixture->b);
    (void)close(fixture->stranger);
    ev_loop_destroy(fixture->loop);
    mem_free(fixture);
    return 0;
}

#define TURN_UNTIL(fixture, condition)                                                             \
    do {                                                                                           \
        unsigned turns_ = 0;                                                                       \
        while (!(condition)) {                                                                     \
            assert_true(turns_++ < TURNS_MAX);                                                     \
            (void)ev_run((fixture)->loop, EVRUN_ONCE);                                             \
        }                                                                                          \
    } while (0)

static void send_to_b(struct fixture *fixture, const char *text)
{
    struct address to = address_of(fixture->b.datagram.fd);

    datagram_send(&fixture->a.datagram, &to, bytes_of_string(text));
}

static void stranger_sends(struct fixture *fixture, struct bytes bytes)
{
    struct address address = address_of(fixture->b.datagram.fd);
    struct sockaddr_storage to;
    socklen_t size = net_to_socket(&address, AF_INET, &to);

    assert_int_equal(
        sendto(fixture->stranger, bytes.data, bytes.size, 0, (const struct sockaddr *)&to, size),
        bytes.size);
}

/* What the stranger hears; the answer to its last datagram is there before the call ends. */
static ssize_t stranger_hears(struct fixture *fixture, uint8_t bytes[static 64])
{
    return recv(fixture->stranger, bytes, 64, MSG_DONTWAIT);
}

static void test_what_is_sent_is_heard(void **state)
{
    struct fixture *fixture = *state;

    send_to_b(fixture, "gossip");
    TURN_UNTIL(fixture, fixture->b.heard == 1);
    assert_true(bytes_equal(buffer_bytes(&fixture->b.last), bytes_of_string("gossip")));
    assert_int_equal(fixture->b.datagram.unopened, 0);
}

static void test_nothing_is_sent_in_the_clear(void **state)
{
    struct fixture *fixture = *state;
    struct address to = address_of(fixture->stranger);
    uint8_t got[64];

    datagram_send(&fixture->a.datagram, &to, bytes_of_string("gossip"));
    assert_int_equal(stranger_hears(fixture, got), 6 + SEAL_OVERHEAD);
    assert_null(memmem(got, 6 + SEAL_OVERHEAD, "gossip", 6));
}

static void test_another_key_is_refused_and_both_know(void **state)
{
    static const uint8_t other[CLUSTER_KEY_SIZE] = {2};
    struct fixture *fixture = *state;

    fixture->a.sealing.ring = (struct key_ring){0};
    assert_int_equal(key_ring_add(&fixture->a.sealing.ring, other), 0);
    send_to_b(fixture, "gossip");
    TURN_UNTIL(fixture,
               fixture->a.datagram.unopened == 1); /* b's refusal, which it does not answer */
    for (unsigned i = 0; i < 20; i++)
        (void)ev_run(fixture->loop, EVRUN_ONCE);
    assert_int_equal(fixture->b.heard + fixture->a.heard, 0);
    assert_int_equal(fixture->b.datagram.unopened, 1);
    assert_int_equal(fixture->b.datagram.refusals, 1);
    assert_int_equal(fixture->a.datagram.refusals, 0);
}

static void test_a_key_that_is_added_is_understood_at_once(void **state)
{
    static const uint8_t other[CLUSTER_KEY_SIZE] = {2};
    struct fixture *fixture = *state;

    fixture->a.sealing.ring = (struct key_ring){0};
    assert_int_equal(key_ring_add(&fixture->a.sealing.ring, other), 0);
    assert_int_equal(key_ring_add(&fixture->b.sealing.ring, other), 0);
    send_to_b(fixture, "gossip");
    TURN_UNTIL(fixture, fixture->b.heard == 1);
}

static void test_another_cluster_is_refused(void **state)
{
    struct fixture *fixture = *state;

    seal_init(&fixture->a.datagram.seal, bytes_of_string("other"), 1, 1);
    send_to_b(fixture, "gossip");
    TURN_UNTIL(fixture, fixture->b.datagram.unopened == 1);
    assert_int_equal(fixture->b.heard, 0);
}

static void test_a_stranger_gets_fewer_bytes_than_it_sent(void **state)
{
    struct fixture *fixture = *state;
    uint8_t sent[SEAL_REFUSAL_SIZE_MAX] = {1}, got[64];
    ssize_t size = -1;

    stranger_sends(fixture, bytes_of(sent, sizeof(sent) - 1));
    TURN_UNTIL(fixture, fixture->b.datagram.unopened == 1);
    assert_int_equal(stranger_hears(fixture, got), -1);
    stranger_sends(fixture, bytes_of(sent, sizeof(sent)));
    TURN_UNTIL(fixture, (size = stranger_hears(fixture, got)) > 0);
    assert_true((size_t)size <= sizeof(sent));
    assert_int_equal(got[0], SEAL_REFUSAL_VERSION);
    stranger_sends(fixture, bytes_of(got, (size_t)size));
    TURN_UNTIL(fixture, fixture->b.datagram.unopened == 3);
    assert_int_equal(stranger_hears(fixture, got), -1);
}

static void test_a_refusal_is_not_answered(void **state)
{
    struct fixture *fixture = *state;
    const struct key_ring four = {.count = 4, .at = {{.id = 1}, {.id = 2}, {.id = 3}, {.id = 4}}};
    CLEANUP(buffer_fini) struct buffer refusal = {0};
    uint8_t got[64];

    seal_refuse(&four, SEAL_E_KEY, &refusal);
    assert_int_equal(refusal.size, SEAL_REFUSAL_SIZE_MAX);
    stranger_sends(fixture, buffer_bytes(&refusal));
    TURN_UNTIL(fixture, fixture->b.datagram.unopened == 1);
    assert_int_equal(stranger_hears(fixture, got), -1);
}

static void wait_unopened(struct fixture *fixture, unsigned count)
{
    TURN_UNTIL(fixture, fixture->b.datagram.unopened == count);
}

static void stranger_floods(struct fixture *fixture)
{
    uint8_t sent[64] = {1};

    for (unsigned i = 0; i < FLOOD; i++) {
        stranger_sends(fixture, bytes_of(sent, sizeof(sent)));
        wait_unopened(fixture, i + 1);
    }
}

static void test_a_flood_is_answered_at_a_bounded_rate(void **state)
{
    struct fixture *fixture = *state;
    uint8_t got[64];
    unsigned answers = 0;

    stranger_floods(fixture);
    while (stranger_hears(fixture, got) > 0)
        answers++;
    assert_in_range(answers, 1, ANSWERS_MAX);
}

static void test_an_empty_datagram_is_no_news(void **state)
{
    struct fixture *fixture = *state;

    stranger_sends(fixture, bytes_of(NULL, 0));
    send_to_b(fixture, "");
    send_to_b(fixture, "gossip");
    TURN_UNTIL(fixture, fixture->b.heard > 0);
    assert_int_equal(fixture->b.last.size, 6);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_what_is_sent_is_heard),
        TEST(test_nothing_is_sent_in_the_clear),
        TEST(test_another_key_is_refused_and_both_know),
        TEST(test_a_key_that_is_added_is_understood_at_once),
        TEST(test_another_cluster_is_refused),
        TEST(test_a_stranger_gets_fewer_bytes_than_it_sent),
        TEST(test_a_refusal_is_not_answered),
        TEST(test_a_flood_is_answered_at_a_bounded_rate),
        TEST(test_an_empty_datagram_is_no_news),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
