/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's limits on time, memory and tokens, in virtual time. */
#include "proto/gateway/driver.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { SECOND = 1000 * 1000, MIB = 1 << 20 };

struct client {
    struct gateway_connection *connection; /* NULL: the gateway has closed it */
    bool deaf;
    char status[4]; /* of the last answer */
};

static struct gateway gateway;

static bool open_tenant(struct gateway *, struct gateway_tenant *, const char *)
{
    return true;
}

static void close_tenant(struct gateway *, struct gateway_tenant *)
{
}

static bool flush(struct gateway_connection *connection)
{
    struct client *client = connection->socket;

    if (connection->output.size > 0)
        memcpy(client->status, connection->output.data + strlen("HTTP/1.1 "), 3);
    if (!client->deaf)
        buffer_clear(&connection->output);
    return true;
}

static void hang_up(struct gateway_connection *connection)
{
    ((struct client *)connection->socket)->connection = NULL;
}

static int set_up(void **)
{
    static const struct gateway_driver driver = {
        .open = open_tenant, .close = close_tenant, .flush = flush, .hang_up = hang_up};
    static const struct gateway_settings settings = {.connections_max = 1000};

    gateway_init(&gateway, &settings, &driver);
    gateway.now_us = SECOND;
    return 0;
}

static void pass(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        gateway.now_us += SECOND;
        gateway_sweep(&gateway);
        gateway_run(&gateway);
    }
}

static void dial(struct client *client)
{
    *client = (struct client){.connection = gateway_accept(&gateway, GATEWAY_HTTP, client)};
}

static void send_bytes(struct client *client, struct bytes bytes)
{
    if (!client->connection)
        return;
    buffer_append(&client->connection->input, bytes.data, bytes.size);
    gateway_received(client->connection, bytes.size);
    gateway_run(&gateway);
}

static void send_text(struct client *client, const char *text)
{
    send_bytes(client, bytes_of_string(text));
}

static const char large_put[] = "PUT /v1/keys/b/k HTTP/1.0\r\nContent-Length: 8000000\r\n\r\n";

static void test_slow_clients_are_closed_and_idle_or_steady_ones_are_not(void **)
{
    static const uint8_t piece[40000];
    struct client idle, drips, steady, stalls, deaf;

    dial(&idle);
    dial(&drips);
    dial(&steady);
    dial(&stalls);
    dial(&deaf);
    deaf.deaf = true;
    send_text(&deaf, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n");
    send_text(&steady, large_put);
    send_text(&stalls, large_put);
    for (unsigned i = 0; i < 100; i++)
        send_bytes(&stalls, bytes_of(piece, sizeof(piece)));
    for (unsigned second = 1; second <= 100; second++) {
        send_text(&drips, "G");
        send_bytes(&steady, bytes_of(piece, sizeof(piece)));
        pass(1);
        assert_int_equal(!!drips.connection + !!stalls.connection + !!deaf.connection,
                         second <= 30 ? 3 : 0);
    }
    assert_true(idle.connection && steady.connection);
    assert_int_equal(gateway.counters[GATEWAY_HTTP].evicted, 3);
    gateway_stop(&gateway);
    pass(19);
    assert_true(!idle.connection && !gateway_has_stopped(&gateway));
    pass(1);
    assert_true(gateway_has_stopped(&gateway));
    gateway_fini(&gateway);
}

/* The client reads its answers steadily, and so many bytes of them are left. */
static void hold(struct client *client, size_t size)
{
    client->connection->unsent = size;
    client->connection->write_by_us = 0;
    send_text(client, "");
}

static const char asks_to_put[] =
    "PUT /v1/keys/b/k HTTP/1.1\r\nExpect: 100-continue\r\nContent-Length: 8000000\r\n\r\n";

static void test_a_large_request_waits_for_memory_and_small_ones_go_on(void **)
{
    struct client hoards, large, late, small;

    dial(&hoards);
    dial(&large);
    dial(&late);
    dial(&small);
    hold(&hoards, (size_t)400 * MIB);
    send_text(&large, asks_to_put);
    assert_true(!*large.status && !gateway_wants_input(large.connection));
    send_text(&small, "PUT /v1/keys/b/k HTTP/1.1\r\nExpect: 100-continue\r\n"
                      "Content-Length: 50000\r\n\r\n");
    assert_string_equal(small.status, "100");
    hold(&hoards, (size_t)100 * MIB);
    pass(1);
    assert_string_equal(large.status, "100");
    gateway_hang_up(large.connection);

    hold(&hoards, (size_t)400 * MIB);
    send_text(&late, asks_to_put);
    for (unsigned second = 0; second < 30; second++) {
        assert_string_equal(late.status, "");
        hold(&hoards, (size_t)400 * MIB);
        pass(1);
    }
    assert_string_equal(late.status, "503");
    gateway_fini(&gateway);
}

/* An MGET gets room for one value outside its turn, while it waits for room for several others. */
static void test_a_small_grant_does_not_end_the_wait_for_a_large_one(void **)
{
    struct client hoards, large;

    dial(&hoards);
    dial(&large);
    hold(&hoards, (size_t)400 * MIB);
    send_text(&large, asks_to_put);
    assert_true(gateway_has_room(large.connection, 50000, GATEWAY_TO_BEGIN));
    hold(&hoards, 0);
    pass(1);
    assert_string_equal(large.status, "100");
    gateway_fini(&gateway);
}

static void test_a_long_head_waits_for_memory_too(void **)
{
    struct client hoards, wordy;

    dial(&hoards);
    dial(&wordy);
    hold(&hoards, (size_t)480 * MIB);
    send_text(&wordy, "GET /healthz HTTP/1.1\r\nHost: a\r\nA: ");
    for (unsigned i = 0; i < 1000; i++)
        send_text(&wordy, "aaaaaaaaaa");
    assert_false(gateway_wants_input(wordy.connection));
    hold(&hoards, 0);
    pass(1);
    assert_true(gateway_wants_input(wordy.connection));
    send_text(&wordy, "\r\n\r\n");
    assert_string_equal(wordy.status, "200");
    assert_int_equal(gateway.memory, 0);
    gateway_fini(&gateway);
}

static void test_a_stalled_client_is_closed_early_only_if_others_wait(void **)
{
    struct client hoards, large;

    dial(&hoards);
    dial(&large);
    hold(&hoards, (size_t)400 * MIB);
    pass(10);
    assert_non_null(hoards.connection);
    send_text(&large, asks_to_put);
    pass(2);
    assert_null(hoards.connection);
    assert_string_equal(large.status, "100");
    gateway_fini(&gateway);
}

static void test_past_the_budget_only_the_largest_connection_is_closed(void **)
{
    struct client larger, large, probe;

    dial(&larger);
    dial(&large);
    dial(&probe);
    hold(&larger, (size_t)300 * MIB);
    hold(&large, (size_t)195 * MIB);
    send_text(&probe, "GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n");
    assert_string_equal(probe.status, "200");
    assert_non_null(larger.connection);
    hold(&large, (size_t)200 * MIB);
    pass(1);
    assert_true(!larger.connection && large.connection && probe.connection);
    assert_int_equal(gateway.memory, 200 * MIB);
    gateway_fini(&gateway);
}

static enum gateway_login log_in(struct client *client, unsigned number)
{
    char token[16];

    (void)snprintf(token, sizeof(token), "t.%u", number);
    return gateway_login(client->connection, bytes_of_string(token));
}

static void test_wrong_tokens_displace_no_good_one(void **)
{
    static struct client clients[GATEWAY_TENANTS_MAX + 1];
    struct client *last = &clients[GATEWAY_TENANTS_MAX];
    struct gateway_tenant *good;
    unsigned tried = 0;

    dial(last);
    assert_int_equal(log_in(last, 0), GATEWAY_LOGIN_OK);
    good = last->connection->tenant;
    good->proven = true;
    for (unsigned i = 1000; i < 2000; i++)
        tried += log_in(last, i) == GATEWAY_LOGIN_OK;
    assert_int_equal(tried, 32);
    assert_null(last->connection->tenant);
    assert_int_equal(log_in(last, 0), GATEWAY_LOGIN_OK);
    assert_ptr_equal(last->connection->tenant, good);
    pass(1);
    for (unsigned i = 0; i < GATEWAY_TENANTS_MAX; i++) {
        dial(&clients[i]);
        assert_int_equal(log_in(&clients[i], i), GATEWAY_LOGIN_OK);
        clients[i].connection->tenant->proven = true;
    }
    assert_int_equal(log_in(last, 1000), GATEWAY_LOGIN_FULL);
    gateway_hang_up(clients[5].connection);
    pass(1);
    assert_int_equal(log_in(last, 1000), GATEWAY_LOGIN_OK);
    gateway_fini(&gateway);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_slow_clients_are_closed_and_idle_or_steady_ones_are_not,
                               set_up),
        cmocka_unit_test_setup(test_a_large_request_waits_for_memory_and_small_ones_go_on, set_up),
        cmocka_unit_test_setup(test_a_small_grant_does_not_end_the_wait_for_a_large_one, set_up),
        cmocka_unit_test_setup(test_a_long_head_waits_for_memory_too, set_up),
        cmocka_unit_test_setup(test_a_stalled_client_is_closed_early_only_if_others_wait, set_up),
        cmocka_unit_test_setup(test_past_the_budget_only_the_largest_connection_is_closed, set_up),
        cmocka_unit_test_setup(test_wrong_tokens_displace_no_good_one, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
