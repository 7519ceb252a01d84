/* SPDX-License-Identifier: Apache-2.0
 *
 * A mailbox into which two threads post. */
#include "node/io/loop/mailbox.h"
#include "proto/base/memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <unistd.h>

#include <cmocka.h>

enum { POSTERS = 2, MAILS = 500, SECONDS_MAX = 10 };

struct fixture {
    struct mailbox mailbox;
    struct ev_loop *ev;
    unsigned expected[POSTERS]; /* the next of each, by `from` */
    unsigned taken;
    bool answers; /* once, to itself, while it takes */
};

struct poster {
    struct fixture *fixture;
    unsigned from;
    pthread_t thread;
};

static void post(struct fixture *f, unsigned from, unsigned number)
{
    mailbox_post(&f->mailbox, &(struct mail){.kind = MAIL_NOTE,
                                             .from = from,
                                             .request = number,
                                             .bytes = bytes_of(&number, sizeof(number))});
}

static void take(struct mailbox *mailbox, const struct mail *mail)
{
    struct fixture *f = CONTAINER_OF(mailbox, struct fixture, mailbox);
    unsigned number;

    assert_int_equal(mail->bytes.size, sizeof(number));
    memcpy(&number, mail->bytes.data, sizeof(number));
    assert_int_equal(number, mail->request);
    assert_int_equal(number, f->expected[mail->from]++);
    f->taken++;
    if (f->answers) {
        f->answers = false;
        post(f, 1, 0);
    }
}

static int setup(void **state)
{
    struct fixture *f = test_calloc(1, sizeof(*f));

    f->ev = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    mailbox_init(&f->mailbox, f->ev, take);
    (void)alarm(SECONDS_MAX); /* what never comes ends the test */
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    mailbox_fini(&f->mailbox);
    ev_loop_destroy(f->ev);
    test_free(f);
    return 0;
}

static void *run_poster(void *argument)
{
    const struct poster *poster = argument;

    for (unsigned i = 0; i < MAILS; i++)
        post(poster->fixture, poster->from, i);
    return NULL;
}

static void test_mails_of_each_come_once_and_in_order(void **state)
{
    struct fixture *f = *state;
    struct poster posters[POSTERS];

    for (unsigned i = 0; i < POSTERS; i++) {
        posters[i] = (struct poster){.fixture = f, .from = i};
        assert_int_equal(pthread_create(&posters[i].thread, NULL, run_poster, &posters[i]), 0);
    }
    while (f->taken < POSTERS * MAILS) /* whoever posts into an empty one wakes it */
        (void)ev_run(f->ev, EVRUN_ONCE);
    for (unsigned i = 0; i < POSTERS; i++)
        assert_int_equal(pthread_join(posters[i].thread, NULL), 0);
    (void)ev_run(f->ev, EVRUN_NOWAIT);
    assert_int_equal(f->taken, POSTERS * MAILS);
}

static void test_what_is_posted_while_mails_are_taken_comes_next(void **state)
{
    struct fixture *f = *state;

    f->answers = true;
    post(f, 0, 0);
    post(f, 0, 1);
    while (f->taken < 3)
        (void)ev_run(f->ev, EVRUN_ONCE);
    assert_int_equal(f->expected[1], 1);
}

static void test_what_is_never_taken_is_freed(void **state)
{
    struct fixture *f = *state;

    post(f, 0, 0); /* the sanitizer looks */
    post(f, 0, 1);
    assert_int_equal(f->taken, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
        TEST(test_mails_of_each_come_once_and_in_order),
        TEST(test_what_is_posted_while_mails_are_taken_comes_next),
        TEST(test_what_is_never_taken_is_freed),
#undef TEST
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
