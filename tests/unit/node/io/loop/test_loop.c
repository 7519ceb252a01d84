/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver around a core of the test's own, over loopback and a directory of its own. The core
 * plays the other ends too: what it sends to a socket comes back as an event. */
#include "node/io/loop/loop.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"
#include "tests/unit/node/io/net/both_paths.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { TICKS_MAX = 5000, RECEIVED_MAX = 256 };

struct node {
    void (*on)(struct node *node, const struct event *event, struct effects *effects);
    struct loop *loop;
    uint64_t wake_ms;
    bool has_work, refuses;
    unsigned ticks;
    int client; /* a socket of the test's, connected to the client port */
    char received[RECEIVED_MAX];
    size_t received_size;
    bool closed; /* the driver has closed it */
    unsigned seen[EVENT_TOLD + 1];
    uint64_t links[2];
    bool done;
};

struct fixture {
    struct loop loop;
    struct data_dir data;
    struct identity identity;
    struct sealing sealing;
    struct mailbox control; /* what the loop tells the control */
    struct post post;
    struct node node;
    char path[64];
};

/* [0, 1, "ping", []] */
static const uint8_t ping[] = {0x94, 0, 1, 0xa4, 'p', 'i', 'n', 'g', 0x90};

static void add(struct effects *effects, struct effect effect, const char *text)
{
    effects_add(effects, &effect, bytes_of_string(text));
}

/* Takes what has arrived at the client. */
static void receive(struct node *node)
{
    ssize_t got = recv(node->client, node->received + node->received_size,
                       RECEIVED_MAX - 1 - node->received_size, MSG_DONTWAIT);

    if (got > 0)
        node->received_size += (size_t)got;
    node->closed = node->closed || got == 0;
}

void node_step(struct node *node, const struct event *event, struct effects *effects)
{
    bool was_done = node->done;

    node->seen[event->kind]++;
    if (event->kind == EVENT_TICK) {
        assert_true(node->ticks++ < TICKS_MAX);
        receive(node);
    }
    node->wake_ms = event->now_ms + 1;
    node->on(node, event, effects);
    if (node->done && !was_done) {
        (void)shutdown(node->client, SHUT_WR); /* so that the driver need not wait for it */
        add(effects, (struct effect){.kind = EFFECT_STOPPED}, "");
    }
}

uint64_t node_wake_ms(const struct node *node)
{
    return node->wake_ms;
}

bool node_has_work(const struct node *node)
{
    return node->has_work;
}

bool node_refuses(const struct node *node)
{
    return node->refuses;
}

uint64_t node_intake_bytes(const struct node *)
{
    return UINT64_MAX;
}

const struct buffer_limits *node_buffer_limits(const struct node *)
{
    static struct buffer_limits limits;

    limits = buffer_limits_of(&(struct node_config){.loops = 1}, 0);
    return &limits;
}

static struct address address_of(int fd)
{
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);

    assert_int_equal(getsockname(fd, (struct sockaddr *)&socket, &size), 0);
    return net_from_socket(&socket);
}

static int connect_client(struct loop *loop)
{
    struct address address = address_of(loop->clients.listener.fd);
    struct sockaddr_storage to;
    socklen_t size = net_to_socket(&address, AF_INET, &to);
    int fd = socket(AF_INET, SOCK_STREAM, 0);

    assert_int_equal(connect(fd, (const struct sockaddr *)&to, size), 0);
    return fd;
}

static int setup(void **state)
{
    static const uint8_t secret[IDENTITY_KEY_SIZE] = {5};
    struct fixture *fixture = mem_alloc(sizeof(*fixture));
    struct loop_options options = {.node_address = address_ipv4(0x7f000001, 0),
                                   .client_address = address_ipv4(0x7f000001, 0),
                                   .clients = {.connections_max = 10},
                                   .segment_bytes = 1 << 16,
                                   .ring = test_ring,
                                   .data = &fixture->data,
                                   .sealing = &fixture->sealing,
                                   .post = &fixture->post};
    char error[NODE_ERROR_SIZE];

    assert_int_equal(hash_start(), 0);
    assert_int_equal(identity_init(&fixture->identity, "a", secret), 0);
    fixture->sealing =
        (struct sealing){.cluster_name = bytes_of_string("test"), .identity = &fixture->identity};
    key_ring_insecure(&fixture->sealing.ring, fixture->sealing.cluster_name);
    (void)snprintf(fixture->path, sizeof(fixture->path), "/tmp/shoal-test-loop-XXXXXX");
    assert_non_null(mkdtemp(fixture->path));
    assert_int_equal(data_dir_open(&fixture->data, fixture->path, true, error), 0);
    fixture->post = (struct post){2, {&fixture->control, &fixture->loop.mailbox}};
    assert_int_equal(loop_init(&fixture->loop, &options, error), 0);
    mailbox_init(&fixture->control, fixture->loop.ev, NULL); /* nobody takes it out */
    fixture->node.loop = &fixture->loop;
    fixture->node.client = connect_client(&fixture->loop);
    assert_int_equal(send(fixture->node.client, ping, sizeof(ping), 0), sizeof(ping));
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    static const char *const files[] = {"store/0000000000000001.log",
                                        "store/state",
                                        "store/spare-0",
                                        "store/spare-1",
                                        "store/spare-2",
                                        "store/spare-3",
                                        "lock"};
    struct fixture *fixture = *state;
    int directory;

    mailbox_fini(&fixture->control);
    assert_true(loop_fini(&fixture->loop));
    directory = open(fixture->path, O_RDONLY | O_DIRECTORY);
    data_dir_close(&fixture->data);
    (void)close(fixture->node.client);
    for (unsigned i = 0; i < ARRAY_SIZE(files); i++)
        (void)unlinkat(directory, files[i], 0);
    (void)unlinkat(directory, "store", AT_REMOVEDIR);
    (void)close(directory);
    assert_int_equal(rmdir(fixture->path), 0);
    mem_free(fixture);
    return 0;
}

static int run(struct fixture *fixture,
               void (*on)(struct node *node, const struct event *event, struct effects *effects))
{
    fixture->node.on = on;
    return loop_run(&fixture->loop, &fixture->node);
}

/* Writes at the end of the first turn that has a request; answers when that is synced. */
static void on_synced_answer(struct node *node, const struct event *event, struct effects *effects)
{
    struct after after = {.write = 1, .synced = true};

    if (event->kind == EVENT_CLIENT_BYTES) {
        assert_true(bytes_equal(event->bytes, bytes_of(ping, sizeof(ping))));
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from, .after = after},
            "late");
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from}, "soon");
    } else if (event->kind == EVENT_TURN_END && node->seen[EVENT_CLIENT_BYTES] == 1 &&
               node->seen[EVENT_WRITTEN] == 0) {
        add(effects, (struct effect){.kind = EFFECT_DISK_WRITE, .write = 1, .file = 1}, "data");
    } else if (event->kind == EVENT_SYNCED) {
        assert_int_equal(event->write, 1);
        receive(node);
        assert_null(strstr(node->received, "late"));
    }
    node->done = node->received_size == 8;
}

static void test_an_answer_waits_for_its_sync_and_others_do_not(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_synced_answer), 0);
    assert_string_equal(fixture->node.received, "soonlate");
    assert_int_equal(fixture->node.seen[EVENT_WRITTEN], 1);
    assert_int_equal(fixture->node.seen[EVENT_SYNCED], 1);
}

static void on_turn_end(struct node *node, const struct event *event, struct effects *effects)
{
    /* Each write is told within the turn, and the turn ends again: nothing waits for the loop. */
    if (event->kind == EVENT_TURN_END && node->seen[EVENT_WRITTEN] < 3) {
        assert_int_equal(node->seen[EVENT_TURN_END], node->seen[EVENT_WRITTEN] + 1);
        assert_int_equal(event->again, node->seen[EVENT_WRITTEN] > 0);
        assert_int_equal(node->seen[EVENT_TICK], 0);
        add(effects,
            (struct effect){
                .kind = EFFECT_DISK_WRITE, .write = node->seen[EVENT_WRITTEN] + 1, .file = 1},
            "data");
    }
    node->done = event->kind == EVENT_TICK;
}

static void test_a_turn_ends_again_until_nothing_arises(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_turn_end), 0);
    assert_int_equal(fixture->node.seen[EVENT_WRITTEN], 3);
}

static void on_read(struct node *node, const struct event *event, struct effects *effects)
{
    if (event->kind == EVENT_TURN_END && !event->again && node->seen[EVENT_DISK_READ] == 0)
        add(effects, (struct effect){.kind = EFFECT_DISK_READ, .to = 7, .file = 9, .size = 1}, "");
    if (event->kind == EVENT_DISK_READ) {
        assert_int_equal(event->from, 7);
        assert_int_equal(event->error, ENOENT);
        assert_int_equal(node->seen[EVENT_CLIENT_OPEN], 0); /* of this turn, it was the first */
    }
    node->done = event->kind == EVENT_TICK;
}

static void test_the_loop_does_not_wait_while_something_is_to_be_read(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_read), 0);
    assert_int_equal(fixture->node.seen[EVENT_DISK_READ], 1);
}

static void on_work(struct node *node, const struct event *event, struct effects *)
{
    node->wake_ms = UINT64_MAX; /* nothing else would end the wait */
    if (event->kind == EVENT_TURN_END)
        assert_false(event->again);
    node->has_work = node->seen[EVENT_TURN_END] < 10;
    node->done = !node->has_work;
}

static void test_turns_follow_each_other_while_there_is_work(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_work), 0);
    assert_in_range(fixture->node.seen[EVENT_TURN_END], 10, 12);
}

static void on_first_event(struct node *node, const struct event *event, struct effects *)
{
    if (event->kind == EVENT_START)
        assert_true(event->busy_us < event->now_ms * 1000 / 2);
    node->done = true;
}

/* Otherwise its first events would count as signs of a queue. */
static void test_a_new_loop_has_not_been_busy_since_the_machine_started(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_first_event), 0);
    assert_int_equal(fixture->node.seen[EVENT_START], 1);
}

static void on_held_close(struct node *node, const struct event *event, struct effects *effects)
{
    struct after after = {.write = 1, .synced = true};

    if (event->kind == EVENT_CLIENT_BYTES) {
        add(effects, (struct effect){.kind = EFFECT_DISK_WRITE, .write = 1, .file = 1}, "data");
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from, .after = after},
            "bye");
        add(effects, (struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = event->from}, "");
    }
    node->done = node->closed;
}

static void test_a_client_is_closed_after_its_held_answers(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_held_close), 0);
    assert_string_equal(fixture->node.received, "bye");
}

static void on_disk_failed(struct node *node, const struct event *event, struct effects *effects)
{
    struct after never = {.write = 9, .synced = false};

    if (event->kind == EVENT_CLIENT_BYTES) {
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from, .after = never},
            "lie");
        add(effects, (struct effect){.kind = EFFECT_DISK_FAILED}, "");
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from, .after = never},
            "lie");
        add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from}, "no");
    }
    assert_int_equal(deferred_count(&node->loop->deferred), 0);
    node->done = node->received_size > 0;
}

static void test_a_failed_disk_drops_what_waits_for_it(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_disk_failed), 0);
    assert_string_equal(fixture->node.received, "no");
}

static void on_links(struct node *node, const struct event *event, struct effects *effects)
{
    uint64_t self = node->loop->sealing.identity->node_id; /* it dials itself */
    if (event->kind == EVENT_START) {
        struct address address = address_of(node->loop->links.listener.fd);

        add(effects,
            (struct effect){.kind = EFFECT_LINK_OPEN, .to = self, .lane = 3, .address = address},
            "");
        address = address_of(node->client); /* nobody listens there */
        add(effects,
            (struct effect){.kind = EFFECT_LINK_OPEN, .to = 6, .lane = 2, .address = address}, "");
    } else if (event->kind == EVENT_LINK_UP) {
        assert_true(event->peer == self || event->peer == 0);
        assert_int_equal(event->proven, self);
        assert_int_equal(event->lane, event->peer ? 3 : 0);
        node->links[event->peer == self] = event->from;
        if (event->peer == self)
            add(effects, (struct effect){.kind = EFFECT_LINK_SEND, .to = event->from}, "question");
    } else if (event->kind == EVENT_LINK_BYTES && event->from == node->links[0]) {
        assert_true(bytes_equal(event->bytes, bytes_of_string("question")));
        add(effects, (struct effect){.kind = EFFECT_LINK_SEND, .to = event->from}, "answer");
        add(effects, (struct effect){.kind = EFFECT_LINK_CLOSE, .to = event->from}, "");
    } else if (event->kind == EVENT_LINK_BYTES) {
        assert_int_equal(event->from, node->links[1]);
        assert_true(bytes_equal(event->bytes, bytes_of_string("answer")));
    } else if (event->kind == EVENT_LINK_DOWN && event->peer == 6) {
        assert_int_equal(event->from, 0);
        assert_int_equal(event->error, ECONNREFUSED);
        assert_int_equal(event->lane, 2);
    } else if (event->kind == EVENT_LINK_DOWN && event->peer == self) {
        assert_int_equal(event->from, node->links[1]);
    }
    node->done = node->seen[EVENT_LINK_DOWN] == 3;
}

static void test_links_come_and_go(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_links), 0);
    assert_int_equal(fixture->node.seen[EVENT_LINK_UP], 2);
    assert_int_equal(fixture->node.seen[EVENT_LINK_BYTES], 2);
}

static void on_replace(struct node *node, const struct event *event, struct effects *effects)
{
    if (event->kind != EVENT_CLIENT_BYTES)
        return;
    (void)close(node->loop->data->store);
    node->loop->data->store = -1;
    add(effects, (struct effect){.kind = EFFECT_FILE_REPLACE, .file = NODE_FILE_STATE}, "text");
    add(effects, (struct effect){.kind = EFFECT_CLIENT_SEND, .to = event->from}, "lie");
}

static void test_a_file_that_cannot_be_replaced_ends_the_process_first(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_replace), EXIT_FAILURE);
    receive(&fixture->node);
    assert_string_equal(fixture->node.received, "");
}

/* What it tells itself comes back, in order, with orders between. */
static void on_mail(struct node *node, const struct event *event, struct effects *effects)
{
    struct mailbox *self = &node->loop->mailbox;

    if (event->kind == EVENT_CLIENT_BYTES) {
        add(effects, (struct effect){.kind = EFFECT_TELL, .to = MACHINE_LOOP}, "one");
        add(effects, (struct effect){.kind = EFFECT_TELL, .to = MACHINE_LOOP}, "two");
        mailbox_post(self, &(struct mail){.kind = MAIL_CLOSE_PORT});
    } else if (event->kind == EVENT_TOLD) {
        assert_int_equal(event->from, MACHINE_LOOP);
        assert_true(bytes_equal(event->bytes,
                                bytes_of_string(node->seen[EVENT_TOLD] == 1 ? "one" : "two")));
    }
    node->done = node->seen[EVENT_TOLD] == 2 && node->loop->clients.listener.fd < 0;
}

static void test_mail_arrives_in_order(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_mail), 0);
    receive(&fixture->node);
    assert_true(fixture->node.closed);
}

static void on_end(struct node *node, const struct event *event, struct effects *)
{
    if (event->kind != EVENT_CLIENT_BYTES)
        return;
    mailbox_post(&node->loop->mailbox, &(struct mail){.kind = MAIL_END});
}

static void test_an_order_ends_it_without_its_core(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_end), 0);
    assert_false(fixture->node.done);
    assert_int_equal(fixture->control.first->kind, MAIL_ENDED); /* which nobody has taken yet */
    assert_int_equal(fixture->control.first->from, MACHINE_LOOP);
}

static void on_pause(struct node *node, const struct event *event, struct effects *effects)
{
    if (event->kind == EVENT_CLIENT_BYTES) {
        node->links[0] = event->from;
        if (node->seen[EVENT_CLIENT_BYTES] == 1) {
            assert_int_equal(send(node->client, ping, sizeof(ping), 0), sizeof(ping));
            add(effects, (struct effect){.kind = EFFECT_CLIENT_PAUSE, .to = event->from}, "");
            node->ticks = 0;
        }
    } else if (event->kind == EVENT_TICK && node->ticks == 5) {
        assert_int_equal(node->seen[EVENT_CLIENT_BYTES], 1);
        add(effects, (struct effect){.kind = EFFECT_CLIENT_RESUME, .to = node->links[0]}, "");
    }
    node->done = node->seen[EVENT_CLIENT_BYTES] == 2;
}

static void test_a_paused_client_is_not_read(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_pause), 0);
}

static void on_refuse(struct node *node, const struct event *event, struct effects *)
{
    if (event->kind != EVENT_TICK)
        return;
    assert_int_equal(node->loop->clients.connections.curbed, node->refuses);
    node->refuses = node->ticks % 2 == 0;
    node->done = node->ticks == 5;
}

static void test_clients_are_curbed_while_the_core_refuses(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_refuse), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_an_answer_waits_for_its_sync_and_others_do_not),
        TEST(test_a_turn_ends_again_until_nothing_arises),
        TEST(test_the_loop_does_not_wait_while_something_is_to_be_read),
        TEST(test_turns_follow_each_other_while_there_is_work),
        TEST(test_a_new_loop_has_not_been_busy_since_the_machine_started),
        TEST(test_a_client_is_closed_after_its_held_answers),
        TEST(test_a_failed_disk_drops_what_waits_for_it),
        TEST(test_links_come_and_go),
        TEST(test_a_file_that_cannot_be_replaced_ends_the_process_first),
        TEST(test_mail_arrives_in_order),
        TEST(test_an_order_ends_it_without_its_core),
        TEST(test_a_paused_client_is_not_read),
        TEST(test_clients_are_curbed_while_the_core_refuses),
#undef TEST
    };

    return run_on_both_paths(tests, ARRAY_SIZE(tests));
}
