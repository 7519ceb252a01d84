/* SPDX-License-Identifier: Apache-2.0
 *
 * Where the client machine sends requests, and how much. */
#include "tests/unit/proto/client/client_rig.h"

#include <stdio.h>

static void test_greets_a_node_before_it_trusts_it_with_a_request(void **)
{
    struct fixture f;
    uint64_t link, id;

    start(&f, 1, false);
    id = submit(&f, SHOAL_GET, "k");
    link = effect_of(&f, CLIENT_DIAL);
    assert_string_equal(client_address(&f.client, link), "n1:1");
    assert_null(hear(&f));
    step(&f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
    assert_int_equal(hear(&f)->method, RPC_HELLO);
    assert_null(hear(&f));
    answer(&f, link, f.heard.request.id);
    assert_int_equal(hear(&f)->method, RPC_GET);
    answer(&f, link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_sends_writes_to_the_best_owner(void **)
{
    uint64_t links[NODES];
    struct fixture f;
    char key[8];

    start_with_all(&f, links);
    for (unsigned i = 0; i < 20; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        (void)submit(&f, SHOAL_PUT, key);
        assert_int_equal(hear(&f)->method, RPC_PUT);
        assert_int_equal(f.heard.link, links[owner_of(&f, key, 0)]);
        answer(&f, f.heard.link, f.heard.request.id);
    }
    finish(&f);
}

static void expect_reads_in_turn(struct fixture *f, const uint64_t links[static NODES])
{
    unsigned counts[NODES] = {0};

    for (unsigned i = 0; i < 20; i++) {
        (void)submit(f, SHOAL_GET, "k");
        assert_non_null(hear(f));
        for (unsigned node = 0; node < NODES; node++)
            counts[node] += f->heard.link == links[node];
        answer(f, f->heard.link, f->heard.request.id);
    }
    assert_int_equal(counts[owner_of(f, "k", 0)], 10);
    assert_int_equal(counts[owner_of(f, "k", 1)], 10);
}

/* That holds for lone reads, and in a small cluster for all. */
static void test_sends_reads_to_the_owners_in_turn(void **)
{
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    f.client.route.member_count++;
    expect_reads_in_turn(&f, links);
    f.client.route.member_count--;
    (void)submit(&f, SHOAL_GET, "unanswered");
    assert_non_null(hear(&f));
    expect_reads_in_turn(&f, links);
    finish(&f);
}

static void test_spreads_concurrent_reads_after_reaching_a_rate(void **)
{
    const struct rpc_details details = {.retry_after_ms = 100, .reason = REASON_RATE_LIMIT};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    f.client.route.member_count++; /* now twice the replicas */
    (void)submit(&f, SHOAL_GET, "refused");
    assert_non_null(hear(&f));
    rpc_error_encode(&buffer, f.heard.request.id, RPC_OVERLOADED, "too fast", &details);
    answer_bytes(&f, f.heard.link, &buffer);
    expect_reads_in_turn(&f, links);
    finish(&f);
}

static void test_sends_concurrent_reads_to_one_zone_at_a_time(void **)
{
    static const unsigned zones[NODES] = {0, 1, 0};
    uint64_t links[NODES];
    struct fixture f;
    char key[8];

    start_with_all(&f, links);
    for (unsigned node = 0; node < NODES; node++)
        f.client.route.nodes[node].zone = zones[node];
    f.client.route.member_count++; /* now twice the replicas */
    (void)submit(&f, SHOAL_GET, "unanswered");
    assert_non_null(hear(&f));
    for (unsigned i = 0; i < 256; i++) {
        const unsigned preferred = i / 64 % 2; /* The order by zone is 0, 2, 1. */
        bool owns;

        (void)snprintf(key, sizeof(key), "k%u", i);
        owns = owner_of(&f, key, 0) == preferred || owner_of(&f, key, 1) == preferred;
        (void)submit(&f, SHOAL_GET, key);
        assert_non_null(hear(&f));
        assert_int_equal(f.heard.link, links[owns ? preferred : 2]);
        answer(&f, f.heard.link, f.heard.request.id);
    }
    finish(&f);
}

/* Else a bucket's default would hold, or not, by how long the connection took. */
static void test_always_says_how_much_time_there_is(void **)
{
    struct fixture f;
    uint64_t link;

    link = start_with_one(&f);
    (void)submit(&f, SHOAL_GET, "k");
    assert_non_null(hear(&f));
    assert_true(f.heard.request.options.set & RPC_OPTION_TIMEOUT_MS);
    assert_int_equal(f.heard.request.options.timeout_ms, SHOAL_TIMEOUT_MS_DEFAULT);
    answer(&f, link, f.heard.request.id);
    finish(&f);
}

static void test_takes_answers_in_pieces(void **)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct shoal_reply reply;
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_GET, "k");
    rpc_answer_begin(&buffer, hear(&f)->id);
    pack_map(&buffer, 1);
    pack_str(&buffer, "values");
    pack_array(&buffer, 1);
    pack_bin(&buffer, bytes_of_string("value"));
    for (size_t i = 0; i < buffer.size; i++) {
        assert_false(client_take(&f.client, id, &reply));
        step(&f, CLIENT_BYTES, link, bytes_of(buffer.data + i, 1));
    }
    assert_true(client_take(&f.client, id, &reply));
    assert_int_equal(reply.value_count, 1);
    assert_memory_equal(reply.values[0].data, "value", 5);
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_holds_back_what_a_link_has_no_room_for(void **)
{
    struct fixture f;
    uint64_t link;
    unsigned count = 0;
    uint32_t first = 0;

    link = start_with_one(&f);
    for (unsigned i = 0; i < ENDPOINT_PIPELINE_MAX + 5; i++)
        (void)submit(&f, SHOAL_GET, "k");
    while (hear(&f)) {
        if (count++ == 0)
            first = f.heard.request.id;
    }
    assert_int_equal(count, ENDPOINT_PIPELINE_MAX);
    answer(&f, link, first);
    assert_non_null(hear(&f));
    assert_null(hear(&f));
    finish(&f);
}

static void test_refuses_more_requests_than_it_keeps(void **)
{
    const struct shoal_request request = {.method = SHOAL_GET, .bucket = {"b", 1}, .key = {"k", 1}};
    struct shoal_reply reply;
    struct fixture f;
    uint64_t id;

    (void)start_with_one(&f);
    for (unsigned i = 0; i < SHOAL_REQUESTS_MAX; i++)
        (void)submit(&f, SHOAL_GET, "k");
    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), SHOAL_E_FULL);
    wait_us(&f, 10 * SECOND);
    while (client_take(&f.client, 0, &reply))
        shoal_reply_fini(&reply);
    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), 0);
    finish(&f);
}

static void test_refuses_more_bytes_than_it_keeps_but_never_a_single_request(void **)
{
    static const uint8_t value[8 << 20];
    const struct shoal_request request = {
        .method = SHOAL_PUT, .bucket = {"b", 1}, .key = {"k", 1}, .value = {value, sizeof(value)}};
    struct fixture f;
    unsigned count = 0;
    uint64_t id;

    (void)start_with_one(&f);
    while (client_submit(&f.client, &request, f.now_us, &f.effects, &id) == 0)
        count++;
    assert_int_equal(count, SHOAL_REQUEST_BYTES_MAX / sizeof(value) - 1);
    finish(&f);
}

static void answer_with_layout(struct fixture *f, uint64_t layout)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, f->heard.request.id);
    pack_map(&buffer, 2);
    pack_str(&buffer, "values");
    pack_array(&buffer, 0);
    pack_str(&buffer, "layout");
    pack_uint(&buffer, layout);
    answer_bytes(f, f->heard.link, &buffer);
}

static void test_asks_for_the_layout_when_an_answer_names_another(void **)
{
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    wait_us(&f, SECOND);
    (void)submit(&f, SHOAL_GET, "k");
    assert_non_null(hear(&f));
    answer_with_layout(&f, 1001);
    assert_null(hear(&f));

    (void)submit(&f, SHOAL_GET, "k");
    assert_non_null(hear(&f));
    answer_with_layout(&f, 1002);
    assert_int_equal(hear(&f)->method, RPC_LAYOUT);
    answer_layout(&f, f.heard.link, f.heard.request.id, 2, NODES);
    assert_int_equal(f.client.route.version, 2);
    finish(&f);
}

static void test_keeps_the_newer_of_two_layouts(void **)
{
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    f.client.route.version = 5;
    wait_us(&f, SECOND);
    (void)submit(&f, SHOAL_GET, "k");
    assert_non_null(hear(&f));
    answer_with_layout(&f, 7);
    assert_int_equal(hear(&f)->method, RPC_LAYOUT);
    answer_layout(&f, f.heard.link, f.heard.request.id, 2, NODES);
    assert_int_equal(f.client.route.version, 5);
    finish(&f);
}

static void test_forgets_nodes_that_left_the_layout(void **)
{
    struct fixture f;
    uint64_t first, other;

    start(&f, 1, true);
    (void)submit(&f, SHOAL_PUT, "a");
    first = let_connect(&f);
    assert_int_equal(hear(&f)->method, RPC_LAYOUT);
    answer_layout(&f, first, f.heard.request.id, 1, NODES);
    while (hear(&f))
        answer(&f, first, f.heard.request.id);
    /* Some key belongs to another node first: it is dialled. */
    for (unsigned i = 0; i < 8; i++) {
        char key[8];

        (void)snprintf(key, sizeof(key), "k%u", i);
        (void)submit(&f, SHOAL_PUT, key);
    }
    other = let_connect(&f);
    assert_int_not_equal(other, first);
    while (hear(&f))
        answer(&f, f.heard.link, f.heard.request.id);

    wait_us(&f, SECOND);
    (void)submit(&f, SHOAL_GET, "a");
    assert_non_null(hear(&f));
    answer_with_layout(&f, 7);
    do
        assert_non_null(hear(&f));
    while (f.heard.request.method != RPC_LAYOUT);
    answer_layout(&f, f.heard.link, f.heard.request.id, 2, 1);
    assert_null(client_address(&f.client, other));
    assert_non_null(client_address(&f.client, first));
    finish(&f);
}

static int refusal_of(struct fixture *f, const struct shoal_request *request)
{
    uint64_t id;

    return client_submit(&f->client, request, f->now_us, &f->effects, &id);
}

static void test_refuses_requests_that_cannot_be(void **)
{
    const struct shoal_request good = {.method = SHOAL_PUT, .bucket = {"b", 1}, .key = {"k", 1}};
    struct shoal_request request = good;
    struct fixture f;

    (void)start_with_one(&f);
    request.method = (enum shoal_method)99;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_ARGUMENT);
    request = good;
    request.value = (struct shoal_bytes){NULL, 3};
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_ARGUMENT);
    request.value = (struct shoal_bytes){"", SIZE_MAX};
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_SIZE);
    request = good;
    request.bucket.size = 0;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_SIZE);
    request = good;
    request.options.set = 1U << 31;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_OPTIONS);
    request = good;
    request.options.w = INT32_MIN;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_OPTIONS);
    assert_int_equal(client_under_way(&f.client), 0);
    assert_null(hear(&f));
    finish(&f);
}

/* A context that is not sent would make the put a sibling of what it should replace. */
static void test_refuses_options_that_somebody_forgot_to_name(void **)
{
    struct shoal_request request = {.method = SHOAL_PUT, .bucket = {"b", 1}, .key = {"k", 1}};
    struct fixture f;

    (void)start_with_one(&f);
    request.options.context = (struct shoal_bytes){"token", 5};
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_OPTIONS);
    request.options.set = SHOAL_OPTION_CONTEXT;
    assert_int_equal(refusal_of(&f, &request), 0);
    assert_int_equal(hear(&f)->options.context.size, 5);
    /* Of a key that has none yet. */
    request.options.context.size = 0;
    assert_int_equal(refusal_of(&f, &request), 0);
    assert_null(hear(&f)->options.context.data);
    request.options.lww = true;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_OPTIONS);
    request.options.lww = false;
    request.options.ttl_ms = 1000;
    assert_int_equal(refusal_of(&f, &request), SHOAL_E_OPTIONS);
    finish(&f);
}

static void test_keeps_no_more_answers_than_it_says(void **)
{
    const uint64_t others = SHOAL_REPLY_BYTES_MAX - 20; /* as if so many bytes were kept already */
    struct shoal_reply reply;
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    f.client.pending.reply_bytes = others;
    id = submit(&f, SHOAL_PUT, "k");
    answer(&f, link, hear(&f)->id); /* 9 bytes */
    expect_reply(&f, id, "");
    assert_true(f.client.pending.reply_bytes == others);
    for (unsigned i = 0; i < 3; i++) {
        id = submit(&f, SHOAL_PUT, "k");
        answer(&f, link, hear(&f)->id);
    }
    assert_true(client_take(&f.client, id, &reply));
    assert_string_equal(reply.code, "no_room");
    assert_int_equal(reply.may_apply, 1);
    shoal_reply_fini(&reply);
    expect_reply(&f, 0, "");
    expect_reply(&f, 0, "");
    assert_true(f.client.pending.reply_bytes == others);
    finish(&f);
}

static void test_refuses_addresses_that_are_none(void **)
{
    static const char *const bad[] = {
        "",       "host",    ":1",    "host:",      "host:0", "host:65536", "host:1x", "::1:7",
        "[::1:7", "host:+1", "a b:1", "h\x1b[2J:1", "[:7",    "[]:7",       "[a:7",    NULL};
    struct client client;

    for (unsigned i = 0; i < ARRAY_SIZE(bad); i++) {
        const struct client_config config = {.nodes = &bad[i], .node_count = 1, .lanes = 1};

        assert_int_equal(client_init(&client, &config), SHOAL_E_NODES);
    }
    assert_true(endpoint_address_valid("[::1]:7401"));
    assert_true(endpoint_address_valid("db.example:65535"));
}

static void test_waits_leave_a_link_ready(void **)
{
    const struct shoal_watch_request request = {
        .bucket = {"b", 1}, .key = {"k", 1}, .wait_ms = 9000};
    struct fixture f;
    uint64_t id;

    (void)start_with_one(&f);
    for (unsigned i = 0; i < ENDPOINT_PIPELINE_MAX + 1; i++) {
        assert_int_equal(client_submit_wait(&f.client, &request, false, f.now_us, &f.effects, &id),
                         0);
        assert_non_null(hear(&f));
        assert_int_equal(f.heard.request.options.wait_ms, 9000);
        assert_int_equal(f.heard.request.options.timeout_ms, SHOAL_TIMEOUT_MS_DEFAULT);
    }
    wait_us(&f, CLIENT_SILENCE_US);
    assert_int_equal(hear(&f)->method, RPC_PING);
    (void)submit(&f, SHOAL_GET, "other");
    assert_non_null(hear(&f));
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_waits_leave_a_link_ready),
        cmocka_unit_test(test_greets_a_node_before_it_trusts_it_with_a_request),
        cmocka_unit_test(test_sends_writes_to_the_best_owner),
        cmocka_unit_test(test_sends_reads_to_the_owners_in_turn),
        cmocka_unit_test(test_spreads_concurrent_reads_after_reaching_a_rate),
        cmocka_unit_test(test_sends_concurrent_reads_to_one_zone_at_a_time),
        cmocka_unit_test(test_takes_answers_in_pieces),
        cmocka_unit_test(test_always_says_how_much_time_there_is),
        cmocka_unit_test(test_holds_back_what_a_link_has_no_room_for),
        cmocka_unit_test(test_refuses_more_requests_than_it_keeps),
        cmocka_unit_test(test_refuses_more_bytes_than_it_keeps_but_never_a_single_request),
        cmocka_unit_test(test_asks_for_the_layout_when_an_answer_names_another),
        cmocka_unit_test(test_keeps_the_newer_of_two_layouts),
        cmocka_unit_test(test_forgets_nodes_that_left_the_layout),
        cmocka_unit_test(test_refuses_requests_that_cannot_be),
        cmocka_unit_test(test_refuses_options_that_somebody_forgot_to_name),
        cmocka_unit_test(test_keeps_no_more_answers_than_it_says),
        cmocka_unit_test(test_refuses_addresses_that_are_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
