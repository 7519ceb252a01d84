/* SPDX-License-Identifier: Apache-2.0
 *
 * The client machine under overload: the order of its queue, and the windows of its links. */
#include "proto/client/lib/queue.h"
#include "tests/unit/proto/client/client_rig.h"

enum { MS = 1000, WINDOW = ENDPOINT_PIPELINE_MAX, OWED_MAX = 1024 };

static const uint8_t zeroes[100 << 10];

static uint64_t submit_within(struct fixture *f, struct shoal_request request, uint32_t timeout_ms)
{
    uint64_t id = 0;

    request.bucket = shoal_text("b");
    request.key = request.key.size ? request.key : shoal_text("k");
    request.options.set |= SHOAL_OPTION_TIMEOUT_MS;
    request.options.timeout_ms = timeout_ms;
    assert_int_equal(client_submit(&f->client, &request, f->now_us, &f->effects, &id), 0);
    return id;
}

/* A node that answers pings at once, and all else in order, one request in each millisecond. */
struct busy_node {
    struct fixture f;
    uint64_t link;
    size_t value_size;
    uint32_t owed[OWED_MAX];
    unsigned heard, answered;
    unsigned in_time, failed;
    uint8_t last_value; /* of a put; they must rise */
};

static void read_requests(struct busy_node *node)
{
    for (const struct rpc_request *request; (request = hear(&node->f));) {
        if (request->method == RPC_PUT && request->value.size == 1) {
            assert_true(request->value.data[0] > node->last_value);
            node->last_value = request->value.data[0];
        }
        if (request->method == RPC_PING)
            answer(&node->f, node->link, request->id);
        else
            node->owed[node->heard++ % OWED_MAX] = request->id;
    }
}

static void answer_oldest(struct busy_node *node)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    rpc_answer_begin(&buffer, node->owed[node->answered++ % OWED_MAX]);
    pack_map(&buffer, 1);
    pack_str(&buffer, "values");
    pack_array(&buffer, 1);
    pack_bin(&buffer, bytes_of(zeroes, node->value_size));
    answer_bytes(&node->f, node->link, &buffer);
}

static void work_ms(struct busy_node *node, unsigned ms, uint32_t timeout_ms)
{
    struct shoal_reply reply;

    wait_us(&node->f, (uint64_t)ms * MS);
    read_requests(node);
    if (node->answered < node->heard)
        answer_oldest(node);
    while (client_take(&node->f.client, 0, &reply)) {
        node->failed += reply.failed;
        node->in_time += !reply.failed && reply.latency_us <= (uint64_t)timeout_ms * MS;
        shoal_reply_fini(&reply);
    }
}

static void start_busy(struct busy_node *node, size_t value_size)
{
    *node = (struct busy_node){.value_size = value_size};
    node->link = start_with_one(&node->f);
}

static const struct shoal_request get = {.method = SHOAL_GET};

static void test_goodput_holds_at_any_load(void **)
{
    static const unsigned loads[] = {2, 5, 10};
    struct busy_node node;

    for (unsigned i = 0; i < ARRAY_SIZE(loads); i++) {
        start_busy(&node, 1);
        for (unsigned ms = 0; ms < 5000; ms++) {
            for (unsigned j = 0; j < loads[i]; j++)
                (void)submit_within(&node.f, get, 1000);
            node.in_time = ms == 2000 ? 0 : node.in_time;
            work_ms(&node, 1, 1000);
        }
        assert_in_range(node.in_time, 2900, 3000);
        finish(&node.f);
    }
}

/* The link delivers 100 answers a second, so a window of 512 would take five timeouts. The node
 * cannot see that queue, and refuses nothing. */
static void test_goodput_holds_behind_a_narrow_link(void **)
{
    static const size_t sizes[] = {1, 10 << 10};
    struct busy_node node;

    for (unsigned i = 0; i < ARRAY_SIZE(sizes); i++) {
        /* Small answers do not announce themselves, so the first full window is lost. */
        const unsigned from_ms = sizes[i] == 1 ? 7000 : 3000;

        start_busy(&node, sizes[i]);
        for (unsigned ms = 0; ms < from_ms + 5000; ms += 10) {
            for (unsigned j = 0; j < 5; j++)
                (void)submit_within(&node.f, get, 1000);
            node.in_time = ms == from_ms ? 0 : node.in_time;
            work_ms(&node, 10, 1000);
        }
        assert_in_range(node.in_time, 480, 500);
        finish(&node.f);
    }
}

/* Sixty programs watch a busy key, so each of their gets is answered at once, and made again. If
 * those passed the queue, they would keep the narrow link so full that other gets timed out. */
static void test_watchers_of_a_busy_key_leave_room_for_other_gets(void **)
{
    const struct shoal_watch_request watch = {.bucket = {"b", 1}, .key = {"k", 1}, .wait_ms = 9000};
    struct busy_node node;
    struct pending_table *table = &node.f.client.pending;
    struct shoal_reply reply;
    unsigned idle = 60;
    uint64_t id;

    start_busy(&node, 10 << 10);
    for (unsigned ms = 0; ms < 20000; ms += 10) {
        if (ms % 50 == 0)
            (void)submit_within(&node.f, get, 1000);
        for (; idle > 0; idle--) { /* hidden, so that work_ms does not count their replies */
            assert_int_equal(client_submit_wait(&node.f.client, &watch, true, node.f.now_us,
                                                &node.f.effects, &id),
                             0);
        }
        node.in_time = ms == 10000 ? 0 : node.in_time;
        work_ms(&node, 10, 1000);
        for (; table->hidden.count > 0; idle++) {
            pending_take(table, pending_at(table, table->hidden.first), &reply);
            assert_false(reply.failed);
            shoal_reply_fini(&reply);
        }
    }
    assert_in_range(node.in_time, 190, 210); /* of 200 */
    finish(&node.f);
}

/* The timeout is 5 s, but only answers within a second count. The node gives 100 in that time. */
static void test_goodput_holds_for_callers_that_leave_early(void **)
{
    struct busy_node node;

    start_busy(&node, 1);
    queue_hurry(&node.f.client, SECOND, node.f.now_us + 15 * (uint64_t)SECOND);
    for (unsigned ms = 0; ms < 15000; ms += 10) {
        for (unsigned j = 0; j < 3; j++)
            (void)submit_within(&node.f, get, 5000);
        node.in_time = ms == 5000 ? 0 : node.in_time;
        work_ms(&node, 10, 1000);
    }
    assert_in_range(node.in_time, 950, 1000);
    work_ms(&node, 10, 1000);
    assert_int_equal(node.f.client.patience_us, 0);
    finish(&node.f);
}

/* Submits so many gets, and returns how many the node now has to answer. */
static unsigned offer(struct busy_node *node, unsigned count)
{
    for (unsigned i = 0; i < count; i++)
        (void)submit_within(&node->f, get, 1000);
    read_requests(node);
    return node->heard - node->answered;
}

static void fail_all(struct busy_node *node, enum rpc_error error)
{
    while (node->answered < node->heard)
        answer_error(&node->f, node->link, node->owed[node->answered++ % OWED_MAX], error);
}

static void wait_without_answers(struct busy_node *node, unsigned ms)
{
    for (; ms > 0; ms -= 50) {
        wait_us(&node->f, 50 * MS);
        read_requests(node);
    }
}

/* A node needs time even to refuse a request, so the surplus has to wait in the client. */
static void test_refusals_narrow_the_window_until_answers_are_quick(void **)
{
    struct busy_node node;

    start_busy(&node, 1);
    assert_int_equal(offer(&node, WINDOW + 100), WINDOW);
    fail_all(&node, RPC_OVERLOADED);
    assert_int_equal(offer(&node, 0), 2);
    for (unsigned i = 0; i < 10; i++)
        work_ms(&node, 1, 1000);
    assert_int_equal(offer(&node, 0), 12);
    finish(&node.f);
}

static void test_timeouts_narrow_the_window_until_the_link_has_been_idle(void **)
{
    struct busy_node node;

    start_busy(&node, 1);
    assert_int_equal(offer(&node, WINDOW + 3), WINDOW);
    wait_without_answers(&node, 950);
    fail_all(&node, RPC_TIMEOUT);
    assert_int_equal(offer(&node, 0), 2);
    while (client_under_way(&node.f.client) > 0)
        work_ms(&node, 1, 1000);
    assert_int_equal(offer(&node, 100), 100);
    finish(&node.f);
}

static void test_a_wait_for_a_build_does_not_narrow_the_window(void **)
{
    const struct rpc_details details = {.reason = REASON_BUILDING};
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    struct busy_node node;

    start_busy(&node, 1);
    assert_int_equal(offer(&node, 2), 2);
    rpc_error_encode(&buffer, node.owed[node.answered++], RPC_TIMEOUT, "7 % done", &details);
    answer_bytes(&node.f, node.link, &buffer);
    assert_int_equal(offer(&node, 10), 11);
    finish(&node.f);
}

/* The errors come after the deadline, as a node's timeouts do. */
static void test_writes_that_waited_for_syncs_do_not_narrow_the_window(void **)
{
    const struct rpc_details details = {.may_apply = 1, .reason = REASON_SYNCS};
    struct busy_node node;

    start_busy(&node, 1);
    for (unsigned i = 0; i < 20; i++)
        (void)submit_within(&node.f, (struct shoal_request){.method = SHOAL_PUT}, 100);
    wait_without_answers(&node, 150);
    assert_int_equal(node.heard, 20);
    while (node.answered < 19) { /* An idle link would get its whole window back anyway. */
        CLEANUP(buffer_fini) struct buffer buffer = {0};

        rpc_error_encode(&buffer, node.owed[node.answered++], RPC_TIMEOUT, "syncs", &details);
        answer_bytes(&node.f, node.link, &buffer);
    }
    assert_int_equal(offer(&node, 100), 101);
    finish(&node.f);
}

/* An idle node needs `took_ms` for each of 200 requests a second, as with slow syncs or far peers.
 * From second 1 to 4 it finishes none. Returns how many requests fail from second 8 on. */
static unsigned failures_after_a_stall(unsigned took_ms)
{
    unsigned due_ms[OWED_MAX], failed;
    struct busy_node node;

    start_busy(&node, 1);
    for (unsigned ms = 0, known = 0; ms < 11000; ms += 5) {
        const bool stalls = ms >= 1000 && ms < 4000;
        struct shoal_reply reply;

        node.failed = ms == 8000 ? 0 : node.failed;
        (void)offer(&node, 1);
        for (; known < node.heard; known++)
            due_ms[known % OWED_MAX] = ms + took_ms;
        wait_us(&node.f, 5 * MS);
        while (!stalls && node.answered < known && due_ms[node.answered % OWED_MAX] <= ms)
            answer_oldest(&node);
        for (; client_take(&node.f.client, 0, &reply); shoal_reply_fini(&reply))
            node.failed += reply.failed || reply.latency_us > SECOND;
    }
    failed = node.failed;
    finish(&node.f);
    return failed;
}

static void test_the_window_recovers_although_answers_are_slow(void **)
{
    for (unsigned took_ms = 100; took_ms <= 400; took_ms += 100)
        assert_int_equal(failures_after_a_stall(took_ms), 0);
}

/* Each request takes 3.5 s of its 5 s, and spends more than half of those 5 s in the queue. */
static void test_a_deep_pipeline_that_fits_its_timeout_loses_nothing(void **)
{
    struct busy_node node;

    start_busy(&node, 1);
    for (unsigned ms = 0; ms < 12000; ms++) {
        while (client_under_way(&node.f.client) < 3500)
            (void)submit_within(&node.f, get, 5000);
        work_ms(&node, 1, 5000);
    }
    assert_int_equal(node.failed, 0);
    finish(&node.f);
}

static void test_a_burst_that_fits_its_timeout_loses_nothing(void **)
{
    struct busy_node node;

    start_busy(&node, 1);
    for (unsigned i = 0; i < 10000; i++)
        (void)submit_within(&node.f, get, 10100);
    while (client_under_way(&node.f.client) > 0)
        work_ms(&node, 1, 10100);
    assert_int_equal(node.in_time, 10000);
    finish(&node.f);
}

static void test_newest_first_does_not_reverse_the_writes_of_a_key(void **)
{
    struct shoal_request put = {.method = SHOAL_PUT,
                                .options = {.set = SHOAL_OPTION_LWW, .lww = true}};
    struct busy_node node;

    start_busy(&node, 1);
    for (unsigned i = 0; i < WINDOW + 1; i++)
        (void)submit_within(&node.f, get, 5000);
    for (uint8_t value = 1; value <= 5; value++) {
        put.value = shoal_view(&value, 1);
        (void)submit_within(&node.f, put, 5000);
    }
    for (unsigned i = 0; i < 26; i++) {
        wait_us(&node.f, 100 * MS);
        read_requests(&node);
    }
    work_ms(&node, 1, 5000);
    read_requests(&node);
    assert_int_equal(node.last_value, 1); /* it has overtaken the last get */
    while (client_under_way(&node.f.client) > 0)
        work_ms(&node, 1, 5000);
    assert_int_equal(node.last_value, 5);
    finish(&node.f);
}

/* Makes five overwrites for each of 400 round trips, and returns how many have succeeded. No other
 * may have been sent. */
static unsigned overwrite_busy_key(bool return_body, unsigned round_trip_ms)
{
    const struct shoal_request put = {
        .method = SHOAL_PUT,
        .options = {.set = SHOAL_OPTION_OVERWRITE | SHOAL_OPTION_RETURN_BODY,
                    .overwrite = true,
                    .return_body = return_body}};
    struct shoal_reply reply;
    unsigned done = 0;
    struct fixture f;

    (void)start_with_one(&f);
    for (unsigned trip = 0; trip < 400; trip++) {
        CLEANUP(buffer_fini) struct buffer buffer = {0};

        for (unsigned i = 0; i < 5; i++)
            (void)submit_within(&f, put, 1000);
        rpc_answer_begin(&buffer, hear(&f)->id);
        pack_map(&buffer, 1);
        pack_str(&buffer, "sizes");
        pack_array(&buffer, 0);
        wait_us(&f, (uint64_t)round_trip_ms * MS);
        answer_bytes(&f, f.heard.link, &buffer);
        for (; client_take(&f.client, 0, &reply); shoal_reply_fini(&reply)) {
            assert_true(!reply.failed || (return_body && reply.attempts == 0));
            done += !reply.failed;
        }
    }
    finish(&f);
    return done;
}

static void test_a_busy_key_gets_overwrites_that_can_still_succeed(void **)
{
    for (unsigned round_trip_ms = 10; round_trip_ms <= 160; round_trip_ms *= 4) {
        assert_int_equal(overwrite_busy_key(false, round_trip_ms), 1990); /* ten still wait */
        assert_int_equal(overwrite_busy_key(true, round_trip_ms), 200);
    }
}

static void test_a_full_link_gets_no_call_that_has_ended_but_a_renewal(void **)
{
    const struct shoal_register_request renewal = {
        .method = SHOAL_REGISTER_TOUCH, .bucket = {"b", 1}, .key = {"lock", 4}};
    const struct shoal_request put = {.method = SHOAL_PUT, .value = {zeroes, sizeof(zeroes)}};
    struct shoal_reply reply;
    struct fixture f;
    uint64_t id;

    (void)start_with_one(&f);
    for (unsigned i = 0; i < 20; i++)
        (void)submit_within(&f, put, 200);
    assert_int_equal(client_submit_hidden(&f.client, &renewal, f.now_us, &f.effects, &id), 0);
    wait_us(&f, 200 * MS);
    for (unsigned i = 0; i < 19; i++) {
        assert_true(client_take(&f.client, 0, &reply));
        assert_true(strcmp(reply.code, "timeout") == 0 && reply.may_apply == 0);
        shoal_reply_fini(&reply);
    }
    assert_int_equal(hear(&f)->method, RPC_PUT);
    assert_int_equal(hear(&f)->method, RPC_REGISTER_TOUCH);
    wait_us(&f, MS);
    assert_null(hear(&f));
    finish(&f);
}

static void test_a_node_that_reads_a_large_value_slowly_is_not_silent(void **)
{
    const struct shoal_request put = {.method = SHOAL_PUT, .value = {zeroes, sizeof(zeroes)}};
    struct fixture f;
    const uint64_t link = start_with_one(&f);

    (void)submit_within(&f, put, 60000);
    for (unsigned i = 0; i < 10; i++) {
        client_sent(&f.client, link, 1000, f.now_us);
        client_clogged(&f.client, link);
        wait_us(&f, SECOND);
    }
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), 0);
    wait_us(&f, SECOND);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), link);
    finish(&f);
}

static bool has_tag(uint64_t tag)
{
    return tag != 0;
}

static void test_drops_a_waiting_request_whose_caller_has_left(void **)
{
    struct fixture f;
    uint64_t id;

    (void)start_with_one(&f);
    f.client.is_unwanted = has_tag;
    for (unsigned i = 0; i < WINDOW; i++)
        (void)submit_within(&f, get, 5000);
    id = submit_within(&f, (struct shoal_request){.method = SHOAL_GET, .tag = 1}, 5000);
    wait_us(&f, CLIENT_SILENCE_US);
    expect_reply(&f, id, "timeout");
    finish(&f);
}

/* The node's clock shows 9000 at the hello. */
static void start_with_deadlines(struct fixture *f)
{
    CLEANUP(buffer_fini) struct buffer buffer = {0};

    start(f, 1, false);
    (void)submit_within(f, get, 100);
    step(f, CLIENT_CONNECTED, effect_of(f, CLIENT_DIAL), bytes_of(NULL, 0));
    rpc_answer_begin(&buffer, hear(f)->id);
    pack_map(&buffer, 1 + RELEASE_ENTRIES);
    pack_release(&buffer);
    pack_entry_uint(&buffer, "clock_ms", 9000);
    answer_bytes(f, f->heard.link, &buffer);
}

static void test_a_read_has_a_deadline(void **)
{
    struct fixture f;

    start_with_deadlines(&f);
    assert_int_equal(hear(&f)->options.deadline_ms, 9100);
    wait_us(&f, 100 * MS);
    answer_error(&f, f.heard.link, f.heard.request.id, RPC_NOT_READY);
    expect_reply(&f, 0, "timeout");
    assert_int_equal(f.client.endpoints.at[0].shunned_us[false], 0);
    finish(&f);
}

static void test_a_tls_handshake_outlasts_the_requests_that_wait_for_it(void **)
{
    struct fixture f;
    uint64_t link;

    start(&f, 1, false);
    (void)submit_within(&f, get, 1000);
    link = effect_of(&f, CLIENT_DIAL);
    step(&f, CLIENT_ACCEPTED, link, bytes_of(NULL, 0));
    wait_us(&f, 6 * SECOND);
    step(&f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
    wait_us(&f, 4 * SECOND - 1);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), 0);
    wait_us(&f, 1);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), link);
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_goodput_holds_at_any_load),
        cmocka_unit_test(test_goodput_holds_behind_a_narrow_link),
        cmocka_unit_test(test_watchers_of_a_busy_key_leave_room_for_other_gets),
        cmocka_unit_test(test_goodput_holds_for_callers_that_leave_early),
        cmocka_unit_test(test_refusals_narrow_the_window_until_answers_are_quick),
        cmocka_unit_test(test_timeouts_narrow_the_window_until_the_link_has_been_idle),
        cmocka_unit_test(test_a_wait_for_a_build_does_not_narrow_the_window),
        cmocka_unit_test(test_writes_that_waited_for_syncs_do_not_narrow_the_window),
        cmocka_unit_test(test_the_window_recovers_although_answers_are_slow),
        cmocka_unit_test(test_a_deep_pipeline_that_fits_its_timeout_loses_nothing),
        cmocka_unit_test(test_a_burst_that_fits_its_timeout_loses_nothing),
        cmocka_unit_test(test_newest_first_does_not_reverse_the_writes_of_a_key),
        cmocka_unit_test(test_a_busy_key_gets_overwrites_that_can_still_succeed),
        cmocka_unit_test(test_a_full_link_gets_no_call_that_has_ended_but_a_renewal),
        cmocka_unit_test(test_a_node_that_reads_a_large_value_slowly_is_not_silent),
        cmocka_unit_test(test_drops_a_waiting_request_whose_caller_has_left),
        cmocka_unit_test(test_a_read_has_a_deadline),
        cmocka_unit_test(test_a_tls_handshake_outlasts_the_requests_that_wait_for_it),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
