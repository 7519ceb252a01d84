/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/reply.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Decodes the message in `buffer`, forgets its bytes, and leaves the reply. */
static uint64_t fill_as(struct buffer *buffer, enum shoal_method method, bool head,
                        struct shoal_reply *reply)
{
    struct rpc_response response;
    uint64_t layout;

    reply_init(reply, method);
    assert_int_equal(rpc_response_decode(buffer_bytes(buffer), &response), 0);
    layout = reply_fill(reply, &response, head, "node:1").layout;
    memset(buffer->data, 0xee, buffer->size);
    buffer_fini(buffer);
    return layout;
}

static uint64_t fill(struct buffer *buffer, enum shoal_method method, struct shoal_reply *reply)
{
    return fill_as(buffer, method, false, reply);
}

static void test_a_get_gives_values_context_and_counts(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 4);
    pack_str(&buffer, "values");
    pack_array(&buffer, 2);
    pack_bin(&buffer, bytes_of_string("one"));
    pack_bin(&buffer, bytes_of_string(""));
    pack_str(&buffer, "context");
    pack_bin(&buffer, bytes_of_string("token"));
    pack_str(&buffer, "answers");
    pack_map(&buffer, 3);
    pack_str(&buffer, "owners");
    pack_uint(&buffer, 2);
    pack_str(&buffer, "fallbacks");
    pack_uint(&buffer, 1);
    pack_str(&buffer, "unknown");
    pack_uint(&buffer, 0);
    pack_str(&buffer, "layout");
    pack_uint(&buffer, UINT64_MAX);
    assert_true(fill(&buffer, SHOAL_GET, &reply) == UINT64_MAX);

    assert_false(reply.failed);
    assert_int_equal(reply.value_count, 2);
    assert_int_equal(reply.values[0].size, 3);
    assert_memory_equal(reply.values[0].data, "one", 3);
    assert_int_equal(reply.values[1].size, 0);
    assert_memory_equal(reply.context.data, "token", 5);
    assert_int_equal(reply.counts.owners, 2);
    assert_int_equal(reply.counts.fallbacks, 1);
    assert_int_equal(reply.counts.unknown, 0);
    assert_int_equal(reply.counts.durable, -1);
    assert_int_equal(reply.siblings, -1);
    assert_string_equal(reply.node, "node:1");
    shoal_reply_fini(&reply);
}

static void test_an_error_gives_code_message_and_details(void **)
{
    const struct rpc_details details = {
        .needed = 2, .got = 1, .may_apply = 1, .retry_after_ms = 30};
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_error_encode(&buffer, 1, RPC_UNAVAILABLE, "too few", &details);
    assert_int_equal(fill(&buffer, SHOAL_PUT, &reply), 0);
    assert_true(reply.failed);
    assert_string_equal(reply.code, "unavailable");
    assert_string_equal(reply.message, "too few");
    assert_int_equal(reply.needed, 2);
    assert_int_equal(reply.got, 1);
    assert_int_equal(reply.may_apply, 1);
    assert_int_equal(reply.retry_after_ms, 30);
    shoal_reply_fini(&reply);
}

static void test_what_is_missing_or_of_another_type_stays_unknown(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 4);
    pack_str(&buffer, "context");
    pack_nil(&buffer);
    pack_str(&buffer, "acks");
    pack_array(&buffer, 0);
    pack_str(&buffer, "siblings");
    pack_int(&buffer, -4);
    pack_str(&buffer, "layout");
    pack_str(&buffer, "x");
    assert_int_equal(fill(&buffer, SHOAL_PUT, &reply), 0);
    assert_false(reply.failed);
    assert_int_equal(reply.value_count, 0);
    assert_int_equal(reply.context.size, 0);
    assert_int_equal(reply.counts.owners, -1);
    assert_int_equal(reply.siblings, -1);
    shoal_reply_fini(&reply);
}

/* {"values": [value, `odd`]}, the last of these if it is not NULL. */
static void pack_values(struct buffer *buffer, const char *key, void (*odd)(struct buffer *buffer))
{
    rpc_answer_begin(buffer, 1);
    pack_map(buffer, 1);
    pack_str(buffer, key);
    pack_array(buffer, 1 + (odd != NULL));
    pack_bin(buffer, bytes_of_string("value"));
    if (odd)
        odd(buffer);
}

static void expect_malformed(struct buffer *buffer, enum shoal_method method, bool head)
{
    struct shoal_reply reply;

    (void)fill_as(buffer, method, head, &reply);
    assert_true(reply.failed);
    assert_string_equal(reply.code, "malformed");
    assert_int_equal(reply.value_count, 0);
    assert_int_equal(reply.may_apply, method == SHOAL_PUT ? 1 : -1);
    shoal_reply_fini(&reply);
}

static void test_an_answer_without_its_values_is_no_not_found(void **)
{
    struct buffer buffer = {0};

    rpc_answer_begin(&buffer, 1);
    pack_nil(&buffer);
    expect_malformed(&buffer, SHOAL_GET, false);
    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 0);
    expect_malformed(&buffer, SHOAL_GET, false);
    rpc_answer_begin(&buffer, 1);
    pack_array(&buffer, 0);
    expect_malformed(&buffer, SHOAL_PUT, false);
    pack_values(&buffer, "values", pack_nil);
    expect_malformed(&buffer, SHOAL_GET, false);
    pack_values(&buffer, "values", pack_nil);
    expect_malformed(&buffer, SHOAL_PUT, false);
}

static void test_sizes_and_values_are_not_taken_for_each_other(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 2);
    pack_str(&buffer, "siblings");
    pack_uint(&buffer, 2);
    pack_str(&buffer, "sizes");
    pack_array(&buffer, 2);
    pack_uint(&buffer, 7);
    pack_uint(&buffer, 0);
    (void)fill_as(&buffer, SHOAL_GET, true, &reply);
    assert_false(reply.failed);
    assert_int_equal(reply.siblings, 2);
    assert_int_equal(reply.value_count, 2);
    assert_null(reply.values[0].data);
    assert_int_equal(reply.values[0].size, 7);
    shoal_reply_fini(&reply);

    pack_values(&buffer, "sizes", NULL);
    expect_malformed(&buffer, SHOAL_GET, true);
    pack_values(&buffer, "values", NULL);
    expect_malformed(&buffer, SHOAL_GET, true);
    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 1);
    pack_str(&buffer, "values");
    pack_array(&buffer, 1);
    pack_uint(&buffer, 7);
    expect_malformed(&buffer, SHOAL_GET, false);
}

static void test_says_whom_a_request_considered(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_answer_begin(&buffer, 1);
    pack_map(&buffer, 1);
    pack_str(&buffer, "explain");
    pack_array(&buffer, 2);
    pack_map(&buffer, 4);
    pack_str(&buffer, "node");
    pack_str(&buffer, "n\x1b");
    pack_str(&buffer, "role");
    pack_str(&buffer, "owner");
    pack_str(&buffer, "verdict");
    pack_str(&buffer, "written");
    pack_str(&buffer, "us");
    pack_uint(&buffer, 42);
    pack_nil(&buffer);
    (void)fill(&buffer, SHOAL_PUT, &reply);
    assert_int_equal(reply.explanation_count, 2);
    assert_string_equal(reply.explanations[0].node, "n?");
    assert_string_equal(reply.explanations[0].role, "owner");
    assert_string_equal(reply.explanations[0].verdict, "written");
    assert_int_equal(reply.explanations[0].us, 42);
    assert_string_equal(reply.explanations[1].verdict, "");
    assert_int_equal(reply.explanations[1].us, -1);
    shoal_reply_fini(&reply);
}

static void test_a_message_cannot_move_the_cursor(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    rpc_error_encode(&buffer, 1, RPC_TIMEOUT, "a\x1b[2Jb\nc", NULL);
    (void)fill(&buffer, SHOAL_GET, &reply);
    assert_string_equal(reply.message, "a?[2Jb?c");
    shoal_reply_fini(&reply);
}

static void test_a_code_that_is_too_long_is_cut(void **)
{
    struct buffer buffer = {0};
    struct shoal_reply reply;

    pack_array(&buffer, 4);
    pack_uint(&buffer, 1);
    pack_uint(&buffer, 1);
    pack_array(&buffer, 3);
    pack_str(&buffer, "a_code_that_somebody_made_far_too_long");
    pack_str(&buffer, "");
    pack_map(&buffer, 0);
    pack_nil(&buffer);
    (void)fill(&buffer, SHOAL_GET, &reply);
    assert_string_equal(reply.code, "a_code_that_somebody_ma");
    shoal_reply_fini(&reply);
}

static void assert_reason(enum rpc_error error, const char *message, enum rpc_reason told,
                          const char *expected)
{
    struct rpc_details details = RPC_NO_DETAILS;
    struct buffer buffer = {0};
    struct shoal_reply reply;

    details.reason = told;
    rpc_error_encode(&buffer, 1, error, message, &details);
    fill(&buffer, SHOAL_GET, &reply);
    assert_string_equal(shoal_reason_of(&reply), expected);
    assert_string_equal(reply.message, message);
    shoal_reply_fini(&reply);
}

static void test_the_message_never_gives_the_reason(void **)
{
    const char *words = "a damaged record may be the last copy of this key";

    assert_reason(RPC_INCOMPLETE, "other words", REASON_LAST_COPY, "last_copy_damaged");
    assert_reason(RPC_INCOMPLETE, words, REASON_DAMAGED, "damaged");
    assert_reason(RPC_INCOMPLETE, words, REASON_NONE, "");
    assert_reason(RPC_REFUSED, "", REASON_NONE, "");
}

static void test_a_finished_reply_can_be_finished_again(void **)
{
    struct shoal_reply reply;

    reply_init(&reply, SHOAL_PUT);
    reply_fail(&reply, "timeout", REASON_REGION, "node:1", "late");
    assert_string_equal(shoal_reason_of(&reply), "region");
    assert_string_equal(reply.message, "late");
    shoal_reply_fini(&reply);
    shoal_reply_fini(&reply);
    assert_string_equal(reply.message, "");
    assert_string_equal(shoal_reason_of(&reply), "");
    shoal_reply_fini(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_get_gives_values_context_and_counts),
        cmocka_unit_test(test_an_error_gives_code_message_and_details),
        cmocka_unit_test(test_what_is_missing_or_of_another_type_stays_unknown),
        cmocka_unit_test(test_an_answer_without_its_values_is_no_not_found),
        cmocka_unit_test(test_sizes_and_values_are_not_taken_for_each_other),
        cmocka_unit_test(test_says_whom_a_request_considered),
        cmocka_unit_test(test_a_message_cannot_move_the_cursor),
        cmocka_unit_test(test_a_code_that_is_too_long_is_cut),
        cmocka_unit_test(test_the_message_never_gives_the_reason),
        cmocka_unit_test(test_a_finished_reply_can_be_finished_again),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
