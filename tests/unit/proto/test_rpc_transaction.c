/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/msgpack/write.h"
#include "proto/wire/rpc_transaction.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* Packed fields, each of which is a name and a value. */
#define NAMES          "\246bucket\241b\243key\241k"
#define PUT            "\243put\241v"
#define ADD            "\243add\377"
#define DELETE         "\246delete\303"
#define IF_MATCH(v)    "\250if_match" v
#define IF_ABSENT(v)   "\251if_absent" v
#define TTL            "\246ttl_ms\5"
#define KEEP_TTL       "\250keep_ttl\303"
#define HOT(v)         "\243hot" v
#define PACKED(string) bytes_of(string, sizeof(string) - 1)

static struct rpc_item item;

/* Returns the message of the refusal, or "". */
static const char *decode(enum rpc_method method, struct bytes packed)
{
    static struct rpc_refusal why;

    if (rpc_item_decode(&(struct reader){.rest = packed}, method, 3, &item, &why) == 0)
        return "";
    assert_int_equal(why.error, RPC_BAD_REQUEST);
    return why.message;
}

static void test_an_item_becomes_the_request_of_a_single_write(void **)
{
    assert_string_equal(decode(RPC_REGISTER_COMMIT, PACKED("\205" NAMES PUT IF_MATCH("\7") TTL)),
                        "");
    assert_true(item.write.action == REGISTER_PUT && item.write.ttl_ms == 5);
    assert_true(item.write.condition == REGISTER_IF_MATCH && item.write.match == 7);
    assert_string_equal(decode(RPC_REGISTER_COMMIT, PACKED("\204" NAMES ADD "\243min\0")), "");
    assert_true(item.write.amount == -1 && item.write.min == 0 && item.write.max == INT64_MAX);
    assert_string_equal(decode(RPC_REGISTER_COMMIT, PACKED("\203" NAMES IF_ABSENT("\303"))), "");
    assert_true(item.write.action == REGISTER_CHECK);
    assert_true(item.write.condition == REGISTER_IF_MATCH && item.write.match == 0);
    assert_string_equal(decode(RPC_REGISTER_SNAPSHOT, PACKED("\202" NAMES)), "");
    assert_true(item.write.action == REGISTER_GET && !item.hot);
    assert_string_equal(decode(RPC_REGISTER_COMMIT, PACKED("\204" NAMES ADD HOT("\303"))), "");
    assert_true(item.hot);
}

static void test_no_mistake_drops_a_condition_or_a_change(void **)
{
    const struct {
        struct bytes packed;
        const char *message;
    } mistakes[] = {
        {PACKED("\204" NAMES PUT IF_MATCH("\300")), "'if_match' of item 3 must be a version"},
        {PACKED("\204" NAMES PUT IF_ABSENT("\302")), "'if_absent' of item 3 must be true"},
        {PACKED("\204" NAMES PUT "\247ifmatch\7"), "item 3 has the unknown field 'ifmatch'"},
        {PACKED("\204" NAMES IF_MATCH("\7") IF_MATCH("\6")), "the repeated field 'if_match'"},
        {PACKED("\204" NAMES IF_MATCH("\7") IF_ABSENT("\303")), "only one of 'if_match'"},
        {PACKED("\204" NAMES PUT DELETE), "only one of 'put'"},
        {PACKED("\204" NAMES PUT "\243min\0"), "'min' and 'max' only with 'add'"},
        {PACKED("\204" NAMES DELETE TTL), "'ttl_ms' only with"},
        {PACKED("\205" NAMES PUT TTL KEEP_TTL), "not with 'ttl_ms'"},
        {PACKED("\202" NAMES), "needs a change"},
        {PACKED("\203" NAMES HOT("\303")), "needs a change"},
        {PACKED("\204" NAMES PUT HOT("\302")), "'hot' of item 3 must be true"},
        {PACKED("\201" PUT), "needs 'bucket' and 'key'"},
        {PACKED("\222\241b\241k"), "must be a map"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(mistakes); i++) {
        const char *message = decode(RPC_REGISTER_COMMIT, mistakes[i].packed);

        if (!strstr(message, mistakes[i].message))
            fail_msg("expected \"%s\", but got \"%s\"", mistakes[i].message, message);
    }
    assert_string_equal(decode(RPC_REGISTER_SNAPSHOT, PACKED("\203" NAMES IF_MATCH("\7"))),
                        "item 3 has the unknown field 'if_match'");
}

static enum rpc_error open_items(unsigned count, size_t size)
{
    CLEANUP(buffer_fini) struct buffer packed = {0};
    struct rpc_refusal why;

    pack_array(&packed, count);
    while (packed.size < size)
        buffer_append_u8(&packed, 0);
    return rpc_items_open(buffer_bytes(&packed), &(struct reader){0}, &why) > 0 ? RPC_OK
                                                                                : why.error;
}

static void test_the_limits_are_exact(void **)
{
    assert_int_equal(open_items(RPC_TRANSACTION_ITEMS_MAX, RPC_TRANSACTION_BYTES_MAX), RPC_OK);
    assert_int_equal(open_items(RPC_TRANSACTION_ITEMS_MAX + 1, 0), RPC_TOO_LARGE);
    assert_int_equal(open_items(1, RPC_TRANSACTION_BYTES_MAX + 1), RPC_TOO_LARGE);
    assert_int_equal(open_items(0, 0), RPC_BAD_REQUEST);
}

static bool is_valid_result(struct register_outcome outcome)
{
    CLEANUP(buffer_fini) struct buffer result = {0};
    struct bytes shown;

    rpc_step_result_pack(&outcome, bytes_of(NULL, 0), &result);
    return rpc_step_result_read(buffer_bytes(&result), &outcome, &shown);
}

static void test_a_step_cannot_both_commit_and_fail(void **)
{
    assert_true(is_valid_result((struct register_outcome){.committed = true}));
    assert_true(is_valid_result((struct register_outcome){.verdict = REGISTER_AGAIN}));
    assert_false(
        is_valid_result((struct register_outcome){.verdict = REGISTER_AGAIN, .committed = true}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_an_item_becomes_the_request_of_a_single_write),
        cmocka_unit_test(test_no_mistake_drops_a_condition_or_a_change),
        cmocka_unit_test(test_the_limits_are_exact),
        cmocka_unit_test(test_a_step_cannot_both_commit_and_fail),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
