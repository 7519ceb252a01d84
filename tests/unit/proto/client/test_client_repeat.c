/* SPDX-License-Identifier: Apache-2.0
 *
 * What the client machine does when nodes fail it. */
#include "tests/unit/proto/client/client_rig.h"

static void test_repeats_a_read_elsewhere_when_its_link_breaks(void **)
{
    uint64_t links[NODES], id, first;
    struct fixture f;

    start_with_all(&f, links);
    id = submit(&f, SHOAL_GET, "k");
    first = hear(&f) ? f.heard.link : 0;
    f.heard.link = 0;
    step(&f, CLIENT_CLOSED, first, bytes_of(NULL, 0));
    assert_int_equal(hear(&f)->method, RPC_GET);
    assert_int_not_equal(f.heard.link, first);
    answer(&f, f.heard.link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_repeats_a_write_under_its_request_id_only(void **)
{
    uint64_t links[NODES], id, first;
    struct request_id request_id;
    struct fixture f;

    start_with_all(&f, links);
    id = submit(&f, SHOAL_PUT, "k");
    assert_non_null(hear(&f));
    first = f.heard.link;
    assert_true(f.heard.request.options.set & RPC_OPTION_REQUEST_ID);
    assert_false(f.heard.request.options.retry);
    request_id = f.heard.request.options.request_id;
    f.heard.link = 0;
    step(&f, CLIENT_CLOSED, first, bytes_of(NULL, 0));
    assert_int_equal(hear(&f)->method, RPC_PUT);
    assert_true(f.heard.request.options.retry);
    assert_memory_equal(&f.heard.request.options.request_id, &request_id, sizeof(request_id));
    answer(&f, f.heard.link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_repeats_nothing_that_is_to_be_sent_once(void **)
{
    struct shoal_request request = {
        .method = SHOAL_PUT, .bucket = {"b", 1}, .key = {"k", 1}, .once = true};
    uint64_t links[NODES], id;
    struct shoal_reply reply;
    struct fixture f;

    start_with_all(&f, links);
    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), 0);
    assert_non_null(hear(&f));
    step(&f, CLIENT_CLOSED, f.heard.link, bytes_of(NULL, 0));
    f.heard.link = 0;
    assert_null(hear(&f));
    assert_true(client_take(&f.client, id, &reply));
    assert_string_equal(reply.code, "unknown");
    assert_int_equal(reply.may_apply, 1);
    assert_memory_equal(reply.request_id, f.heard.request.options.request_id.bytes,
                        REQUEST_ID_SIZE);
    shoal_reply_fini(&reply);

    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), 0);
    assert_non_null(hear(&f));
    answer_error(&f, f.heard.link, f.heard.request.id, RPC_NOT_READY);
    expect_reply(&f, id, "not_ready");
    finish(&f);
}

static void test_tries_each_address_of_a_name_before_it_gives_up(void **)
{
    struct fixture f;
    uint64_t id, link;
    unsigned attempt = 0;

    start(&f, 1, false);
    id = submit(&f, SHOAL_GET, "k");
    for (unsigned i = 0; i < 5; i++) {
        assert_int_equal(client_under_way(&f.client), 1);
        assert_int_equal(f.effects.at[0].kind, CLIENT_DIAL);
        assert_true(f.effects.at[0].attempt == attempt + 1);
        attempt++;
        link = effect_of(&f, CLIENT_DIAL);
        client_resolved(&f.client, link, 3);
        step(&f, CLIENT_CLOSED, link, bytes_of(NULL, 0));
        if (i % 3 == 2) {
            assert_int_equal(f.effects.count, 0);
            wait_us(&f, ENDPOINT_BACKOFF_US_MIN);
        }
    }
    step(&f, CLIENT_CLOSED, effect_of(&f, CLIENT_DIAL), bytes_of(NULL, 0));
    expect_reply(&f, id, "unreachable");
    finish(&f);
}

static void test_passes_quickly_over_silent_addresses_of_a_name(void **)
{
    struct fixture f;
    uint64_t link, id;

    start(&f, 1, false);
    id = submit(&f, SHOAL_GET, "k");
    for (unsigned accepts = 0; accepts < 2; accepts++) {
        link = effect_of(&f, CLIENT_DIAL);
        client_resolved(&f.client, link, 3);
        if (accepts)
            step(&f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
        wait_us(&f, CLIENT_NEXT_US);
        assert_int_equal(effect_of(&f, CLIENT_HANG_UP), link);
    }
    wait_us(&f, CLIENT_DIAL_US - 1); /* the last address gets the whole time */
    link = let_connect(&f);
    answer(&f, link, hear(&f)->id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_does_not_blame_a_node_for_a_slow_lookup(void **)
{
    const uint64_t lookup_us = (uint64_t)3 * SECOND;
    struct fixture f;
    uint64_t link, id;

    start(&f, 1, false);
    id = submit(&f, SHOAL_GET, "k");
    f.now_us += lookup_us;
    client_blocked(&f.client, lookup_us);
    wait_us(&f, CLIENT_SILENCE_US);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), 0);
    link = let_connect(&f);
    answer(&f, link, hear(&f)->id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_a_dial_outlasts_a_slow_lookup_in_the_background(void **)
{
    struct fixture f;
    uint64_t link, id;

    start(&f, 1, false);
    id = submit(&f, SHOAL_GET, "k");
    link = effect_of(&f, CLIENT_DIAL);
    client_note_lookup(&f.client, link, true, f.now_us);
    wait_us(&f, CLIENT_DIAL_US);
    assert_int_equal(f.client.endpoints.at[0].failures, 1); /* so others are preferred */
    client_note_lookup(&f.client, link, false, f.now_us);
    wait_us(&f, CLIENT_DIAL_US - 1);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), 0);
    wait_us(&f, 1);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), link);
    expect_reply(&f, id, "unreachable");
    finish(&f);
}

static void test_two_writes_have_different_request_ids(void **)
{
    struct fixture f;
    struct request_id request_id;

    (void)start_with_one(&f);
    (void)submit(&f, SHOAL_PUT, "k");
    request_id = hear(&f)->options.request_id;
    (void)submit(&f, SHOAL_PUT, "k");
    assert_memory_not_equal(&hear(&f)->options.request_id, &request_id, sizeof(request_id));
    finish(&f);
}

static void test_a_request_id_begins_with_the_time(void **)
{
    struct fixture f;
    struct request_id id;
    uint64_t unix_ms = 0;

    (void)start_with_one(&f);
    (void)submit(&f, SHOAL_PUT, "k");
    id = hear(&f)->options.request_id;
    for (unsigned i = 0; i < 6; i++)
        unix_ms = unix_ms << 8 | id.bytes[i];
    assert_int_equal(unix_ms, (epoch_us + f.now_us) / 1000);
    finish(&f);
}

static void test_repeats_an_unknown_write_after_a_pause(void **)
{
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_PUT, "k");
    answer_error(&f, link, hear(&f)->id, RPC_UNKNOWN);
    assert_null(hear(&f));
    wait_us(&f, CLIENT_PAUSE_US);
    assert_non_null(hear(&f));
    assert_true(f.heard.request.options.retry);
    answer(&f, link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_gives_up_repeating_after_some_attempts(void **)
{
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_GET, "k");
    for (unsigned i = 0; i < PENDING_ATTEMPTS_MAX; i++) {
        assert_non_null(hear(&f));
        answer_error(&f, link, f.heard.request.id, RPC_NOT_READY);
        wait_us(&f, (uint64_t)CLIENT_PAUSE_US << MIN(i, 5U));
    }
    expect_reply(&f, id, "not_ready");
    finish(&f);
}

static void test_says_why_it_repeated_until_the_time_was_over(void **)
{
    const struct shoal_request request = {
        .method = SHOAL_GET,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = 100}};
    struct shoal_reply reply;
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), 0);
    assert_non_null(hear(&f));
    step(&f, CLIENT_CLOSED, link, bytes_of(NULL, 0));
    wait_us(&f, SECOND);
    assert_true(client_take(&f.client, id, &reply));
    assert_string_equal(reply.code, "timeout");
    assert_non_null(strstr(reply.message, "in 1 attempts; the last asked, n1:1, broke the"));
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_a_write_that_was_surely_not_applied_is_no_retry(void **)
{
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_PUT, "k");
    answer_error(&f, link, hear(&f)->id, RPC_NOT_READY);
    wait_us(&f, CLIENT_PAUSE_US);
    assert_non_null(hear(&f));
    assert_false(f.heard.request.options.retry);
    answer(&f, link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_asks_another_owner_when_one_is_not_ready(void **)
{
    uint64_t links[NODES], id;
    struct fixture f;

    start_with_all(&f, links);
    id = submit(&f, SHOAL_PUT, "k");
    assert_non_null(hear(&f));
    assert_int_equal(f.heard.link, links[owner_of(&f, "k", 0)]);
    f.client.endpoints.at[owner_of(&f, "k", 1)].shunned_us[true] = UINT64_MAX; /* even then */
    answer_error(&f, f.heard.link, f.heard.request.id, RPC_NOT_READY);
    wait_us(&f, CLIENT_PAUSE_US);
    assert_int_equal(hear(&f)->method, RPC_LAYOUT); /* that node may have been removed */
    assert_int_equal(hear(&f)->method, RPC_PUT);
    assert_int_equal(f.heard.link, links[owner_of(&f, "k", 1)]);
    answer(&f, f.heard.link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_leaves_other_errors_to_the_caller(void **)
{
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_PUT, "k");
    answer_error(&f, link, hear(&f)->id, RPC_OVERLOADED);
    expect_reply(&f, id, "overloaded");
    finish(&f);
}

static void test_asks_a_silent_node_and_gives_it_up(void **)
{
    uint64_t links[NODES], id, silent;
    struct fixture f;

    start_with_all(&f, links);
    id = submit(&f, SHOAL_PUT, "k");
    assert_non_null(hear(&f));
    silent = f.heard.link;
    wait_us(&f, CLIENT_SILENCE_US);
    assert_int_equal(hear(&f)->method, RPC_PING);
    assert_int_equal(f.heard.link, silent);
    f.heard.link = 0;
    wait_us(&f, CLIENT_PROBE_US);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), silent);
    assert_int_equal(hear(&f)->method, RPC_PUT);
    assert_int_not_equal(f.heard.link, silent);
    answer(&f, f.heard.link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_gives_up_all_dropped_idle_links_at_once(void **)
{
    uint64_t links[NODES];
    struct fixture f;

    start_with_all(&f, links);
    wait_us(&f, CLIENT_IDLE_US);
    (void)submit(&f, SHOAL_PUT, "k");
    wait_us(&f, CLIENT_SILENCE_US + CLIENT_PROBE_US);
    for (unsigned i = 0; i < NODES; i++)
        assert_true(effect_of(&f, CLIENT_HANG_UP) != 0);
    finish(&f);
}

static void test_waits_for_a_slow_node_that_answers_pings(void **)
{
    struct fixture f;
    uint64_t link, id;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_GET, "k");
    const uint32_t msgid = hear(&f)->id;
    for (unsigned i = 0; i < 10; i++) {
        wait_us(&f, CLIENT_SILENCE_US);
        assert_int_equal(hear(&f)->method, RPC_PING);
        answer(&f, link, f.heard.request.id);
    }
    answer(&f, link, msgid);
    expect_reply(&f, id, "");
    finish(&f);
}

static void test_fails_what_is_late_and_ignores_the_late_answer(void **)
{
    struct fixture f;
    uint64_t link, id;
    uint32_t msgid;

    link = start_with_one(&f);
    id = submit(&f, SHOAL_PUT, "k");
    msgid = hear(&f)->id;
    for (unsigned i = 0; i < 60; i++) {
        wait_us(&f, SECOND / 10);
        while (hear(&f))
            answer(&f, link, f.heard.request.id);
    }
    expect_reply(&f, id, "timeout");
    answer(&f, link, msgid);
    assert_int_equal(client_under_way(&f.client), 0);
    finish(&f);
}

static void test_tells_a_node_what_time_is_left(void **)
{
    struct fixture f;
    uint64_t link;

    start(&f, 1, false);
    (void)submit(&f, SHOAL_GET, "k");
    link = effect_of(&f, CLIENT_DIAL);
    f.now_us += 1500 * 1000;
    step(&f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
    answer(&f, link, hear(&f)->id);
    assert_int_equal(hear(&f)->options.timeout_ms, 3500);
    finish(&f);
}

static void test_says_unreachable_when_every_node_refused_twice(void **)
{
    struct fixture f;
    uint64_t id, link;

    start(&f, 2, true);
    id = submit(&f, SHOAL_GET, "k");
    for (unsigned i = 0; i < 4; i++) {
        while ((link = effect_of(&f, CLIENT_DIAL)))
            step(&f, CLIENT_CLOSED, link, bytes_of(NULL, 0));
        wait_us(&f, ENDPOINT_BACKOFF_US_MAX / 16);
    }
    expect_reply(&f, id, "unreachable");
    finish(&f);
}

static void test_says_who_failed_when_nobody_could_be_asked(void **)
{
    const struct shoal_request request = {
        .method = SHOAL_PUT,
        .bucket = {"b", 1},
        .key = {"k", 1},
        .options = {.set = SHOAL_OPTION_TIMEOUT_MS, .timeout_ms = 1500}};
    struct shoal_reply reply;
    struct fixture f;
    uint64_t link, id;

    start(&f, 1, false);
    assert_int_equal(client_submit(&f.client, &request, f.now_us, &f.effects, &id), 0);
    for (unsigned i = 0; i < 4; i++) {
        while ((link = effect_of(&f, CLIENT_DIAL)))
            step(&f, CLIENT_CONNECTED, link, bytes_of(NULL, 0));
        wait_us(&f, SECOND / 2);
    }
    assert_true(client_take(&f.client, 0, &reply));
    assert_string_equal(reply.code, "timeout");
    assert_non_null(strstr(reply.message, "n1:1"));
    assert_int_equal(reply.may_apply, 0);
    shoal_reply_fini(&reply);
    finish(&f);
}

static void test_passes_over_a_process_that_is_stopped(void **)
{
    struct fixture f;
    uint64_t id, stopped, link;

    start(&f, 2, false);
    id = submit(&f, SHOAL_GET, "k");
    stopped = effect_of(&f, CLIENT_DIAL);
    step(&f, CLIENT_CONNECTED, stopped, bytes_of(NULL, 0));
    assert_int_equal(hear(&f)->method, RPC_HELLO);
    f.heard.link = 0;
    link = let_connect(&f);
    assert_int_not_equal(link, stopped);
    assert_int_equal(hear(&f)->method, RPC_GET);
    answer(&f, link, f.heard.request.id);
    expect_reply(&f, id, "");
    wait_us(&f, CLIENT_GREET_US);
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), stopped);
    finish(&f);
}

static void test_hangs_up_on_garbage_and_goes_elsewhere(void **)
{
    uint64_t links[NODES], id, first;
    struct fixture f;

    start_with_all(&f, links);
    id = submit(&f, SHOAL_GET, "k");
    assert_non_null(hear(&f));
    first = f.heard.link;
    f.heard.link = 0;
    step(&f, CLIENT_BYTES, first, bytes_of_string("HTTP/1.1 400"));
    assert_int_equal(effect_of(&f, CLIENT_HANG_UP), first);
    assert_non_null(hear(&f));
    answer(&f, f.heard.link, f.heard.request.id);
    expect_reply(&f, id, "");
    finish(&f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_repeats_a_read_elsewhere_when_its_link_breaks),
        cmocka_unit_test(test_repeats_a_write_under_its_request_id_only),
        cmocka_unit_test(test_repeats_nothing_that_is_to_be_sent_once),
        cmocka_unit_test(test_tries_each_address_of_a_name_before_it_gives_up),
        cmocka_unit_test(test_passes_quickly_over_silent_addresses_of_a_name),
        cmocka_unit_test(test_does_not_blame_a_node_for_a_slow_lookup),
        cmocka_unit_test(test_a_dial_outlasts_a_slow_lookup_in_the_background),
        cmocka_unit_test(test_two_writes_have_different_request_ids),
        cmocka_unit_test(test_a_request_id_begins_with_the_time),
        cmocka_unit_test(test_repeats_an_unknown_write_after_a_pause),
        cmocka_unit_test(test_gives_up_repeating_after_some_attempts),
        cmocka_unit_test(test_says_why_it_repeated_until_the_time_was_over),
        cmocka_unit_test(test_a_write_that_was_surely_not_applied_is_no_retry),
        cmocka_unit_test(test_asks_another_owner_when_one_is_not_ready),
        cmocka_unit_test(test_leaves_other_errors_to_the_caller),
        cmocka_unit_test(test_asks_a_silent_node_and_gives_it_up),
        cmocka_unit_test(test_gives_up_all_dropped_idle_links_at_once),
        cmocka_unit_test(test_waits_for_a_slow_node_that_answers_pings),
        cmocka_unit_test(test_fails_what_is_late_and_ignores_the_late_answer),
        cmocka_unit_test(test_tells_a_node_what_time_is_left),
        cmocka_unit_test(test_says_unreachable_when_every_node_refused_twice),
        cmocka_unit_test(test_says_who_failed_when_nobody_could_be_asked),
        cmocka_unit_test(test_passes_over_a_process_that_is_stopped),
        cmocka_unit_test(test_hangs_up_on_garbage_and_goes_elsewhere),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
