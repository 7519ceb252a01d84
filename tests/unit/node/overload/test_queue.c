/* SPDX-License-Identifier: Apache-2.0
 *
 * How requests, batches and scans wait in a whole node. */
#include "proto/msgpack/write.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { HURRIED_MS = 100, BATCH_KEYS = 50 * WINDOW_MIN, FEW_KEYS = 3, PATIENT_MS = 60000 };

/* Makes the node busy, and fills its window with puts that wait for its disk. */
static void fill_window(struct fixture *f)
{
    node_rig_run(&f->rig, 1000);
    f->rig.machines[0].busy_us = ENV_QUEUE_US;
    f->rig.machines[0].writes_stall = true;
    for (unsigned i = 0; i < WINDOW_MIN; i++)
        (void)node_rig_put(&f->rig, 0, "first", text("v"), NULL);
}

static struct fixture *with_full_window(void **state)
{
    form(*state, 1, 1);
    fill_window(*state);
    return *state;
}

static void let_disk_go_on(struct fixture *f)
{
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 10);
}

static void set_timeout(struct fixture *f, uint32_t timeout_ms)
{
    f->options.set |= RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = timeout_ms;
}

/* Its keys are `prefix` and a number. */
static struct buffer packed_keys(const char *prefix, unsigned count, const char *value)
{
    struct buffer keys = {0};

    pack_array(&keys, count);
    for (unsigned i = 0; i < count; i++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "%s%u", prefix, i);
        if (value)
            pack_array(&keys, 2);
        pack_bin(&keys, text(key));
        if (value)
            pack_bin(&keys, text(value));
    }
    return keys;
}

static uint32_t put_some(struct fixture *f, const char *prefix, unsigned count)
{
    CLEANUP(buffer_fini) struct buffer keys = packed_keys(prefix, count, "v");

    return node_rig_batch(&f->rig, 0, RPC_PUT_MANY, buffer_bytes(&keys), &f->options);
}

static uint32_t put_many(struct fixture *f, const char *prefix)
{
    return put_some(f, prefix, BATCH_KEYS);
}

static void get_few(struct fixture *f)
{
    CLEANUP(buffer_fini) struct buffer keys = packed_keys("few", FEW_KEYS, NULL);

    (void)node_rig_batch(&f->rig, 0, RPC_GET_MANY, buffer_bytes(&keys), NULL);
}

static uint64_t stored_keys(struct fixture *f)
{
    return (uint64_t)node_rig_number(&f->rig, node_rig_status(&f->rig, 0), "keys", NULL);
}

static void test_a_request_is_refused_when_less_time_is_left_than_it_needs(void **state)
{
    struct fixture *f = with_full_window(state);
    uint32_t request;

    node_of(f, 0)->queue.window.latency_us = HURRIED_MS / 2 * UINT64_C(1000);
    set_timeout(f, HURRIED_MS);
    request = node_rig_put(&f->rig, 0, "k", text("v"), &f->options);
    node_rig_run(&f->rig, HURRIED_MS / 4);
    assert_string_equal(code(f, request), "no answer");
    node_rig_run(&f->rig, HURRIED_MS / 2);
    assert_string_equal(code(f, request), "overloaded");
}

static void test_a_reply_tells_of_a_queue_at_its_sender(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    node_rig_run(&f->rig, 1000);
    assert_false(window_sees_queue(&node_of(f, 0)->env, TRACK_MAIN));
    f->rig.machines[2].busy_us = ENV_QUEUE_US;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    assert_true(window_sees_queue(&node_of(f, 0)->env, TRACK_BYPASS));
}

static void test_a_late_batch_is_refused_as_a_whole_and_a_patient_one_is_not(void **state)
{
    struct fixture *f = with_full_window(state);
    const uint32_t patient = put_many(f, "patient");
    uint32_t hurried;

    set_timeout(f, HURRIED_MS);
    hurried = put_many(f, "hurried");
    assert_int_equal(node_of(f, 0)->queue.count, 2);
    node_rig_run(&f->rig, HURRIED_MS);
    assert_string_equal(code(f, hurried), "overloaded");
    assert_int_equal(node_rig_number(&f->rig, hurried, "may_apply", NULL), 0);
    let_disk_go_on(f);
    assert_string_equal(code(f, patient), "");
    assert_int_equal(stored_keys(f), 1 + BATCH_KEYS);
}

static void test_a_refused_repeat_of_a_batch_may_have_been_applied_before(void **state)
{
    struct fixture *f = with_full_window(state);
    CLEANUP(buffer_fini) struct buffer keys = {0};
    struct request_id id = {{1}};
    uint32_t repeat;

    request_id_stamp(&id, node_of(f, 0)->env.wall_ms);
    pack_array(&keys, 1);
    pack_array(&keys, 3);
    pack_bin(&keys, text("k"));
    pack_bin(&keys, text("v"));
    pack_map(&keys, 1);
    pack_str(&keys, "request_id");
    pack_bin(&keys, bytes_of(id.bytes, sizeof(id.bytes)));
    set_timeout(f, HURRIED_MS);
    f->options.set |= RPC_OPTION_RETRY;
    f->options.retry = true;
    repeat = node_rig_batch(&f->rig, 0, RPC_PUT_MANY, buffer_bytes(&keys), &f->options);
    node_rig_run(&f->rig, HURRIED_MS);
    assert_string_equal(code(f, repeat), "overloaded");
    assert_int_equal(node_rig_number(&f->rig, repeat, "may_apply", NULL), 1);
}

/* Lets one window's worth of the waiting work begin. */
static void advance(struct fixture *f)
{
    struct queue *queue = &node_of(f, 0)->queue;

    queue->window.size = queue->window.used[TRACK_MAIN] + WINDOW_MIN;
    node_rig_feed(&f->rig, 0, &(struct event){.kind = EVENT_TURN_END});
}

static unsigned waiting(struct fixture *f, enum ticket_kind kind)
{
    return node_of(f, 0)->queue.tracks[TRACK_MAIN].counts[kind];
}

static void test_a_begun_batch_takes_turns_with_requests_but_not_with_batches(void **state)
{
    struct fixture *f = with_full_window(state);

    (void)put_many(f, "one");
    (void)put_many(f, "other");
    advance(f);
    assert_int_equal(waiting(f, TICKET_LATER_KEY), BATCH_KEYS - WINDOW_MIN);
    (void)node_rig_put(&f->rig, 0, "single", text("v"), NULL);
    advance(f);
    assert_int_equal(waiting(f, TICKET_SINGLE), 0);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), 1);
    let_disk_go_on(f);
    assert_int_equal(stored_keys(f), 2 + 2 * BATCH_KEYS);
}

/* Begins a large batch, and lets the following requests come from another connection. */
static struct fixture *with_import(void **state)
{
    struct fixture *f = with_full_window(state);

    set_timeout(f, PATIENT_MS);
    (void)put_many(f, "import");
    advance(f);
    f->rig.asker = 1;
    node_rig_feed(&f->rig, 0,
                  &(struct event){.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT + 1});
    return f;
}

static void test_a_small_batch_passes_a_large_one_and_gets_all_its_turns(void **state)
{
    struct fixture *f = with_import(state);
    const unsigned later_keys = waiting(f, TICKET_LATER_KEY);

    (void)put_some(f, "small", WINDOW_MIN);
    advance(f);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), 0);
    assert_int_equal(waiting(f, TICKET_LATER_KEY), later_keys);
    /* Only the import has keys left. */
    assert_int_equal(node_of(f, 0)->queue.tracks[TRACK_MAIN].work.lines[FAIR_CONNECTION].count, 1);
    let_disk_go_on(f);
    assert_int_equal(stored_keys(f), 1 + BATCH_KEYS + WINDOW_MIN);
}

static void test_a_flood_of_small_batches_takes_a_quarter_of_the_turns(void **state)
{
    enum { FLOOD = 20, ROUNDS = 12 };
    struct fixture *f = with_import(state);

    for (unsigned i = 0; i < FLOOD; i++)
        (void)put_some(f, "small", WINDOW_MIN);
    for (unsigned i = 0; i < ROUNDS; i++)
        advance(f);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), FLOOD - ROUNDS / 4);
}

static void test_a_batch_that_is_not_much_smaller_does_not_pass(void **state)
{
    struct fixture *f = with_import(state);

    (void)put_some(f, "other", BATCH_KEYS / 4);
    advance(f);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), 1);
}

/* The import needs about two seconds more, and would then have less than a quarter of its time. */
static void test_no_batch_passes_one_that_has_no_time_to_spare(void **state)
{
    struct fixture *f = with_import(state);

    f->rig.now_ms += PATIENT_MS / 4 * 3 - 500;
    (void)put_some(f, "small", FEW_KEYS);
    advance(f);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), 1);
}

/* Otherwise an earlier value of a key could replace a later one, if both are written with lww. */
static void test_no_batch_passes_one_of_its_own_connection(void **state)
{
    struct fixture *f = with_import(state);

    f->rig.asker = 0;
    (void)put_some(f, "import", FEW_KEYS);
    advance(f);
    assert_int_equal(waiting(f, TICKET_FIRST_KEY), 1);
}

static void leave_queue(void *queue, struct ticket *ticket, bool in_time)
{
    assert_true(in_time);
    queue_remove(queue, ticket, 1);
}

static void add_ticket(struct queue *queue, struct ticket *ticket, enum ticket_kind kind, int token,
                       uint64_t connection)
{
    *ticket = (struct ticket){.kind = kind,
                              .deadline_ms = PATIENT_MS,
                              .timeout_ms = PATIENT_MS,
                              .weight = 1,
                              .turn = leave_queue,
                              .owner = queue};
    queue_add(queue, ticket, token, connection, (uintptr_t)ticket);
}

/* The passer shares its token with many connections, so its next key has to wait for them all. */
static void test_a_slow_passer_does_not_stop_the_batch_of_another_token(void **state)
{
    enum { IMPORT = 1, PASSER, OTHERS, EACH = 40 };
    struct ticket imports[EACH], singles[EACH], first_key, later_key;
    const struct env env = {0};
    struct queue queue;
    const unsigned *counts = queue.tracks[TRACK_MAIN].counts;
    unsigned later_keys;

    (void)state;
    queue_init(&queue, &env);
    for (unsigned i = 0; i < EACH; i++) {
        add_ticket(&queue, &imports[i], TICKET_LATER_KEY, 0, IMPORT);
        add_ticket(&queue, &singles[i], TICKET_SINGLE, 1, OTHERS + i);
    }
    add_ticket(&queue, &first_key, TICKET_FIRST_KEY, 1, PASSER);
    assert_true(queue_advance(&queue));
    assert_int_equal(counts[TICKET_FIRST_KEY], 0);
    add_ticket(&queue, &later_key, TICKET_LATER_KEY, 1, PASSER);
    while (counts[TICKET_SINGLE] > EACH / 2)
        assert_true(queue_advance(&queue));
    later_keys = counts[TICKET_LATER_KEY];
    while (queue_advance(&queue))
        continue;
    queue_fini(&queue);
    assert_in_range(later_keys, EACH / 2, EACH / 2 + 3);
}

static void test_a_write_that_passes_a_read_costs_four_times_the_turns(void **state)
{
    enum { READER = 1, WRITER, READS = 60, WRITES = 3, TURNS_PER_WRITE = 1 + 4 * 3 };
    struct ticket reads[READS], writes[WRITES];
    const struct env env = {0};
    struct queue queue;
    unsigned waiting_writes;

    (void)state;
    queue_init(&queue, &env);
    for (unsigned i = 0; i < READS; i++)
        add_ticket(&queue, &reads[i], TICKET_LATER_KEY, 0, READER);
    for (unsigned i = 0; i < WRITES; i++) {
        add_ticket(&queue, &writes[i], TICKET_FIRST_KEY, 0, WRITER);
        queue_remove(&queue, &writes[i], 0); /* A ticket must not change while it waits. */
        writes[i].writes = true;
        queue_add(&queue, &writes[i], 0, WRITER, i);
    }
    for (unsigned i = 0; i < 2 * TURNS_PER_WRITE; i++)
        assert_true(queue_advance(&queue));
    waiting_writes = queue.tracks[TRACK_MAIN].counts[TICKET_FIRST_KEY];
    while (queue_advance(&queue))
        continue;
    queue_fini(&queue);
    assert_int_equal(waiting_writes, WRITES - 2);
}

/* Lets only the syncs queue, and fills the window with puts that wait for them. */
static struct fixture *with_queued_syncs(void **state)
{
    struct fixture *f = *state;

    form(f, 1, 1);
    node_rig_run(&f->rig, 1000);
    node_of(f, 0)->env.sync_queues_until_us = (f->rig.now_ms + 1000) * 1000;
    f->rig.machines[0].writes_stall = true;
    set_quorum(f, RPC_OPTION_DW, 1);
    for (unsigned i = 0; i <= WINDOW_MIN; i++)
        (void)node_rig_put(&f->rig, 0, "durable", text("v"), &f->options);
    assert_int_equal(node_of(f, 0)->queue.count, 1);
    return f;
}

static void test_reads_pass_the_puts_that_wait_for_a_sync(void **state)
{
    struct fixture *f = with_queued_syncs(state);

    get_few(f);
    assert_int_equal(node_of(f, 0)->env.counters.gets, FEW_KEYS);
    (void)node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
    assert_int_equal(node_of(f, 0)->queue.count, 1);
}

static void test_a_get_does_not_pass_a_put_of_its_connection_and_key(void **state)
{
    struct fixture *f = with_queued_syncs(state);

    (void)node_rig_get(&f->rig, 0, "durable", NULL);
    assert_int_equal(node_of(f, 0)->queue.count, 2);
}

static void test_a_batch_of_gets_does_not_pass_a_batch_of_puts_of_its_connection(void **state)
{
    struct fixture *f = with_queued_syncs(state);

    (void)put_some(f, "few", FEW_KEYS);
    get_few(f);
    assert_int_equal(node_of(f, 0)->env.counters.gets, 0);
    let_disk_go_on(f);
    assert_int_equal(node_of(f, 0)->env.counters.gets, FEW_KEYS);
    assert_int_equal(node_of(f, 0)->queue.batch_writes.count, 0);
}

static void test_a_reply_tells_that_only_syncs_queue(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    node_rig_run(&f->rig, 1000);
    node_of(f, 2)->env.sync_queues_until_us = UINT64_MAX / 2;
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), &f->options)), "");
    assert_true(window_sees_queue(&node_of(f, 0)->env, TRACK_MAIN));
    assert_false(window_sees_queue(&node_of(f, 0)->env, TRACK_BYPASS));
    assert_true(f->rig.last[MESSAGE_APPLIED].flags & MESSAGE_QUEUES); /* for a node of 0.10 */
}

static void test_batches_of_one_key_do_not_starve_single_requests(void **state)
{
    struct fixture *f = with_full_window(state);
    CLEANUP(buffer_fini) struct buffer keys = {0};

    pack_array(&keys, 1);
    pack_array(&keys, 2);
    pack_bin(&keys, text("k"));
    pack_bin(&keys, text("v"));
    (void)node_rig_put(&f->rig, 0, "single", text("v"), NULL);
    for (unsigned i = 0; i < 2 * WINDOW_MIN; i++)
        (void)node_rig_batch(&f->rig, 0, RPC_PUT_MANY, buffer_bytes(&keys), &f->options);
    advance(f);
    assert_int_equal(waiting(f, TICKET_SINGLE), 0);
}

static void test_the_batch_of_a_client_that_has_left_is_not_begun(void **state)
{
    struct fixture *f = with_full_window(state);

    (void)put_many(f, "late");
    node_rig_feed(&f->rig, 0,
                  &(struct event){.kind = EVENT_CLIENT_CLOSED, .from = NODE_RIG_CLIENT});
    let_disk_go_on(f);
    node_rig_feed(&f->rig, 0, &(struct event){.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT});
    assert_int_equal(stored_keys(f), 1);
}

static void test_a_node_may_end_while_a_batch_and_a_scan_wait(void **state)
{
    struct fixture *f = with_full_window(state);

    (void)put_many(f, "k");
    (void)node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
    assert_int_equal(node_of(f, 0)->queue.count, 2);
    node_rig_kill(&f->rig, 0);
}

static void test_scans_wait_for_the_window_and_listings_do_not(void **state)
{
    struct fixture *f = with_full_window(state);
    const uint32_t patient = node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
    uint32_t hurried;

    set_timeout(f, HURRIED_MS);
    hurried = node_rig_ask(&f->rig, 0, RPC_SCAN, &f->options);
    (void)node_rig_ask(&f->rig, 0, RPC_LIST, NULL);
    assert_int_equal(node_of(f, 0)->queue.count, 2);
    node_rig_run(&f->rig, HURRIED_MS);
    assert_string_equal(code(f, hurried), "overloaded");
    let_disk_go_on(f);
    node_rig_run(&f->rig, 500);
    assert_string_equal(code(f, patient), "");
}

static void test_scans_that_wait_do_not_count_toward_the_limit_on_pages(void **state)
{
    enum { SCANS = 300 };
    struct fixture *f = *state;
    uint32_t scans[SCANS];

    form(f, 1, 1);
    (void)node_rig_ask(&f->rig, 0, RPC_SCAN, NULL); /* It builds the index. */
    fill_window(f);
    for (unsigned i = 0; i < SCANS; i++)
        scans[i] = node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
    let_disk_go_on(f);
    for (unsigned i = 0; i < SCANS; i++)
        assert_string_equal(code(f, scans[i]), "");
}

static void test_a_scan_that_waits_for_a_new_index_holds_nobody_up(void **state)
{
    struct fixture *f = *state;
    uint32_t scan;

    form(f, 1, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 1000);
    f->rig.machines[0].busy_us = ENV_QUEUE_US;
    f->rig.machines[0].reads_stall = true;
    scan = node_rig_ask(&f->rig, 0, RPC_SCAN, NULL);
    node_rig_run(&f->rig, 500);
    assert_string_equal(code(f, scan), "no answer");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "other", text("v"), NULL)), "");
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(code(f, scan), "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_request_is_refused_when_less_time_is_left_than_it_needs),
        TEST(test_a_reply_tells_of_a_queue_at_its_sender),
        TEST(test_a_late_batch_is_refused_as_a_whole_and_a_patient_one_is_not),
        TEST(test_a_refused_repeat_of_a_batch_may_have_been_applied_before),
        TEST(test_a_begun_batch_takes_turns_with_requests_but_not_with_batches),
        TEST(test_a_small_batch_passes_a_large_one_and_gets_all_its_turns),
        TEST(test_a_flood_of_small_batches_takes_a_quarter_of_the_turns),
        TEST(test_a_batch_that_is_not_much_smaller_does_not_pass),
        TEST(test_no_batch_passes_one_that_has_no_time_to_spare),
        TEST(test_no_batch_passes_one_of_its_own_connection),
        cmocka_unit_test(test_a_slow_passer_does_not_stop_the_batch_of_another_token),
        cmocka_unit_test(test_a_write_that_passes_a_read_costs_four_times_the_turns),
        TEST(test_reads_pass_the_puts_that_wait_for_a_sync),
        TEST(test_a_get_does_not_pass_a_put_of_its_connection_and_key),
        TEST(test_a_batch_of_gets_does_not_pass_a_batch_of_puts_of_its_connection),
        TEST(test_a_reply_tells_that_only_syncs_queue),
        TEST(test_batches_of_one_key_do_not_starve_single_requests),
        TEST(test_the_batch_of_a_client_that_has_left_is_not_begun),
        TEST(test_a_node_may_end_while_a_batch_and_a_scan_wait),
        TEST(test_scans_wait_for_the_window_and_listings_do_not),
        TEST(test_scans_that_wait_do_not_count_toward_the_limit_on_pages),
        TEST(test_a_scan_that_waits_for_a_new_index_holds_nobody_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
