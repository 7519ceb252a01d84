/* SPDX-License-Identifier: Apache-2.0
 *
 * The admin port over loopback, with a source of the test's own. */
#include "node/io/admin/admin.h"
#include "node/io/admin/io_metrics.h"
#include "node/io/net/net.h"
#include "proto/base/memory.h"
#include "tests/unit/node/metrics/exposition_check.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

enum { TURNS_MAX = 10000, BIG_BODY_SIZE = 8 << 20 };

#define GET(path) "GET " path " HTTP/1.1\r\nHost: a\r\n\r\n"

struct fixture {
    struct admin_source source;
    struct config config;
    struct admin admin;
    struct ev_loop *loop;
    struct buffer got;
    bool ready;
    size_t body_size;
    uint64_t asked; /* the snapshot that has to be waited for; 0: none */
};

static uint64_t ask(struct admin_source *source, unsigned)
{
    struct fixture *f = CONTAINER_OF(source, struct fixture, source);

    return f->asked > 0 ? f->asked++ : 0;
}

static void show_metrics(struct admin_source *source, struct buffer *text)
{
    const struct fixture *f = CONTAINER_OF(source, struct fixture, source);

    for (size_t i = 0; i < f->body_size; i++)
        buffer_append_u8(text, 'm');
}

static bool show_ready(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE])
{
    (void)snprintf(ret_why, NODE_ERROR_SIZE, "it is tired");
    return CONTAINER_OF(source, struct fixture, source)->ready;
}

static void show_status(struct admin_source *, struct buffer *json)
{
    buffer_append(json, "{}", 2);
}

static int setup(void **state)
{
    struct address address = address_ipv4(0x7f000001, 0);
    struct fixture *f = test_calloc(1, sizeof(*f));

    f->source = (struct admin_source){
        .ask = ask, .metrics = show_metrics, .ready = show_ready, .status = show_status};
    f->body_size = 10;
    f->loop = ev_loop_new(EVBACKEND_EPOLL | EVFLAG_NOENV);
    config_init(&f->config, "a");
    assert_int_equal(admin_init(&f->admin, &address, &f->config.node, f->loop, &f->source), 0);
    admin_start(&f->admin);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    admin_fini(&f->admin);
    config_fini(&f->config);
    ev_loop_destroy(f->loop);
    buffer_fini(&f->got);
    test_free(f);
    return 0;
}

static int dial(struct fixture *f)
{
    struct sockaddr_storage socket_address = {0};
    socklen_t size = sizeof(socket_address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(getsockname(f->admin.listener.fd, (struct sockaddr *)&socket_address, &size),
                     0);
    assert_int_equal(connect(fd, (const struct sockaddr *)&socket_address, size), 0);
    return fd;
}

static void send_text(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

/* Runs the loop until the server has closed the connection; what it said is in f->got. */
static const char *received(struct fixture *f, int fd)
{
    static char bytes[65536];
    ssize_t got = -1;

    buffer_clear(&f->got);
    for (unsigned i = 0; i < TURNS_MAX && got != 0; i++) {
        (void)ev_run(f->loop, EVRUN_NOWAIT);
        got = recv(fd, bytes, sizeof(bytes), MSG_DONTWAIT);
        if (got > 0)
            buffer_append(&f->got, bytes, (size_t)got);
    }
    assert_int_equal(got, 0);
    buffer_append_u8(&f->got, 0);
    return (const char *)f->got.data;
}

static const char *exchange(struct fixture *f, const char *request)
{
    int fd = dial(f);
    const char *answer;

    send_text(fd, request);
    answer = received(f, fd);
    (void)close(fd);
    return answer;
}

static void test_each_page_is_shown(void **state)
{
    struct fixture *f = *state;

    assert_non_null(strstr(exchange(f, GET("/metrics")), "version=0.0.4; charset=utf-8\r\n"));
    assert_non_null(strstr((char *)f->got.data, "\r\n\r\nmmmmmmmmmm"));
    assert_non_null(strstr(exchange(f, GET("/status")), "application/json\r\n"));
    assert_non_null(strstr(exchange(f, GET("/healthz")), "HTTP/1.1 200 OK\r\n"));
    assert_non_null(strstr(exchange(f, GET("/x")), "HTTP/1.1 404 Not Found\r\n"));
    assert_non_null(strstr(exchange(f, GET("/metricsx")), "HTTP/1.1 404 "));
    assert_null(strstr(exchange(f, "HEAD /metrics HTTP/1.0\r\n\r\n"), "mmm"));
    assert_non_null(strstr((char *)f->got.data, "Content-Length: 10\r\n"));
    assert_non_null(strstr(exchange(f, "PUT / HTTP/1.1\r\n\r\n"), "Allow: GET, HEAD\r\n"));
}

static void test_readiness_is_told_with_its_reason(void **state)
{
    struct fixture *f = *state;

    assert_non_null(strstr(exchange(f, GET("/readyz")), "HTTP/1.1 503 "));
    assert_non_null(strstr((char *)f->got.data, "\r\n\r\nit is tired\n"));
    f->ready = true;
    assert_non_null(strstr(exchange(f, GET("/readyz")), "HTTP/1.1 200 "));
    assert_non_null(strstr((char *)f->got.data, "\r\n\r\nready\n"));
}

static void test_garbage_is_answered_with_400(void **state)
{
    struct fixture *f = *state;

    assert_non_null(strstr(exchange(f, "\x16\x03\x01\x02"), "HTTP/1.1 400 Bad Request\r\n"));
}

/* More than the socket takes at once; and whoever sends no more still hears everything. */
static void test_a_large_answer_reaches_one_who_sends_no_more(void **state)
{
    struct fixture *f = *state;
    int fd = dial(f);

    f->body_size = BIG_BODY_SIZE;
    send_text(fd, GET("/metrics"));
    assert_int_equal(shutdown(fd, SHUT_WR), 0);
    (void)received(f, fd);
    assert_true(f->got.size > BIG_BODY_SIZE);
    (void)close(fd);
}

static unsigned taken_places(const struct fixture *f)
{
    unsigned count = 0;

    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++)
        count += f->admin.connections[i].fd >= 0;
    return count;
}

static void test_whoever_holds_every_place_keeps_nobody_out(void **state)
{
    struct fixture *f = *state;
    int held[ADMIN_CONNECTIONS_MAX * 2];

    for (unsigned i = 0; i < ARRAY_SIZE(held); i++) {
        held[i] = dial(f);
        send_text(held[i], "GET / HT");
        (void)ev_run(f->loop, EVRUN_NOWAIT);
    }
    assert_int_equal(taken_places(f), ADMIN_CONNECTIONS_MAX);
    assert_non_null(strstr(exchange(f, GET("/healthz")), "HTTP/1.1 200 "));
    assert_string_equal(received(f, held[0]), ""); /* the first had to go */
    for (unsigned i = 0; i < ARRAY_SIZE(held); i++)
        (void)close(held[i]);
}

static void send_request(struct fixture *f, int fd, const char *text)
{
    uint64_t asked = f->asked;

    send_text(fd, text);
    for (unsigned i = 0; i < TURNS_MAX && f->asked == asked; i++)
        (void)ev_run(f->loop, EVRUN_NOWAIT);
    assert_int_equal(f->asked, asked + 1);
}

static void test_who_waits_for_numbers_keeps_nobody_waiting(void **state)
{
    struct fixture *f = *state;
    int first, second;
    char byte;

    f->asked = 1;
    first = dial(f);
    second = dial(f);
    send_request(f, first, GET("/metrics"));
    send_request(f, second, GET("/readyz"));
    assert_non_null(strstr(exchange(f, GET("/healthz")), "HTTP/1.1 200 "));
    admin_snapshot_ready(&f->admin, 1);
    assert_non_null(strstr(received(f, first), "mmm"));
    assert_int_equal(recv(second, &byte, 1, MSG_DONTWAIT), -1);
    /* The other numbers do not come: those there are have to do. */
    for (unsigned i = 0; i < ADMIN_CONNECTIONS_MAX; i++)
        if (ev_is_active(&f->admin.connections[i].patience))
            ev_feed_event(f->loop, &f->admin.connections[i].patience, EV_TIMER);
    assert_non_null(strstr(received(f, second), "it is tired"));
    (void)close(first);
    (void)close(second);
}

/* The timer is not waited for: it is made to come. */
static void test_a_slow_client_is_closed_when_its_time_is_over(void **state)
{
    struct fixture *f = *state;
    int fd = dial(f);

    send_text(fd, "GET /");
    for (unsigned i = 0; i < TURNS_MAX && taken_places(f) == 0; i++)
        (void)ev_run(f->loop, EVRUN_NOWAIT);
    assert_int_equal(taken_places(f), 1);
    assert_true(ev_timer_remaining(f->loop, &f->admin.connections[0].deadline) <= 5.);
    ev_feed_event(f->loop, &f->admin.connections[0].deadline, EV_TIMER);
    assert_string_equal(received(f, fd), "");
    assert_int_equal(taken_places(f), 0);
    (void)close(fd);
}

/* What the driver and the process show is as well-formed as what the core does. */
static void test_metrics_of_the_driver_are_well_formed(void **)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    char fault[EXPOSITION_FAULT_SIZE];
    struct exposition_found found;
    struct io_metrics metrics = {.disk = {.free_bytes = 7}};
    struct io_metrics part = {.disk = {.free_bytes = 7, .write_bytes = 3}};

    histogram_add(&part.turn_us, &histogram_time, 120);
    io_metrics_add(&metrics, &part);
    io_metrics_add(&metrics, &part);
    io_metrics_text(&metrics, &text);
    process_metrics_text(&text);
    if (!exposition_check(buffer_bytes(&text), &found, fault))
        fail_msg("%s", fault);
    assert_true(exposition_value(buffer_bytes(&text), "shoal_loop_turn_duration_seconds_sum") ==
                0.00024);
    assert_true(exposition_value(buffer_bytes(&text), "shoal_disk_written_bytes_total") == 6);
    assert_true(exposition_value(buffer_bytes(&text), "shoal_disk_free_bytes") == 7);
    assert_true(exposition_value(buffer_bytes(&text), "process_resident_memory_bytes") > 1 << 20);
    assert_true(exposition_value(buffer_bytes(&text), "process_open_fds") >= 3);
    assert_true(exposition_value(buffer_bytes(&text), "process_start_time_seconds") > 1e9);
    assert_true(exposition_value(buffer_bytes(&text), "process_cpu_seconds_total") >= 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_each_page_is_shown),
        TEST(test_readiness_is_told_with_its_reason),
        TEST(test_garbage_is_answered_with_400),
        TEST(test_a_large_answer_reaches_one_who_sends_no_more),
        TEST(test_whoever_holds_every_place_keeps_nobody_out),
        TEST(test_who_waits_for_numbers_keeps_nobody_waiting),
        TEST(test_a_slow_client_is_closed_when_its_time_is_over),
        cmocka_unit_test(test_metrics_of_the_driver_are_well_formed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
