/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes that are repeated or late, with the default quorums. Four nodes, three owners. A split has
 * owner 0 and the fallback 3 on one side, owners 1 and 2 on the other: both acknowledge w = 2. */
#include "node/machine.h"
#include "node/store/log/crc32c.h"
#include "proto/model/context_token.h"
#include "tests/unit/support/node_fixture.h"

enum { RETRY = RPC_OPTION_RETRY, LWW = RPC_OPTION_LWW, OVERWRITE = RPC_OPTION_OVERWRITE };

static char key[NODE_RIG_KEY_SIZE];

static struct fixture *four_nodes(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    return f;
}

static void split(struct fixture *f, bool cut)
{
    for (unsigned i = 0; i < 4; i++)
        for (unsigned j = 0; j < 4; j++)
            f->rig.cut[i][j] = cut && (i % 3 == 0) != (j % 3 == 0);
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 20000); /* until all nodes know it */
}

/* The nodes lose what they remember of recent puts. */
static void restart_all(struct fixture *f)
{
    for (unsigned i = 0; i < 4; i++)
        node_rig_kill(&f->rig, i);
    for (unsigned i = 0; i < 4; i++)
        node_rig_start(&f->rig, i);
    node_rig_run(&f->rig, 5000);
}

/* `id` 0: none. */
static void choose(struct fixture *f, uint8_t id, uint32_t set)
{
    rpc_options_default(&f->options);
    f->options.set = set;
    f->options.lww = set & LWW;
    f->options.overwrite = set & OVERWRITE;
    f->options.retry = set & RETRY;
    if (id)
        name_request(f, id);
}

static uint32_t done(struct fixture *f, uint32_t request)
{
    node_rig_run(&f->rig, 1000);
    assert_string_equal(code(f, request), "");
    return request;
}

/* `value` NULL: a delete. */
static uint32_t send_write(struct fixture *f, unsigned machine, const char *value)
{
    return value ? node_rig_put(&f->rig, machine, key, text(value), &f->options)
                 : node_rig_delete(&f->rig, machine, key, &f->options);
}

static uint32_t write_at(struct fixture *f, unsigned machine, const char *value, uint8_t id,
                         uint32_t set)
{
    choose(f, id, set);
    return done(f, send_write(f, machine, value));
}

/* Reads through one machine, and replaces what it shows through another. */
static void replace(struct fixture *f, unsigned reader, unsigned writer, const char *value,
                    uint8_t id)
{
    uint32_t get = done(f, node_rig_get(&f->rig, reader, key, NULL));

    choose(f, id, RPC_OPTION_CONTEXT);
    f->options.context = node_rig_context(&f->rig, get);
    done(f, send_write(f, writer, value));
}

/* All owners together have `count` values, `value` (may be NULL) among them. */
static void assert_values(struct fixture *f, uint32_t set, int count, const char *value)
{
    const struct buffer *answer;
    uint32_t get;

    choose(f, 0, set & LWW);
    set_quorum(f, RPC_OPTION_R, (int32_t)f->rig.n_max);
    get = done(f, node_rig_get(&f->rig, f->rig.n_max - 1, key, &f->options));
    answer = &f->rig.answers[get].bytes;
    assert_int_equal(node_rig_values(&f->rig, get), count);
    assert_true(!value || memmem(answer->data, answer->size, value, strlen(value)));
}

static void both_repeat(struct fixture *f, uint32_t set)
{
    split(f, true);
    write_at(f, 0, "milk", 1, set | RETRY);
    write_at(f, 1, "bread", 2, set | RETRY);
    write_at(f, 0, "bread", 2, set | RETRY);
    write_at(f, 1, "milk", 1, set | RETRY);
    split(f, false);
}

static void test_of_two_last_writes_one_stays(void **state)
{
    both_repeat(four_nodes(state), LWW);
    assert_values(*state, LWW, 1, NULL);
}

static void test_two_overwrites_become_siblings(void **state)
{
    both_repeat(four_nodes(state), OVERWRITE);
    assert_values(*state, 0, 2, NULL);
}

static struct fixture *put_on_both_sides(void **state, uint32_t set)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "older", 0, 0);
    split(f, true);
    write_at(f, 0, "milk", 1, set);
    write_at(f, 1, "milk", 1, set | RETRY);
    return f;
}

static void test_a_delete_on_the_side_of_the_retry_removes_both_attempts(void **state)
{
    struct fixture *f = put_on_both_sides(state, 0);

    replace(f, 0, 1, NULL, 0);
    split(f, false);
    assert_values(f, 0, 0, NULL);
}

static void test_a_replaced_first_attempt_hides_the_retry_after_restarts(void **state)
{
    struct fixture *f = put_on_both_sides(state, OVERWRITE);

    for (unsigned i = 1; i < REQUEST_TRACES_MAX; i++)
        replace(f, 0, 0, "later", (uint8_t)(1 + i));
    replace(f, 0, 0, NULL, 0);
    restart_all(f);
    split(f, false);
    assert_values(f, 0, 0, NULL);
}

/* Only owner 0 remembers the put. It learns of the replacement and of the retry in one merge. */
static void test_a_retry_goes_with_the_first_attempt_that_its_merge_replaces(void **state)
{
    struct fixture *f = four_nodes(state);

    split(f, true);
    write_at(f, 0, "milk", 1, 0);
    replace(f, 0, 1, "later", 2);
    for (unsigned i = 0; i < REQUEST_TRACES_MAX; i++)
        replace(f, 1, 1, "later", (uint8_t)(3 + i));
    write_at(f, 1, "milk", 1, RETRY);
    split(f, false);
    assert_values(f, 0, 1, "later");
}

static void test_ordinary_puts_do_not_push_out_the_id_of_a_retry(void **state)
{
    struct fixture *f = put_on_both_sides(state, 0);

    for (unsigned i = 0; i < 3 * REQUEST_TRACES_MAX; i++)
        replace(f, 1, 1, "later", (uint8_t)(2 + i));
    restart_all(f);
    split(f, false);
    assert_values(f, 0, 1, "later");
}

static void test_a_repeated_overwrite_undoes_no_later_write(void **state)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "milk", 1, OVERWRITE);
    for (unsigned i = 0; i < 2 * REQUEST_TRACES_MAX; i++)
        replace(f, 1, 1, "later", (uint8_t)(2 + i));
    write_at(f, 3, "milk", 1, OVERWRITE | RETRY);
    assert_values(f, 0, 1, "later");
}

static void test_an_id_that_is_used_again_names_another_put(void **state)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "started", 1, 0);
    write_at(f, 1, "started", 1, 0);
    assert_values(f, 0, 1, "started");
    write_at(f, 1, "beside", 1, 0);
    assert_values(f, 0, 2, "beside");
    replace(f, 0, 0, "finished", 1);
    assert_values(f, 0, 1, "finished");
    write_at(f, 0, NULL, 1, 0);
    write_at(f, 0, "started", 1, 0);
    assert_values(f, 0, 1, "started");
}

static void test_an_id_that_is_used_again_renews_an_expired_value(void **state)
{
    struct fixture *f = four_nodes(state);

    for (unsigned use = 0; use < 2; use++) {
        choose(f, 1, RPC_OPTION_TTL_MS);
        f->options.ttl_ms = 1800;
        done(f, send_write(f, 0, "lease"));
        assert_values(f, 0, 1, "lease");
        assert_values(f, 0, 0, NULL);
    }
}

static void test_an_id_can_be_used_again_with_a_context_that_knows_its_retry(void **state)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "open", 1, RETRY);
    replace(f, 0, 0, "closed", 1);
    replace(f, 0, 0, "open", 1);
    assert_values(f, 0, 1, "open");
}

static void test_an_id_can_be_used_again_with_a_context_that_has_left_its_retry_out(void **state)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "open", 1, RETRY);
    for (unsigned i = 0; i < 2 * CONTEXT_TOKEN_DEAD_IDS_MAX; i++)
        write_at(f, 0, "closed", (uint8_t)(2 + i), OVERWRITE | RETRY);
    replace(f, 0, 0, "open", 1);
    assert_values(f, 0, 1, "open");
}

/* All values that end in their own CRC have the same CRC. */
static void test_values_with_one_id_and_one_checksum_are_two_puts(void **state)
{
    struct fixture *f = four_nodes(state);

    choose(f, 1, 0);
    for (uint8_t i = 0; i < 2; i++) {
        CLEANUP(buffer_fini) struct buffer value = {0};

        buffer_append_u8(&value, i);
        buffer_append_u32(&value, crc32c(0, buffer_bytes(&value)));
        done(f, node_rig_put(&f->rig, 0, key, buffer_bytes(&value), &f->options));
    }
    assert_values(f, 0, 2, NULL);
}

static void test_a_delete_without_context_is_applied_once(void **state)
{
    struct fixture *f = four_nodes(state);

    write_at(f, 0, "older", 0, 0);
    for (uint8_t id = 1; id <= 2; id++) { /* either attempt may come first */
        uint32_t late;

        write_at(f, 1, NULL, id, id == 1 ? RETRY : 0);
        write_at(f, 1, "newer", 0, 0);
        choose(f, id, id == 1 ? 0 : RETRY);
        late = send_write(f, 0, NULL);
        assert_string_equal(code(f, late), id == 1 ? "bad_request" : "");
        assert_null(node_rig_context(&f->rig, late).data); /* it would cover the newer value */
        assert_values(f, 0, 1, "newer");
    }
}

static void test_a_forwarded_delete_is_not_applied_after_its_timeout(void **state)
{
    struct fixture *f = four_nodes(state);
    uint32_t late;

    for (unsigned i = 0; i < 3; i++)
        f->rig.cut[3][i] = true;
    choose(f, 0, RPC_OPTION_TIMEOUT_MS);
    f->options.timeout_ms = 300;
    late = send_write(f, 3, NULL);
    node_rig_run(&f->rig, 400);
    assert_string_equal(code(f, late), "unknown");
    write_at(f, 1, "newer", 0, 0);
    split(f, false);
    assert_values(f, 0, 1, "newer");
}

static bool check_forward(void *context, unsigned, unsigned, const struct message *message)
{
    struct rpc_request request;
    struct rpc_refusal refusal;

    if (message->kind == MESSAGE_FORWARD) {
        assert_int_equal(rpc_request_decode(message->payload, &request, &refusal), 0);
        *(bool *)context = !request.options.overwrite && request.options.context.data;
    }
    return true;
}

static void test_an_overwrite_is_forwarded_with_a_context(void **state)
{
    struct fixture *f = four_nodes(state);
    bool had_context = false;

    write_at(f, 0, "older", 0, 0);
    f->rig.filter = check_forward;
    f->rig.filter_context = &had_context;
    write_at(f, 3, "newer", 0, OVERWRITE | RPC_OPTION_R);
    f->rig.filter = NULL;
    assert_true(had_context);
    assert_values(f, 0, 1, "newer");
}

static void test_a_late_last_write_counts_from_when_it_was_sent(void **state)
{
    struct fixture *f = four_nodes(state);
    const uint64_t sent_ms = f->rig.now_ms;

    split(f, true);
    write_at(f, 1, "newer", 0, LWW);
    for (unsigned machine = 0; machine < 2; machine++) {
        choose(f, 1, LWW | RPC_OPTION_SENT_MS);
        f->options.sent_ms = sent_ms;
        done(f, send_write(f, machine, "older"));
    }
    split(f, false);
    assert_values(f, LWW, 1, "newer");
}

static void test_a_last_write_that_loses_still_replaces_what_its_client_has_read(void **state)
{
    struct fixture *f = four_nodes(state);
    uint64_t sent_ms;
    uint32_t get;

    split(f, true);
    write_at(f, 0, "read", 0, 0);
    get = done(f, node_rig_get(&f->rig, 0, key, &f->options));
    sent_ms = f->rig.now_ms;
    node_rig_run(&f->rig, 20000);
    write_at(f, 1, "newer", 0, LWW);
    choose(f, 1, LWW | RPC_OPTION_SENT_MS | RPC_OPTION_CONTEXT);
    f->options.sent_ms = sent_ms;
    f->options.context = node_rig_context(&f->rig, get);
    done(f, send_write(f, 1, "older"));
    split(f, false);
    assert_values(f, 0, 1, "newer");
}

static void test_a_late_attempt_of_a_replaced_last_write_does_not_win(void **state)
{
    struct fixture *f = four_nodes(state);

    split(f, true);
    write_at(f, 1, "oldest", 0, LWW);
    write_at(f, 1, "older", 1, LWW | RETRY);
    write_at(f, 1, "newer", 0, LWW);
    write_at(f, 0, "older", 1, LWW);
    split(f, false);
    assert_values(f, LWW, 1, "newer");
}

/* Writes reach the other owner only by anti-entropy, and one machine cannot even fetch them. */
static bool hinder_repair(void *context, unsigned from, unsigned, const struct message *message)
{
    if (message->kind == MESSAGE_EXCHANGE && from == *(const unsigned *)context)
        *(uint8_t *)message->payload.data = UINT8_MAX; /* The partner refuses such a question. */
    return message->kind != MESSAGE_APPLY;
}

static void write_alone(struct fixture *f, unsigned machine, const char *value, uint8_t id,
                        uint32_t set)
{
    choose(f, id, set);
    set_quorum(f, RPC_OPTION_W, 1);
    done(f, send_write(f, machine, value));
}

/* Owner 0 has "newer" as the loser beside a retry of "older". Only owner 1 knows that this write
 * was replaced. So owner 0 may delete losers only when owner 1 has fetched the retry, and it has
 * fetched the outcome itself. Each of the two comparisons is held up in turn. */
static void test_compact_deletes_no_loser_in_favour_of_a_replaced_write(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    const struct compact_lead *lead;
    unsigned hindered = 1;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    f->rig.filter = hinder_repair;
    f->rig.filter_context = &hindered;
    split(f, true);
    write_alone(f, 1, "older", 1, LWW);
    write_alone(f, 1, "newer", 0, LWW);
    write_alone(f, 0, "older", 1, LWW | RETRY);
    split(f, false);
    done(f, node_rig_command(&f->rig, 0, RPC_COMPACT, text("\xc3"), NULL));
    lead = &f->rig.machines[0].node->background.compact_lead;
    node_rig_run(&f->rig, 15000);
    hindered = 0;
    node_rig_run(&f->rig, 15000);
    assert_int_equal(lead->order.step, COMPACT_COMPARE);
    f->rig.filter = NULL;
    node_rig_run(&f->rig, 30000);
    assert_int_equal(lead->state, COMPACT_DONE);
    assert_values(f, 0, 1, "newer");
}

static void test_a_repeated_last_write_revives_nothing_older_than_what_it_replaced(void **state)
{
    struct fixture *f = four_nodes(state);

    split(f, true);
    write_at(f, 1, "repeated", 1, LWW | RETRY);
    write_at(f, 1, "older", 0, LWW);
    write_at(f, 0, "newer", 0, LWW);
    write_at(f, 0, "repeated", 1, LWW | RETRY);
    split(f, false);
    assert_values(f, LWW, 1, "repeated");
}

static void test_last_writes_keep_their_order_on_a_key_from_the_future(void **state)
{
    struct fixture *f = four_nodes(state);
    const uint64_t future_us = (node_rig_wall_ms(&f->rig) + 50000) * 1000;
    uint32_t last;

    choose(f, 0, LWW | RPC_OPTION_AFTER_US);
    f->options.after_us = future_us;
    done(f, send_write(f, 3, "first"));
    f->rig.cut[0][1] = f->rig.cut[3][1] = f->rig.no_exchange = true;
    choose(f, 0, LWW);
    set_quorum(f, RPC_OPTION_W, 2);
    (void)send_write(f, 0, "second");
    node_rig_run(&f->rig, 1500);
    last = send_write(f, 1, "third");
    node_rig_run(&f->rig, 1500);
    assert_int_equal(node_rig_number(&f->rig, last, "timestamp_us", NULL), future_us + 3);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_of_two_last_writes_one_stays),
        TEST(test_two_overwrites_become_siblings),
        TEST(test_a_delete_on_the_side_of_the_retry_removes_both_attempts),
        TEST(test_a_replaced_first_attempt_hides_the_retry_after_restarts),
        TEST(test_a_retry_goes_with_the_first_attempt_that_its_merge_replaces),
        TEST(test_ordinary_puts_do_not_push_out_the_id_of_a_retry),
        TEST(test_a_repeated_overwrite_undoes_no_later_write),
        TEST(test_an_id_that_is_used_again_names_another_put),
        TEST(test_an_id_that_is_used_again_renews_an_expired_value),
        TEST(test_an_id_can_be_used_again_with_a_context_that_knows_its_retry),
        TEST(test_an_id_can_be_used_again_with_a_context_that_has_left_its_retry_out),
        TEST(test_values_with_one_id_and_one_checksum_are_two_puts),
        TEST(test_a_delete_without_context_is_applied_once),
        TEST(test_a_forwarded_delete_is_not_applied_after_its_timeout),
        TEST(test_an_overwrite_is_forwarded_with_a_context),
        TEST(test_a_late_last_write_counts_from_when_it_was_sent),
        TEST(test_a_last_write_that_loses_still_replaces_what_its_client_has_read),
        TEST(test_a_late_attempt_of_a_replaced_last_write_does_not_win),
        TEST(test_compact_deletes_no_loser_in_favour_of_a_replaced_write),
        TEST(test_a_repeated_last_write_revives_nothing_older_than_what_it_replaced),
        TEST(test_last_writes_keep_their_order_on_a_key_from_the_future),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
