/* SPDX-License-Identifier: Apache-2.0
 *
 * The control's driver around a core of the test's own, over loopback. */
#include "node/io/loop/control_loop.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

enum { TICKS_MAX = 5000 };

struct control {
    void (*on)(struct control *control, const struct event *event, struct effects *effects);
    struct control_loop *loop;
    uint64_t wake_ms;
    unsigned ticks;
    unsigned seen[EVENT_TOLD + 1];
    bool done;
};

struct fixture {
    struct control_loop loop;
    struct data_dir data;
    struct config_list seeds;
    struct identity identity;
    struct sealing sealing;
    struct mailbox other; /* of a loop that only listens */
    unsigned mails[MAIL_ENDED + 1];
    struct post post;
    struct control control;
};

static void add(struct effects *effects, struct effect effect, const char *text)
{
    effects_add(effects, &effect, bytes_of_string(text));
}

void control_step(struct control *control, const struct event *event, struct effects *effects)
{
    bool was_done = control->done;

    control->seen[event->kind]++;
    if (event->kind == EVENT_TICK)
        assert_true(control->ticks++ < TICKS_MAX);
    control->wake_ms = event->now_ms + 1;
    control->on(control, event, effects);
    if (control->done && !was_done)
        add(effects, (struct effect){.kind = EFFECT_STOPPED}, "");
}

void control_note_aside(struct control *, bool has_aside)
{
    assert_false(has_aside);
}

uint64_t control_wake_ms(const struct control *control)
{
    return control->wake_ms;
}

bool control_allows_keys(const struct control *, const uint32_t *, unsigned,
                         char ret_why[static NODE_ERROR_SIZE])
{
    ret_why[0] = '\0';
    return true;
}

static void take_mail(struct mailbox *mailbox, const struct mail *mail)
{
    CONTAINER_OF(mailbox, struct fixture, other)->mails[mail->kind]++;
}

static int setup(void **state)
{
    static const uint8_t secret[IDENTITY_KEY_SIZE] = {5};
    struct fixture *fixture = mem_alloc(sizeof(*fixture));
    struct control_loop_options options = {.node_address = address_ipv4(0x7f000001, 0),
                                           .stop_timeout_ms = 1000,
                                           .seeds = &fixture->seeds,
                                           .data = &fixture->data,
                                           .sealing = &fixture->sealing,
                                           .post = &fixture->post};
    char error[NODE_ERROR_SIZE];

    assert_int_equal(hash_start(), 0);
    assert_int_equal(identity_init(&fixture->identity, "a", secret), 0);
    fixture->sealing =
        (struct sealing){.cluster_name = bytes_of_string("test"), .identity = &fixture->identity};
    key_ring_insecure(&fixture->sealing.ring, fixture->sealing.cluster_name);
    fixture->data = (struct data_dir){.directory = -1, .store = -1, .lock = -1};
    assert_int_equal(control_loop_init(&fixture->loop, &options, error), 0);
    mailbox_init(&fixture->other, fixture->loop.ev, take_mail);
    fixture->post = (struct post){2, {&fixture->loop.mailbox, &fixture->other}};
    fixture->control.loop = &fixture->loop;
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    mailbox_fini(&fixture->other);
    control_loop_fini(&fixture->loop);
    mem_free(fixture);
    return 0;
}

static int run(struct fixture *fixture,
               void (*on)(struct control *control, const struct event *event,
                          struct effects *effects))
{
    int exit_code;

    fixture->control.on = on;
    exit_code = control_loop_run(&fixture->loop, &fixture->control);
    ev_prepare_stop(fixture->loop.ev, &fixture->loop.prepare);
    (void)ev_run(fixture->loop.ev, EVRUN_NOWAIT); /* what was posted last */
    return exit_code;
}

static void on_datagram(struct control *control, const struct event *event, struct effects *effects)
{
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);

    if (event->kind == EVENT_START) {
        assert_int_equal(getsockname(control->loop->datagram.fd, (struct sockaddr *)&socket, &size),
                         0);
        add(effects, (struct effect){.kind = EFFECT_DATAGRAM, .address = net_from_socket(&socket)},
            "gossip");
        add(effects, (struct effect){.kind = EFFECT_TELL, .to = MACHINE_LOOP}, "note");
    } else if (event->kind == EVENT_DATAGRAM) {
        assert_true(bytes_equal(event->bytes, bytes_of_string("gossip")));
        control->done = true;
    }
}

static void test_datagrams_and_notes_come_and_go(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_datagram), 0);
    assert_int_equal(fixture->mails[MAIL_NOTE], 1);
    assert_int_equal(fixture->mails[MAIL_END], 0);
}

static void on_stop(struct control *control, const struct event *event, struct effects *)
{
    if (event->kind == EVENT_TICK && control->ticks == 1)
        (void)raise(SIGTERM);
    control->done = event->kind == EVENT_STOP;
}

static void test_a_signal_asks_the_core_to_stop(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_stop), 0);
    assert_int_equal(fixture->mails[MAIL_CLOSE_PORT], 1);
}

static void on_stop_hang(struct control *control, const struct event *event,
                         struct effects *effects)
{
    on_stop(control, event, effects);
    if (control->done)
        (void)raise(SIGTERM); /* nobody gets to look at it */
    if (control->done)
        _Exit(EXIT_SUCCESS);
}

/* A process of its own. */
static int exit_code_of(void (*life)(struct fixture *fixture), struct fixture *fixture)
{
    pid_t pid = fork();
    int status = 0;

    assert_true(pid >= 0);
    if (pid == 0) {
        ev_loop_fork(fixture->loop.ev);
        life(fixture);
        _Exit(EXIT_SUCCESS);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void hang_in_control(struct fixture *fixture)
{
    (void)run(fixture, on_stop_hang);
}

static void hang_behind_it(struct fixture *fixture)
{
    (void)run(fixture, on_stop);
    (void)raise(SIGTERM);
}

static void last_too_long(struct fixture *fixture)
{
    (void)run(fixture, on_datagram);
    (void)raise(SIGALRM);
}

static void test_a_second_signal_or_time_ends_what_hangs(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(exit_code_of(hang_in_control, fixture), EXIT_FAILURE);
    assert_int_equal(exit_code_of(hang_behind_it, fixture), EXIT_FAILURE);
    assert_int_equal(exit_code_of(last_too_long, fixture), EXIT_FAILURE);
    assert_int_equal(run(fixture, on_stop), 0);
}

static void on_hangup(struct control *control, const struct event *event, struct effects *)
{
    if (event->kind == EVENT_TICK && control->ticks == 1)
        (void)raise(SIGHUP);
    control->done = control->ticks == 5;
}

static void test_a_hangup_ends_nothing(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_hangup), 0);
    assert_int_equal(fixture->control.seen[EVENT_STOP], 0);
    assert_int_equal(fixture->mails[MAIL_KEYS], 0); /* an insecure node has none to read */
}

static void on_replace(struct control *, const struct event *event, struct effects *effects)
{
    if (event->kind != EVENT_TICK)
        return;
    add(effects, (struct effect){.kind = EFFECT_FILE_REPLACE, .file = NODE_FILE_CLUSTER}, "text");
    add(effects, (struct effect){.kind = EFFECT_TELL, .to = MACHINE_LOOP}, "lie");
}

static void test_a_file_that_cannot_be_replaced_ends_all_first(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_replace), EXIT_FAILURE);
    assert_int_equal(fixture->mails[MAIL_NOTE], 0);
    assert_int_equal(fixture->mails[MAIL_END], 1);
}

static void on_nothing(struct control *control, const struct event *event, struct effects *)
{
    if (event->kind == EVENT_START)
        mailbox_post(&control->loop->mailbox,
                     &(struct mail){.kind = MAIL_ENDED, .from = MACHINE_LOOP, .code = 3});
}

static void test_a_loop_that_cannot_go_on_ends_all(void **state)
{
    struct fixture *fixture = *state;

    assert_int_equal(run(fixture, on_nothing), 3);
    assert_int_equal(fixture->mails[MAIL_END], 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_datagrams_and_notes_come_and_go),
        TEST(test_a_signal_asks_the_core_to_stop),
        TEST(test_a_second_signal_or_time_ends_what_hangs),
        TEST(test_a_hangup_ends_nothing),
        TEST(test_a_file_that_cannot_be_replaced_ends_all_first),
        TEST(test_a_loop_that_cannot_go_on_ends_all),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
