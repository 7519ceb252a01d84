/* SPDX-License-Identifier: Apache-2.0
 *
 * How libshoal checks changes of counters, sets and maps, and reads their answers. */
#include "proto/client/lib/reply.h"
#include "proto/client/lib/types/edits.h"
#include "tests/unit/proto/client/client_rig.h"

#define PACKED(text) bytes_of(text, sizeof(text) - 1)

static struct shoal_reply reply_to(enum shoal_method method, struct bytes result)
{
    struct shoal_reply reply;

    reply_init(&reply, method);
    (void)reply_fill(&reply, &(struct rpc_response){.result = result}, false, "node");
    reply_check_typed(&reply, "node");
    return reply;
}

static void expect_item(struct shoal_typed *typed, enum shoal_item_kind kind, char name,
                        int64_t count, uint64_t expires_ms)
{
    struct shoal_item item;

    assert_true(shoal_typed_next(typed, &item));
    assert_int_equal(item.kind, kind);
    assert_int_equal(item.name.size, 1);
    assert_memory_equal(item.name.data, &name, 1);
    assert_int_equal(item.count, count);
    assert_int_equal(item.expires_ms, expires_ms);
}

static void test_colliding_types_show_together_and_a_counter_hides_a_value(void **)
{
    CLEANUP(shoal_reply_fini)
    struct shoal_reply reply =
        reply_to(SHOAL_GET, PACKED("\x88\xa6values\x90\xa4type\xa7"
                                   "counter\xa6others\x92\xa3set\xa3map\xa5value\xfe"
                                   "\xa8"
                                   "elements\x92\xa1u\xa1v"
                                   "\xa6"
                                   "fields\x92\x92\xa1x\xa0\x92\xa1z\xa0"
                                   "\xa8"
                                   "counters\x92\x92\xa1w\x05\x92\xa1x\xff"
                                   "\xa6"
                                   "expiry\x92\x92\xa1v\x07\x92\xa1x\x09"));
    struct shoal_typed typed;
    struct shoal_item item;

    assert_true(shoal_typed_open(&reply, &typed));
    assert_int_equal(typed.type, SHOAL_TYPE_COUNTER);
    assert_int_equal(typed.others, 1 << SHOAL_TYPE_SET | 1 << SHOAL_TYPE_MAP);
    assert_int_equal(typed.value, -2);
    assert_int_equal(typed.size, 5);
    expect_item(&typed, SHOAL_ITEM_ELEMENT, 'u', 0, 0);
    expect_item(&typed, SHOAL_ITEM_ELEMENT, 'v', 0, 7);
    expect_item(&typed, SHOAL_ITEM_VALUE, 'z', 0, 0);
    expect_item(&typed, SHOAL_ITEM_MAP_COUNTER, 'w', 5, 0);
    expect_item(&typed, SHOAL_ITEM_MAP_COUNTER, 'x', -1, 9);
    assert_false(shoal_typed_next(&typed, &item));
}

static void test_an_incomplete_answer_is_malformed(void **)
{
    const struct {
        enum shoal_method method;
        struct bytes result;
    } cases[] = {
        {SHOAL_CHANGE, PACKED("\x80")},
        {SHOAL_GET, PACKED("\x81\xa6values\x90")},
        {SHOAL_GET, PACKED("\x82\xa6values\x90\xa4type\xa7"
                           "counter")},
        {SHOAL_GET, PACKED("\x82\xa6values\x90\xa4type\xa4list")},
        {SHOAL_GET, PACKED("\x83\xa6values\x90\xa4type\xa3set\xa8"
                           "elements\x92\xa1u\x01")},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++) {
        CLEANUP(shoal_reply_fini)
        struct shoal_reply reply = reply_to(cases[i].method, cases[i].result);

        assert_string_equal(reply.code, "malformed");
        assert_int_equal(reply.may_apply, cases[i].method == SHOAL_CHANGE ? 1 : -1);
    }
}

static int outcome_of(struct shoal_change_request request)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct shoal_request plain;

    request.bucket = request.key = shoal_text("k");
    return edits_pack(&request, &packed, &plain);
}

static void test_a_change_that_would_lose_a_part_is_refused(void **)
{
    const struct shoal_edit set = {.action = SHOAL_EDIT_SET}, add = {.action = SHOAL_EDIT_ADD};
    const struct shoal_options retry = {
        .set = SHOAL_OPTION_RETRY | SHOAL_OPTION_REQUEST_ID, .retry = true, .request_id = {1}};
    const struct {
        int outcome;
        struct shoal_change_request request;
    } cases[] = {
        {SHOAL_E_ARGUMENT, {.type = SHOAL_TYPE_PLAIN}},
        {SHOAL_E_ARGUMENT, {.type = SHOAL_TYPE_SET, .edit_count = 1}},
        {SHOAL_E_ARGUMENT, {.type = SHOAL_TYPE_SET, .edits = &set, .edit_count = 1}},
        {SHOAL_E_ARGUMENT, {.type = SHOAL_TYPE_COUNTER, .edits = &add, .edit_count = 1}},
        {SHOAL_E_ARGUMENT, {.type = SHOAL_TYPE_MAP, .amount = 1}},
        {SHOAL_E_OPTIONS, {.type = SHOAL_TYPE_COUNTER, .expires_ms = 1}},
        {SHOAL_E_OPTIONS,
         {.type = SHOAL_TYPE_MAP, .edits = &add, .edit_count = 1, .options = retry}},
        {0, {.type = SHOAL_TYPE_SET, .edits = &add, .edit_count = 1, .options = retry}},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(cases); i++)
        assert_int_equal(outcome_of(cases[i].request), cases[i].outcome);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_colliding_types_show_together_and_a_counter_hides_a_value),
        cmocka_unit_test(test_an_incomplete_answer_is_malformed),
        cmocka_unit_test(test_a_change_that_would_lose_a_part_is_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
