/* SPDX-License-Identifier: Apache-2.0
 *
 * What the client machine does so that a late attempt of a write does no harm. */
#include "proto/client/lib/wire/numbers.h"
#include "tests/unit/proto/client/client_rig.h"

static const struct shoal_request overwrite = {
    .method = SHOAL_PUT,
    .bucket = {"b", 1},
    .key = {"k", 1},
    .tag = 7,
    .options = {.set = SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_R, .overwrite = true, .r = 3}};

static void submit_request(struct fixture *f, const struct shoal_request *request)
{
    uint64_t id;

    assert_int_equal(client_submit(&f->client, request, f->now_us, &f->effects, &id), 0);
}

static void answer_read(struct fixture *f, const char *context)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    assert_int_equal(hear(f)->method, RPC_GET);
    assert_true(f->heard.request.options.head);
    rpc_answer_begin(&buffer, f->heard.request.id);
    pack_map(&buffer, 2);
    pack_str(&buffer, "sizes");
    pack_array(&buffer, 0);
    pack_str(&buffer, "context");
    pack_str_or_nil(&buffer, context);
    answer_bytes(f, f->heard.link, &buffer);
}

static void answer_number(struct fixture *f, uint32_t id, const char *key, uint64_t value)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, id);
    pack_map(&buffer, 1 + RELEASE_ENTRIES);
    pack_release(&buffer);
    pack_str(&buffer, key);
    pack_uint(&buffer, value);
    answer_bytes(f, f->heard.link, &buffer);
}

static void test_all_attempts_replace_what_was_read_first(void **)
{
    struct shoal_request requests[] = {overwrite, overwrite};
    struct shoal_reply reply;
    uint64_t links[NODES];
    struct fixture f;

    requests[1].method = SHOAL_DELETE;
    requests[1].options.set = SHOAL_OPTION_R;
    for (unsigned i = 0; i < ARRAY_SIZE(requests); i++) {
        start_with_all(&f, links);
        submit_request(&f, &requests[i]);
        answer_read(&f, "seen");
        assert_int_equal(f.heard.request.options.r, 3);
        assert_true(bytes_equal(hear(&f)->options.context, bytes_of_string("seen")));
        step(&f, CLIENT_CLOSED, f.heard.link, bytes_of(NULL, 0));
        assert_true(bytes_equal(hear(&f)->options.context, bytes_of_string("seen")));
        answer(&f, f.heard.link, f.heard.request.id);
        assert_true(client_take(&f.client, 0, &reply));
        assert_true(!reply.failed && reply.method == requests[i].method && reply.tag == 7);
        assert_int_equal(reply.attempts, 2);
        shoal_reply_fini(&reply);
        finish(&f);
    }
}

static void test_an_overwrite_fails_with_its_read_at_any_level(void **)
{
    static const enum consistency levels[] = {CONSISTENCY_NONE, CONSISTENCY_ANY, CONSISTENCY_ONE,
                                              CONSISTENCY_SLOPPY_QUORUM};
    static const enum rpc_error errors[] = {RPC_UNAVAILABLE, RPC_TIMEOUT, RPC_INCOMPLETE};
    struct shoal_request request = overwrite;
    struct shoal_reply reply;
    struct fixture f;

    request.options = (struct shoal_options){.set = SHOAL_OPTION_OVERWRITE, .overwrite = true};
    for (unsigned i = 0; i < ARRAY_SIZE(levels) * ARRAY_SIZE(errors); i++) {
        const enum rpc_error error = errors[i % ARRAY_SIZE(errors)];

        (void)start_with_one(&f);
        f.client.level = levels[i / ARRAY_SIZE(errors)];
        submit_request(&f, &request);
        refuse_next(&f, error, -1);
        assert_null(hear(&f));
        assert_true(client_take(&f.client, 0, &reply));
        assert_string_equal(reply.code, rpc_error_text(error));
        assert_true(reply.method == SHOAL_PUT && reply.may_apply == 0);
        shoal_reply_fini(&reply);
        finish(&f);
    }
}

/* Checks the last request's bytes, because decoding would turn the level into numbers too. */
static void expect_sloppy_numbers(const struct fixture *f, enum rpc_method method, uint64_t named)
{
    const struct rpc_options *options = &f->heard.request.options;

    assert_int_equal(f->heard.request.method, method);
    assert_null(memmem(f->heard.bytes.data, f->heard.bytes.size, "sloppy", strlen("sloppy")));
    assert_int_equal(options->set & (RPC_OPTIONS_OF_LEVEL | RPC_OPTION_CONSISTENCY), named);
    assert_true(options->r == RPC_QUORUM_MAJORITY && options->w == RPC_QUORUM_MAJORITY);
    assert_true(options->pr == 1 && options->pw == 1);
}

static void test_sloppy_quorum_is_sent_as_the_numbers_that_each_attempt_takes(void **)
{
    const uint64_t reads = RPC_OPTION_R | RPC_OPTION_PR, writes = RPC_OPTION_W | RPC_OPTION_PW;
    const struct {
        enum shoal_method method;
        uint32_t option;
        bool reads_first;
        uint64_t named;
    } cases[] = {
        {SHOAL_GET, 0, false, reads},
        {SHOAL_PUT, 0, false, writes},
        {SHOAL_PUT, SHOAL_OPTION_OVERWRITE, true, writes},
        {SHOAL_PUT, SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_NODE_READS, false, reads | writes},
        {SHOAL_DELETE, 0, true, writes},
        {SHOAL_DELETE, SHOAL_OPTION_NODE_READS, false, reads | writes},
        {SHOAL_LIST, 0, false, RPC_OPTION_R},
        {SHOAL_DROP, 0, false, RPC_OPTION_R | writes}};
    struct fixture f;

    for (unsigned i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        typeof(cases[0]) *row = &cases[i / 2];
        struct shoal_request request = {
            .method = row->method,
            .bucket = {"b", 1},
            .key = {"k", 1},
            .options = {.set = row->option, .overwrite = row->option & SHOAL_OPTION_OVERWRITE}};

        (void)start_with_one(&f);
        if (i % 2) {
            f.client.level = CONSISTENCY_SLOPPY_QUORUM;
        } else {
            request.options.set |= SHOAL_OPTION_CONSISTENCY;
            request.options.consistency = SHOAL_CONSISTENCY_SLOPPY_QUORUM;
        }
        submit_request(&f, &request);
        if (row->reads_first) {
            answer_read(&f, "seen");
            expect_sloppy_numbers(&f, RPC_GET, reads);
        }
        assert_non_null(hear(&f));
        expect_sloppy_numbers(&f, method_to_wire(row->method), row->named);
        finish(&f);
    }
}

static void test_overwrites_of_one_key_take_turns(void **)
{
    struct shoal_request other_key = overwrite, hurried = overwrite;
    struct shoal_reply reply;
    struct fixture f;
    uint32_t first;

    other_key.key = shoal_text("other");
    hurried.options.set |= SHOAL_OPTION_TIMEOUT_MS;
    hurried.options.timeout_ms = 10;
    (void)start_with_one(&f);
    submit_request(&f, &overwrite);
    submit_request(&f, &overwrite);
    submit_request(&f, &hurried);
    answer_read(&f, "first");
    first = hear(&f)->id;
    assert_int_equal(f.heard.request.method, RPC_PUT);
    assert_null(hear(&f));

    submit_request(&f, &other_key);
    assert_true(bytes_equal(hear(&f)->key, bytes_of_string("other")));
    answer_error(&f, f.heard.link, first, RPC_TOO_LARGE);
    answer_read(&f, "second");
    assert_int_equal(hear(&f)->method, RPC_PUT);
    wait_us(&f, 10000);
    assert_null(hear(&f));
    assert_true(client_take(&f.client, 4, &reply)); /* the hurried one */
    assert_true(strcmp(reply.code, "timeout") == 0 && reply.may_apply == 0);
    shoal_reply_fini(&reply);
    finish(&f);
}

/* None can be left out. The third gives up in the middle of the line. */
static void test_overwrites_keep_their_order_through_a_stall(void **)
{
    struct fixture f;

    (void)start_with_one(&f);
    for (const char *value = "12345"; *value; value++) {
        struct shoal_request request = overwrite;

        request.value = shoal_view(value, 1);
        request.options.set |= SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_RETURN_BODY;
        request.options.return_body = true;
        request.options.timeout_ms = *value == '3' ? 100 : 250;
        submit_request(&f, &request);
    }
    wait_us(&f, 200 * 1000);
    for (const char *value = "1245"; *value; value++) {
        answer_read(&f, "seen");
        assert_true(bytes_equal(hear(&f)->value, bytes_of(value, 1)));
        assert_int_equal(client_output(&f.client, f.heard.link).size, 0);
        answer(&f, f.heard.link, f.heard.request.id);
    }
    assert_int_equal(client_under_way(&f.client), 0);
    assert_int_equal(f.client.lines.count, 0);
    finish(&f);
}

static void test_a_delete_that_read_nothing_is_not_sent(void **)
{
    struct shoal_reply reply;
    struct fixture f;

    (void)start_with_one(&f);
    (void)submit(&f, SHOAL_DELETE, "k");
    answer_read(&f, NULL);
    assert_true(client_take(&f.client, 0, &reply));
    assert_true(!reply.failed && reply.method == SHOAL_DELETE && reply.siblings == 0);
    shoal_reply_fini(&reply);

    (void)submit(&f, SHOAL_DELETE, "k");
    refuse_next(&f, RPC_UNAVAILABLE, -1);
    assert_true(client_take(&f.client, 0, &reply));
    assert_string_equal(reply.code, "incomplete");
    assert_true(reply.method == SHOAL_DELETE && reply.may_apply == 0);
    shoal_reply_fini(&reply);
    assert_null(hear(&f));
    finish(&f);
}

static void test_an_impossible_quorum_is_an_error_even_with_nothing_to_delete(void **)
{
    const struct shoal_request request = {.method = SHOAL_DELETE,
                                          .bucket = {"b", 1},
                                          .key = {"k", 1},
                                          .options = {.set = SHOAL_OPTION_W, .w = 9}};
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    submit_request(&f, &request);
    answer_read(&f, NULL);
    refuse_next(&f, RPC_BAD_REQUEST, 0);
    expect_reply(&f, 0, "bad_request");
    finish(&f);
}

static void test_some_overwrites_are_left_to_the_node(void **)
{
    struct shoal_request requests[] = {overwrite, overwrite, overwrite, overwrite};
    struct fixture f;

    requests[0].once = true;
    requests[1].options.set |= SHOAL_OPTION_NODE_READS;
    requests[2].options.set |= SHOAL_OPTION_LWW;
    requests[2].options.lww = true;
    requests[3].bucket = shoal_text("latest"); /* answer_hello makes lww its default */
    (void)start_with_one(&f);
    for (unsigned i = 0; i < ARRAY_SIZE(requests); i++) {
        submit_request(&f, &requests[i]);
        assert_true(hear(&f)->options.overwrite);
        if (requests[i].once) /* it keeps its turn */
            answer(&f, f.heard.link, f.heard.request.id);
    }
    finish(&f);
}

/* The node's clock shows 9000 at the hello, whose answer is read `delay_us` later. */
static void start_with_clock(struct fixture *f, uint64_t delay_us)
{
    start(f, 1, false);
    (void)submit(f, SHOAL_PING, "");
    step(f, CLIENT_CONNECTED, effect_of(f, CLIENT_DIAL), bytes_of(NULL, 0));
    assert_non_null(hear(f));
    f->now_us += delay_us;
    answer_number(f, f->heard.request.id, "clock_ms", 9000);
    while (hear(f))
        answer(f, f->heard.link, f->heard.request.id);
}

static void test_a_write_has_a_deadline_if_the_node_told_its_clock(void **)
{
    struct fixture f;

    start_with_clock(&f, 10000);
    (void)submit(&f, SHOAL_PUT, "k");
    assert_int_equal(hear(&f)->options.deadline_ms, 9000 + SHOAL_TIMEOUT_MS_DEFAULT);
    assert_in_range(f.heard.request.options.sent_ms, 9010, 9012);
    finish(&f);

    (void)start_with_one(&f);
    f.client.timestamp_us = 1;
    (void)submit(&f, SHOAL_PUT, "k");
    assert_int_equal(hear(&f)->options.set, RPC_OPTION_TIMEOUT_MS | RPC_OPTION_REQUEST_ID);
    finish(&f);
}

static void test_asks_for_the_clock_again_after_the_caller_has_slept(void **)
{
    struct fixture f;

    start_with_clock(&f, 60 * SECOND);
    (void)submit(&f, SHOAL_PUT, "k");
    assert_true(hear(&f)->options.clock);
    assert_null(hear(&f));
    answer_number(&f, f.heard.request.id, "clock_ms", 69000);
    assert_int_equal(hear(&f)->options.deadline_ms, 69000 + SHOAL_TIMEOUT_MS_DEFAULT);
    finish(&f);
}

static void test_passes_the_highest_timestamp_on(void **)
{
    struct fixture f;
    uint32_t slow;

    start_with_clock(&f, 0);
    (void)submit(&f, SHOAL_PUT, "k");
    slow = hear(&f)->id;
    (void)submit(&f, SHOAL_PUT, "k");
    answer_number(&f, hear(&f)->id, "timestamp_us", 200);
    answer_number(&f, slow, "timestamp_us", 100);
    (void)submit(&f, SHOAL_PUT, "k");
    assert_int_equal(hear(&f)->options.after_us, 200);
    answer_number(&f, f.heard.request.id, "timestamp_us", 150); /* the node ignored it */
    (void)submit(&f, SHOAL_PUT, "k");
    assert_int_equal(hear(&f)->options.after_us, 150);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_all_attempts_replace_what_was_read_first),
        cmocka_unit_test(test_an_overwrite_fails_with_its_read_at_any_level),
        cmocka_unit_test(test_sloppy_quorum_is_sent_as_the_numbers_that_each_attempt_takes),
        cmocka_unit_test(test_overwrites_of_one_key_take_turns),
        cmocka_unit_test(test_overwrites_keep_their_order_through_a_stall),
        cmocka_unit_test(test_a_delete_that_read_nothing_is_not_sent),
        cmocka_unit_test(test_an_impossible_quorum_is_an_error_even_with_nothing_to_delete),
        cmocka_unit_test(test_some_overwrites_are_left_to_the_node),
        cmocka_unit_test(test_a_write_has_a_deadline_if_the_node_told_its_clock),
        cmocka_unit_test(test_asks_for_the_clock_again_after_the_caller_has_slept),
        cmocka_unit_test(test_passes_the_highest_timestamp_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
