/* SPDX-License-Identifier: Apache-2.0
 *
 * One client: its limits, its half-closed connection and its token. */
#include "node/clients/clients.h"
#include "tests/unit/node/env/env_fixture.h"

enum { CLIENT = 7, MIB = 1 << 20 };

static struct effects effects;
static struct env env;
static struct clients clients;
static struct client *client;

static int setup(void **)
{
    env_fixture_init(&env, &effects);
    clients_init(&clients, &env);
    clients_opened(&clients, &(struct event){.kind = EVENT_CLIENT_OPEN, .from = CLIENT});
    client = map_get(&clients.connections, CLIENT);
    return 0;
}

static int teardown(void **)
{
    clients_fini(&clients);
    env_fixture_fini(&env);
    return 0;
}

static void test_a_client_is_paused_while_it_is_at_its_limit(void **)
{
    client_charge(&clients, client, env.config.client_bytes_max - 1);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_PAUSE), 0);
    client_charge(&clients, client, 1);
    client_charge(&clients, client, 1);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_PAUSE), 1);
    client_discharge(&clients, client, 1);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_RESUME), 0);
    client_discharge(&clients, client, 1);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_RESUME), 1);
}

static void test_a_half_closed_connection_ends_with_its_last_answer(void **)
{
    client_owe_answer(client);
    client_owe_answer(client);
    clients_half_closed(&clients, &(struct event){.kind = EVENT_CLIENT_FINISHED, .from = CLIENT});
    client_answered(&clients, client);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_CLOSE), 0);
    client_answered(&clients, client);
    assert_int_equal(take_effects(&env, EFFECT_CLIENT_CLOSE), 1);
}

static void test_the_expected_size_rises_at_once_and_falls_by_halves(void **)
{
    client_measure(client, false, 8 * MIB, true);
    assert_int_equal(client->expected[false], 8 * MIB);
    client_measure(client, false, 100, true);
    assert_int_equal(client->expected[false], 4 * MIB);
    for (unsigned i = 0; i < 30; i++)
        client_measure(client, false, 100, false);
    assert_int_equal(client->expected[false], 64 << 10); /* failures take it no lower */
}

/* A file with one token, which may read the buckets that begin with "shop". */
static struct bytes token_file(const char *secret)
{
    struct auth_token token = {
        .name = "reader", .role = AUTH_READ, .prefix_count = 1, .prefixes = {"shop"}};

    auth_digest(bytes_of_string(secret), token.digest);
    buffer_clear(&env.scratch);
    assert_true(auth_line(&token, &env.scratch));
    return buffer_bytes(&env.scratch);
}

static bool allows(enum rpc_method method, const char *bucket)
{
    const struct rpc_request request = {.method = method, .bucket = bytes_of_string(bucket)};
    const bool allowed = clients_allow(&clients, client, &request);

    assert_int_equal(take_effects(&env, EFFECT_CLIENT_SEND), !allowed);
    return allowed;
}

static void test_a_token_allows_its_role_and_buckets_until_it_is_revoked(void **)
{
    const struct rpc_request hello = {.method = RPC_HELLO, .options.token = bytes_of_string("old")};

    assert_true(tokens_load(&clients, token_file("old")));
    assert_false(allows(RPC_GET, "shops"));
    assert_true(clients_allow(&clients, client, &hello));
    assert_true(allows(RPC_GET, "shops"));
    assert_false(allows(RPC_PUT, "shops"));
    assert_false(allows(RPC_GET, "users"));
    tokens_reload(&clients, token_file("new"));
    assert_false(allows(RPC_GET, "shops"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        MODULE_TEST(test_a_client_is_paused_while_it_is_at_its_limit),
        MODULE_TEST(test_a_half_closed_connection_ends_with_its_last_answer),
        MODULE_TEST(test_the_expected_size_rises_at_once_and_falls_by_halves),
        MODULE_TEST(test_a_token_allows_its_role_and_buckets_until_it_is_revoked),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
