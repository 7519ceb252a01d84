/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node lets clients do that have shown a token, another, or none. */
#include "node/machine.h"
#include "proto/base/hex.h"
#include "proto/crypto/identity.h"
#include "proto/msgpack/tree.h"
#include "proto/wire/auth.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { AUTH_TEXT_SIZE = 1024 };

/* The secret of each is its name. */
static void write_line(char *file, const char *name, const char *role, const char *prefix)
{
    CLEANUP(buffer_fini) struct buffer digits = {0};
    uint8_t digest[AUTH_DIGEST_SIZE];
    size_t size = strlen(file);

    auth_digest(bytes_of_string(name), digest);
    hex_append(&digits, bytes_of(digest, sizeof(digest)));
    (void)snprintf(file + size, AUTH_TEXT_SIZE - size, "%s %s %.*s %s\n", name, role,
                   (int)digits.size, (const char *)digits.data, prefix);
}

static void form_asking(struct fixture *f, unsigned count)
{
    static char file[AUTH_TEXT_SIZE];

    assert_int_equal(hash_start(), 0);
    file[0] = '\0';
    write_line(file, "reader", "read", "");
    write_line(file, "writer", "write", "a b");
    write_line(file, "other", "write", "c bb");
    write_line(file, "chief", "admin", "");
    node_rig_init(&f->rig, count, MIN(count, 3U));
    f->rig.auth_file = file;
    node_rig_form(&f->rig);
}

static const char *hello(struct fixture *f, const char *token)
{
    struct rpc_options options;

    rpc_options_default(&options);
    options.set = RPC_OPTION_TOKEN;
    options.token = bytes_of_string(token);
    return code(f, node_rig_ask(&f->rig, 0, RPC_HELLO, &options));
}

static const char *ask(struct fixture *f, enum rpc_method method)
{
    return code(f, node_rig_ask(&f->rig, 0, method, NULL));
}

/* What `details` say that the client lacks. */
static void assert_needs(struct fixture *f, uint32_t request, const char *needs)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct rpc_response response;
    const msgpack_object *at;
    struct bytes said = {0};

    assert_string_equal(code(f, request), "unauthorized");
    assert_int_equal(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response),
                     0);
    assert_true(unpack(&unpacked, response.result, &scan_answer));
    at = unpack_find(&unpacked.root, "needs");
    assert_true(at && unpack_bytes(at, &said));
    assert_true(bytes_equal(said, bytes_of_string(needs)));
}

/* What the answer to hello or status, or its error's details, say of the cluster; "": nil. */
static void cluster_id(struct fixture *f, uint32_t request, char ret_id[static CLUSTER_ID_SIZE])
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct rpc_response response;
    const msgpack_object *at;
    struct bytes id = {0};

    assert_int_equal(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response),
                     0);
    assert_true(unpack(&unpacked, response.result, &scan_answer));
    at = unpack_find(&unpacked.root, "cluster_id");
    assert_non_null(at);
    assert_true(at->type == MSGPACK_OBJECT_NIL || unpack_bytes(at, &id));
    assert_true(id.size == 0 || id.size == CLUSTER_ID_SIZE - 1);
    if (id.size)
        memcpy(ret_id, id.data, id.size);
    ret_id[id.size] = '\0';
}

static void test_hello_without_a_token_tells_the_cluster(void **state)
{
    char told[CLUSTER_ID_SIZE], known[CLUSTER_ID_SIZE], other[CLUSTER_ID_SIZE];
    struct fixture *f = *state;
    uint32_t request;

    form_asking(f, 2);
    for (unsigned i = 0; i < 10; i++) { /* it is no wrong token */
        request = node_rig_ask(&f->rig, 0, RPC_HELLO, NULL);
        assert_needs(f, request, "token");
    }
    assert_false(f->rig.machines[0].client_closed);
    cluster_id(f, request, told);
    assert_string_not_equal(told, "");
    assert_string_equal(hello(f, "reader"), "");
    cluster_id(f, node_rig_ask(&f->rig, 0, RPC_HELLO, NULL), known);
    assert_string_equal(known, told);
    cluster_id(f, node_rig_ask(&f->rig, 0, RPC_STATUS, NULL), known);
    assert_string_equal(known, told);
    cluster_id(f, node_rig_ask(&f->rig, 1, RPC_HELLO, NULL), other);
    assert_string_equal(other, told);
}

static void test_a_node_without_a_layout_names_no_cluster(void **state)
{
    struct fixture *f = *state;
    char told[CLUSTER_ID_SIZE];

    node_rig_init(&f->rig, 2, 2);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    cluster_id(f, node_rig_ask(&f->rig, 0, RPC_HELLO, NULL), told);
    assert_string_equal(told, "");
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    cluster_id(f, node_rig_ask(&f->rig, 0, RPC_HELLO, NULL), told);
    assert_string_not_equal(told, "");
}

static void test_nothing_is_answered_before_a_token_is_shown(void **state)
{
    static const enum rpc_method methods[] = {RPC_HELLO,  RPC_PING,   RPC_GET,    RPC_DELETE,
                                              RPC_STATUS, RPC_LOCATE, RPC_LAYOUT, RPC_RELOAD,
                                              RPC_REPAIR, RPC_TOP};
    struct fixture *f = *state;
    struct rpc_options bad = {.set = RPC_OPTION_TTL_MS};
    uint32_t put;

    form_asking(f, 1);
    for (unsigned i = 0; i < ARRAY_SIZE(methods); i++)
        assert_needs(f, node_rig_ask(&f->rig, 0, methods[i], NULL), "token");
    put = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    assert_needs(f, put, "token");
    assert_int_equal(node_rig_number(&f->rig, put, "may_apply", NULL), 0);
    /* What is wrong with a request is said to those only who may make it. */
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_PING, &bad), "token");
    assert_false(f->rig.machines[0].client_closed);
    assert_string_equal(hello(f, "chief"), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k", NULL)), 0);
    assert_string_equal(code(f, node_rig_ask(&f->rig, 0, RPC_PING, &bad)), "bad_request");
    assert_string_equal(ask(f, RPC_HELLO), "");
}

static void test_who_shows_no_token_is_shown_out(void **state)
{
    struct fixture *f = *state;

    form_asking(f, 1);
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_PING, NULL), "token");
    node_rig_run(&f->rig, 8000);
    assert_false(f->rig.machines[0].client_closed);
    assert_string_equal(hello(f, "chief"), "");
    node_rig_run(&f->rig, 20000);
    assert_false(f->rig.machines[0].client_closed);
    assert_string_equal(hello(f, "nobody"), "unauthorized"); /* that takes away what it had */
    node_rig_run(&f->rig, 8000);
    assert_false(f->rig.machines[0].client_closed);
    node_rig_run(&f->rig, 5000);
    assert_true(f->rig.machines[0].client_closed);
}

static void test_a_role_allows_what_it_says(void **state)
{
    struct fixture *f = *state;
    uint32_t put;

    form_asking(f, 1);
    assert_string_equal(hello(f, "reader"), "");
    assert_string_equal(ask(f, RPC_PING), "");
    assert_string_equal(ask(f, RPC_GET), "");
    assert_string_equal(ask(f, RPC_STATUS), "");
    assert_string_equal(ask(f, RPC_LOCATE), "");
    assert_string_equal(ask(f, RPC_LAYOUT), "");
    put = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    assert_needs(f, put, "write");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_DELETE, NULL), "write");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL), "admin");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_REPAIR, NULL), "admin");
    /* An earlier attempt may have been made with another token. */
    name_request(f, 1);
    set_retry(f);
    put = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    assert_int_equal(node_rig_number(&f->rig, put, "may_apply", NULL), 1);

    assert_string_equal(hello(f, "writer"), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    assert_string_equal(ask(f, RPC_DELETE), "");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL), "admin");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_REPAIR, NULL), "admin");

    assert_string_equal(hello(f, "chief"), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    assert_int_equal(f->rig.machines[0].reload, 0);
    (void)node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL);
    assert_int_not_equal(f->rig.machines[0].reload, 0);
}

static void test_prefixes_limit_the_buckets_of_requests(void **state)
{
    struct fixture *f = *state;

    form_asking(f, 1);
    assert_string_equal(hello(f, "other"), ""); /* the rig's bucket is "b" */
    assert_needs(f, node_rig_get(&f->rig, 0, "k", NULL), "bucket");
    assert_needs(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL), "bucket");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_DELETE, NULL), "bucket");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_LOCATE, NULL), "bucket");
    assert_string_equal(ask(f, RPC_STATUS), "");
    assert_string_equal(ask(f, RPC_LAYOUT), "");
}

static const char *put_code(struct fixture *f)
{
    return code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL));
}

/* The counts stand for the requests of further connections. */
static void test_a_full_node_refuses_the_token_that_fills_it(void **state)
{
    struct fixture *f = *state;
    struct tenant *writer;
    struct node *node;
    uint64_t max;

    form_asking(f, 1);
    node = f->rig.machines[0].node;
    writer = &node->clients.tenants[1];
    max = node->env.config.inflight_bytes_max;
    assert_string_equal(hello(f, "writer"), "");
    node->env.request_bytes += max;
    assert_string_equal(put_code(f), "");
    writer->bytes += max;
    assert_string_equal(put_code(f), "overloaded");
    writer->bytes -= max;
    node->env.request_bytes += max / 4;
    assert_string_equal(put_code(f), "overloaded");
    node->env.request_bytes -= max + max / 4;
}

static void test_three_wrong_tokens_close_the_connection(void **state)
{
    struct fixture *f = *state;

    form_asking(f, 1);
    assert_string_equal(hello(f, "writer"), "");
    assert_string_equal(hello(f, "write"), "unauthorized");
    assert_string_equal(ask(f, RPC_PING), "unauthorized"); /* the one before is no longer shown */
    assert_string_equal(hello(f, "writer2"), "unauthorized");
    assert_string_equal(hello(f, "writer"), "");
    assert_string_equal(ask(f, RPC_PING), "");
    assert_false(f->rig.machines[0].client_closed);
    assert_string_equal(hello(f, ""), "bad_request");
    assert_string_equal(hello(f, "Writer"), "unauthorized");
    assert_true(f->rig.machines[0].client_closed);
}

static void test_what_is_handed_on_was_authorised_where_it_came_from(void **state)
{
    static const unsigned owners[] = {1, 2, 3};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    form_asking(f, 4);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(hello(f, "writer"), "");
    put = node_rig_put(&f->rig, 0, key, text("v"), NULL); /* nobody said hello to the owners */
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, put), "");
    assert_int_equal(f->rig.frames[MESSAGE_FORWARD], 1);
}

static void test_a_new_file_holds_for_connections_that_are_open(void **state)
{
    struct fixture *f = *state;
    char file[AUTH_TEXT_SIZE] = "";
    struct event tokens = {.kind = EVENT_TOKENS};

    form_asking(f, 1);
    assert_string_equal(hello(f, "writer"), "");
    write_line(file, "reader", "read", "");
    write_line(file, "writer", "read", "");
    tokens.bytes = bytes_of_string(file);
    node_rig_feed(&f->rig, 0, &tokens);
    assert_string_equal(ask(f, RPC_GET), "");
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_DELETE, NULL), "write");

    file[0] = '\0';
    write_line(file, "reader", "read", "");
    tokens.bytes = bytes_of_string(file);
    node_rig_feed(&f->rig, 0, &tokens);
    assert_needs(f, node_rig_ask(&f->rig, 0, RPC_GET, NULL), "token");

    tokens.bytes = bytes_of_string("rubbish"); /* changes nothing */
    node_rig_feed(&f->rig, 0, &tokens);
    assert_string_equal(hello(f, "reader"), "");
}

static void test_a_token_is_ignored_where_none_is_asked_for(void **state)
{
    struct fixture *f = *state;

    form(f, 1, 1);
    assert_string_equal(ask(f, RPC_GET), "");
    for (unsigned i = 0; i < 4; i++)
        assert_string_equal(hello(f, "whoever"), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
}

static void test_a_reload_is_answered_with_what_came_of_it(void **state)
{
    struct fixture *f = *state;
    uint32_t good, bad, hasty;
    struct event done = {.kind = EVENT_RELOADED, .from = NODE_RIG_CLIENT};

    form(f, 1, 1);
    good = node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL);
    hasty = node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL);
    assert_string_equal(code(f, hasty), "overloaded");
    done.write = good;
    node_rig_feed(&f->rig, 0, &done);
    assert_string_equal(code(f, good), "");
    node_rig_run(&f->rig, 200);
    bad = node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL);
    done.write = bad;
    done.bytes = text("it holds no key");
    node_rig_feed(&f->rig, 0, &done);
    assert_string_equal(code(f, bad), "refused");
}

static void test_who_asks_for_a_reload_and_sends_no_more_is_answered(void **state)
{
    struct fixture *f = *state;
    const struct node_rig_machine *machine = &f->rig.machines[0];
    struct event finished = {.kind = EVENT_CLIENT_FINISHED, .from = NODE_RIG_CLIENT};
    struct event done = {.kind = EVENT_RELOADED, .from = NODE_RIG_CLIENT};

    form(f, 1, 1);
    done.write = node_rig_ask(&f->rig, 0, RPC_RELOAD, NULL);
    node_rig_feed(&f->rig, 0, &finished);
    assert_false(machine->client_closed);
    node_rig_feed(&f->rig, 0, &done);
    assert_string_equal(code(f, (uint32_t)done.write), "");
    assert_true(machine->client_closed);
}

static bool status_has(struct fixture *f, const char *words)
{
    const struct buffer *answer = &f->rig.answers[node_rig_status(&f->rig, 0)].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

static void test_a_damaged_key_is_named_only_to_tokens_of_its_bucket(void **state)
{
    struct fixture *f = *state;

    form_asking(f, 1);
    assert_string_equal(hello(f, "writer"), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "private", text("precious"), NULL)), "");
    node_rig_run(&f->rig, 500);
    damage(f, 0, "precious");
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "private", NULL)), "incomplete");
    node_rig_run(&f->rig, 500);
    assert_true(status_has(f, "private"));
    assert_string_equal(hello(f, "other"), "");
    assert_false(status_has(f, "private"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_damaged_key_is_named_only_to_tokens_of_its_bucket),
        TEST(test_hello_without_a_token_tells_the_cluster),
        TEST(test_a_node_without_a_layout_names_no_cluster),
        TEST(test_nothing_is_answered_before_a_token_is_shown),
        TEST(test_who_shows_no_token_is_shown_out),
        TEST(test_a_role_allows_what_it_says),
        TEST(test_prefixes_limit_the_buckets_of_requests),
        TEST(test_a_full_node_refuses_the_token_that_fills_it),
        TEST(test_three_wrong_tokens_close_the_connection),
        TEST(test_what_is_handed_on_was_authorised_where_it_came_from),
        TEST(test_a_new_file_holds_for_connections_that_are_open),
        TEST(test_a_token_is_ignored_where_none_is_asked_for),
        TEST(test_a_reload_is_answered_with_what_came_of_it),
        TEST(test_who_asks_for_a_reload_and_sends_no_more_is_answered),
    };
#undef TEST

    return cmocka_run_group_tests(tests, NULL, NULL);
}
