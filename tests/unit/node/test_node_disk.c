/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "node/store/state_file.h"
#include "proto/base/memory.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

static void test_a_node_that_is_stopped_while_it_opens_answers_peers(void **state)
{
    static const unsigned owners[] = {0, 1};
    struct fixture *f = *state;
    struct event stop = {.kind = EVENT_STOP};
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get;

    form(f, 2, 2);
    node_rig_key(&f->rig, owners, 2, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    f->rig.machines[1].reads_stall = true;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 4000);
    assert_false(TAILQ_EMPTY(&f->rig.machines[1].held)); /* it is still reading */
    node_rig_feed(&f->rig, 1, &stop);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    get = node_rig_get(&f->rig, 0, key, &f->options);
    assert_string_equal(code(f, get), "unavailable");
    node_rig_run(&f->rig, 100);
    assert_true(f->rig.machines[1].stopped);
}

static void test_requests_that_a_disk_holds_up_are_bounded(void **state)
{
    struct fixture *f = *state;
    unsigned refused = 0;
    uint32_t last = 0;

    node_rig_init(&f->rig, 1, 1);
    f->rig.machines[0].inflight_bytes_max = 1 << 20;
    node_rig_form(&f->rig);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_stall = true;
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    for (unsigned i = 0; i < 500; i++) {
        uint32_t get = node_rig_get(&f->rig, 0, "k", &f->options);

        node_rig_run(&f->rig, 110);
        assert_true(node_rig_code(&f->rig, get) != NULL);
        refused += strcmp(code(f, get), "overloaded") == 0;
        last = get;
    }
    assert_true(refused > 100);
    assert_int_equal(node_rig_number(&f->rig, last, "retry_after_ms", NULL), 100);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k", NULL)), "");
}

static void test_modest_requests_do_not_wait_for_room_behind_others(void **state)
{
    struct rpc_request get = {
        .id = NODE_RIG_ANSWERS - 1, .method = RPC_GET, .bucket = text("b"), .key = text("k")};
    struct event open = {.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT + 1};
    struct event bytes = {.kind = EVENT_CLIENT_BYTES, .from = NODE_RIG_CLIENT + 1};
    CLEANUP(buffer_fini) struct buffer raw = {0};
    struct fixture *f = *state;

    node_rig_init(&f->rig, 1, 1);
    f->rig.machines[0].inflight_bytes_max = 1 << 20;
    node_rig_form(&f->rig);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    for (unsigned i = 0; i < 6; i++)
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, "none", NULL)), "");
    rpc_options_default(&get.options);
    rpc_request_encode(&get, &raw);
    bytes.bytes = buffer_bytes(&raw);
    f->rig.machines[0].reads_stall = true;
    node_rig_feed(&f->rig, 0, &open);
    node_rig_feed(&f->rig, 0,
                  &bytes); /* of a new client much is expected: it takes all room, ... */
    node_rig_feed(&f->rig, 0, &bytes); /* ... and the next one waits */
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "new", text("v"), NULL)), "");
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
}

/* Gets of a client each, that begin or wait; the first under the number `first`. */
static void get_as_new_clients(struct fixture *f, const char *key, uint32_t first, uint32_t count)
{
    struct rpc_request get = {.method = RPC_GET, .bucket = text("b"), .key = text(key)};
    CLEANUP(buffer_fini) struct buffer raw = {0};

    rpc_options_default(&get.options);
    for (get.id = first; get.id < first + count; get.id++) {
        struct event event = {.kind = EVENT_CLIENT_OPEN, .from = get.id};

        node_rig_feed(&f->rig, 0, &event);
        buffer_clear(&raw);
        rpc_request_encode(&get, &raw);
        event.kind = EVENT_CLIENT_BYTES;
        event.bytes = buffer_bytes(&raw);
        node_rig_feed(&f->rig, 0, &event);
    }
}

static void test_large_gets_keep_no_new_client_waiting_and_are_given_up_first(void **state)
{
    enum { VALUE = 1 << 20, GETS = 10, FIRST = NODE_RIG_ANSWERS - 2 * GETS };
    struct fixture *f = *state;
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);
    unsigned answered = 0, refused = 0;

    node_rig_init(&f->rig, 2, 2);
    f->rig.machines[0].inflight_bytes_max = 4 * VALUE;
    node_rig_form(&f->rig);
    for (unsigned i = 0; i < 7; i++) {
        const char *key = i < 2 ? "large" : "larger";

        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, bytes_of(value, VALUE), NULL)),
                            "");
    }
    node_rig_run(&f->rig, 50);
    f->rig.cut[1][0] = true; /* so that what was read here is kept */
    get_as_new_clients(f, "large", FIRST, GETS);
    f->rig.cut[1][0] = false;
    get_as_new_clients(f, "none", FIRST + GETS, 1);
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 50);
    assert_string_equal(code(f, FIRST + GETS), "");
    for (uint32_t get = FIRST; get < FIRST + GETS; get++) {
        answered += strcmp(code(f, get), "") == 0;
        refused += strcmp(code(f, get), "overloaded") == 0;
    }
    assert_in_range(answered, 1, 4);
    assert_int_equal(answered + refused, GETS);
    get_as_new_clients(f, "larger", FIRST + GETS + 1, 1); /* alone it may pass the bound */
    assert_string_equal(code(f, FIRST + GETS + 1), "");
}

/* It was hedged, so that one more owner is still to answer when a put passes the bound. */
static void test_a_get_that_was_answered_is_not_given_up(void **state)
{
    enum { VALUE = 1 << 20, GETS = 3, FIRST = NODE_RIG_ANSWERS - GETS };
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    node_rig_init(&f->rig, 3, 3);
    f->rig.machines[0].inflight_bytes_max = 4 * VALUE;
    node_rig_form(&f->rig);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned i = 0; i < 200; i++) /* of which six may be hedged */
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, "none", NULL)), "");
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, bytes_of(value, VALUE), NULL)), "");
    node_rig_run(&f->rig, 50);
    f->rig.cut[1][0] = f->rig.cut[2][0] = true;
    get_as_new_clients(f, key, FIRST, GETS);
    node_rig_run(&f->rig, 20);
    f->rig.cut[1][0] = false;
    node_rig_release(&f->rig);
    for (uint32_t get = FIRST; get < FIRST + GETS; get++)
        assert_string_equal(code(f, get), "");
    f->rig.cut[1][0] = true;
    put = node_rig_put(&f->rig, 0, "other", bytes_of(value, VALUE - (64 << 10)), NULL);
    f->rig.cut[1][0] = f->rig.cut[2][0] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 50);
    assert_string_equal(code(f, put), "");
}

static void test_what_finds_room_when_the_turn_ends_begins_in_it(void **state)
{
    struct rpc_request get = {.method = RPC_GET, .bucket = text("b"), .key = text("none")};
    struct event event = {.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT + 1};
    CLEANUP(buffer_fini) struct buffer raw = {0};
    struct fixture *f = *state;
    struct node_rig_machine *machine = &f->rig.machines[0];

    node_rig_init(&f->rig, 1, 1);
    machine->inflight_bytes_max = 1 << 20;
    node_rig_form(&f->rig);
    node_rig_feed(&f->rig, 0, &event);
    rpc_options_default(&get.options);
    event.kind = EVENT_CLIENT_BYTES;
    for (get.id = NODE_RIG_ANSWERS - 2; get.id < NODE_RIG_ANSWERS; get.id++) {
        buffer_clear(&raw);
        rpc_request_encode(&get, &raw);
        event.bytes = buffer_bytes(&raw);
        if (get.id == NODE_RIG_ANSWERS - 2)
            node_rig_step(&f->rig, 0, &event); /* it takes all room */
        else
            node_rig_feed(&f->rig, 0, &event);
    }
    assert_string_equal(code(f, NODE_RIG_ANSWERS - 2), "");
    assert_string_equal(code(f, NODE_RIG_ANSWERS - 1), "");
}

/* Afterwards the node knows that work queues at its disk, and its window is full. */
static void stall_writes(struct fixture *f)
{
    f->rig.machines[0].writes_stall = true;
    for (unsigned i = 0; i < WINDOW_MIN; i++)
        (void)node_rig_put(&f->rig, 0, "first", text("v"), NULL);
    node_rig_run(&f->rig, 300);
}

static void test_a_node_that_waits_for_its_disk_refuses_by_the_time_that_is_left(void **state)
{
    enum { PUTS = 200, HURRIED_MS = 100 };
    struct fixture *f = *state;
    struct rpc_options options;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t patient[PUTS], hurried;

    form(f, 1, 1);
    stall_writes(f);
    for (unsigned i = 0; i < PUTS; i++) {
        (void)snprintf(key, sizeof(key), "%u", i);
        patient[i] = node_rig_put(&f->rig, 0, key, text("v"), NULL);
    }
    assert_int_equal(f->rig.machines[0].node->queue.count, PUTS);
    rpc_options_default(&options);
    options.set = RPC_OPTION_TIMEOUT_MS;
    options.timeout_ms = HURRIED_MS;
    hurried = node_rig_put(&f->rig, 0, "hurried", text("v"), &options);
    node_rig_run(&f->rig, HURRIED_MS);
    assert_string_equal(code(f, hurried), "overloaded");
    assert_int_equal(node_rig_number(&f->rig, hurried, "may_apply", NULL), 0);
    assert_true(node_rig_number(&f->rig, hurried, "retry_after_ms", NULL) > 0);
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 10);
    for (unsigned i = 0; i < PUTS; i++)
        assert_string_equal(code(f, patient[i]), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "hurried", NULL)), 0);
}

static void test_the_queued_requests_of_a_client_that_has_left_are_not_begun(void **state)
{
    struct event closed = {.kind = EVENT_CLIENT_CLOSED, .from = NODE_RIG_CLIENT};
    struct event opened = {.kind = EVENT_CLIENT_OPEN, .from = NODE_RIG_CLIENT};
    struct fixture *f = *state;

    form(f, 1, 1);
    stall_writes(f);
    (void)node_rig_put(&f->rig, 0, "queued", text("v"), NULL);
    node_rig_feed(&f->rig, 0, &closed);
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 10);
    node_rig_feed(&f->rig, 0, &opened);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "first", NULL)), WINDOW_MIN);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "queued", NULL)), 0);
}

static void test_a_failed_disk_leaves_no_client_waiting(void **state)
{
    struct fixture *f = *state;
    uint32_t put, get;

    form(f, 1, 1);
    f->rig.machines[0].writes_stall = true;
    put = node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    get = node_rig_get(&f->rig, 0, "k", NULL); /* it saw what is not written yet */
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, get), "no answer");
    f->rig.machines[0].writes_fail = 3;
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, put), "unavailable");
    assert_int_equal(node_rig_number(&f->rig, put, "may_apply", NULL), 1);
    assert_string_equal(code(f, get), "no answer");
    assert_true(f->rig.machines[0].client_closed);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "disk_failed");
}

/* After a failed sync, acknowledged writes may be gone, whatever the file shows now. */
static void test_a_disk_whose_syncs_failed_does_not_count_at_the_next_start(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned failures = 1; failures <= 2; failures++) {
        f->rig.machines[1].syncs_fail = failures;
        (void)node_rig_put(&f->rig, 0, key, text("v"), NULL);
        node_rig_run(&f->rig, 500);
        node_rig_kill(&f->rig, 1);
        node_rig_start(&f->rig, 1);
        node_rig_run(&f->rig, 5000);
        set_quorum(f, RPC_OPTION_PR, 3);
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)),
                            failures == 1 ? "" : "unavailable");
        set_quorum(f, RPC_OPTION_PR, 2);
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
    }
}

/* It was never stopped cleanly. */
static void test_a_node_that_lost_its_log_does_not_count_at_the_next_start(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct store_segment segments[DISK_FILES_MAX];
    struct fixture *f = *state;
    struct disk *disk = &f->rig.machines[1].disk;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 1);
    for (unsigned i = disk_segments(disk, segments); i > 0; i--)
        disk_unlink(disk, segments[i - 1].id);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    set_quorum(f, RPC_OPTION_PR, 3);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "unavailable");
    set_quorum(f, RPC_OPTION_PR, 2);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
}

static struct state_file kept_state(const struct disk *disk)
{
    struct state_file file;

    assert_int_equal(state_file_decode(disk_small(disk, NODE_FILE_STATE), &file), 0);
    return file;
}

/* Of other keys nobody knows whether they were lost. */
static void test_what_the_only_owner_has_is_shown_whatever_else_it_lost(void **state)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct fixture *f = *state;
    struct disk *disk = &f->rig.machines[0].disk;
    struct state_file lost;

    form(f, 1, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_run(&f->rig, 500);
    node_rig_kill(&f->rig, 0);
    lost = kept_state(disk);
    lost.lost_history = true;
    state_file_encode(&lost, &bytes);
    small_file_end(&bytes);
    disk_replace(disk, NODE_FILE_STATE, buffer_bytes(&bytes));
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, "k", NULL)), 1);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "other", NULL)), "unavailable");
}

/* A start that comes before has to know of the crash, too. */
static void test_no_boot_is_noted_before_the_log_says_what_a_machine_crash_took(void **state)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct fixture *f = *state;
    struct node_rig_machine *machine = &f->rig.machines[0];
    struct state_file former;

    form(f, 1, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    node_rig_kill(&f->rig, 0);
    former = kept_state(&machine->disk);
    assert_true(former.log_end.segment > 0); /* without a clean stop */
    (void)snprintf(former.boot_id, sizeof(former.boot_id), "former");
    state_file_encode(&former, &bytes);
    small_file_end(&bytes);
    disk_replace(&machine->disk, NODE_FILE_STATE, buffer_bytes(&bytes));
    machine->writes_stall = true;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(kept_state(&machine->disk).boot_id, "");
    machine->writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 1000);
    assert_string_equal(kept_state(&machine->disk).boot_id, "boot");
    assert_true(kept_state(&machine->disk).log_end.segment > former.log_end.segment);

    former = kept_state(&machine->disk); /* the next run notes its log without a crash, too */
    node_rig_kill(&f->rig, 0);
    machine->writes_stall = true;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    machine->writes_stall = false;
    node_rig_release(&f->rig);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("w"), NULL)), "");
    node_rig_run(&f->rig, 1000);
    assert_true(kept_state(&machine->disk).log_end.segment > former.log_end.segment);
}

/* The note of it goes to the same disk, and is repeated until that takes it. */
static void test_a_failed_disk_is_told_again_that_history_is_lost(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form_without_exchange(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    f->rig.machines[1].syncs_fail = 1000;
    f->rig.machines[1].replaces_fail = 2;
    (void)node_rig_put(&f->rig, 0, key, text("v"), NULL);
    node_rig_run(&f->rig, 500);
    assert_int_equal(f->rig.machines[1].replaces_fail, 1);
    node_rig_run(&f->rig, 20500);
    node_rig_kill(&f->rig, 1);
    f->rig.machines[1].syncs_fail = 0;
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 5000);
    set_quorum(f, RPC_OPTION_PR, 3);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "unavailable");
}

static void test_gets_turn_to_others_when_the_own_disk_hangs(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t get;

    form(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500);
    for (unsigned i = 0; i < 2; i++) { /* the second time it is known what a read takes */
        f->rig.machines[0].reads_stall = true;
        (void)node_rig_get(&f->rig, 0, key, NULL);
        node_rig_run(&f->rig, 2);
        f->rig.machines[0].reads_stall = false;
        node_rig_release(&f->rig);
    }
    f->rig.machines[0].reads_stall = true;
    (void)node_rig_get(&f->rig, 0, key, NULL);
    get = node_rig_get(&f->rig, 0, key, NULL);
    assert_string_equal(code(f, get), "");
    node_rig_run(&f->rig, 10000);
}

static void test_a_write_that_the_own_disk_holds_up_is_handed_on(void **state)
{
    enum { HALF_MS = 400, LAN_MS = 20 }; /* too short for the disk to count as slow */
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put, get;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 2 * HALF_MS;
    for (unsigned at = 0; at < 4; at += 3) { /* at the owner itself; at one that hands it to it */
        node_rig_run(&f->rig, 500);          /* it is on disk only */
        f->rig.machines[0].reads_stall = true;
        put = node_rig_put(&f->rig, at, key, text("w"), &f->options);
        node_rig_run(&f->rig, HALF_MS - 200);
        assert_string_equal(code(f, put), "no answer");
        f->rig.cut[1][at] = f->rig.cut[2][at] = true;
        node_rig_run(&f->rig, 200 + LAN_MS);
        f->rig.machines[0].reads_stall = false; /* too late: it is the other's now */
        node_rig_release(&f->rig);
        node_rig_run(&f->rig, LAN_MS);
        assert_string_equal(code(f, put), "no answer");
        f->rig.cut[1][at] = f->rig.cut[2][at] = false;
        node_rig_release(&f->rig);
        node_rig_run(&f->rig, LAN_MS);
        assert_string_equal(code(f, put), "");
    }
    get = node_rig_get(&f->rig, 0, key, NULL);
    assert_int_equal(node_rig_values(&f->rig, get), 3);
}

/* The client was told that it is not known; then the owner answers, and the disk last of all. */
static void test_an_owner_answers_too_late_while_the_own_disk_still_hangs(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t put;

    form(f, 3, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_stall = true;
    f->rig.cut[1][0] = f->rig.cut[2][0] = true;
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 500;
    put = node_rig_put(&f->rig, 0, key, text("w"), &f->options);
    node_rig_run(&f->rig, 600);
    assert_string_equal(code(f, put), "unknown");
    f->rig.cut[1][0] = f->rig.cut[2][0] = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 20);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(f->rig.answers[put].count, 1);
}

static void test_a_slow_disk_shows_nothing_that_it_has_not_written(void **state)
{
    struct fixture *f = *state;
    uint32_t get;

    form(f, 1, 1);
    f->rig.machines[0].writes_stall = true;
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_run(&f->rig, 1000);
    get = node_rig_get(&f->rig, 0, "k", NULL);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, get), "no answer");
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    assert_int_equal(node_rig_values(&f->rig, get), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_node_that_is_stopped_while_it_opens_answers_peers),
        TEST(test_requests_that_a_disk_holds_up_are_bounded),
        TEST(test_modest_requests_do_not_wait_for_room_behind_others),
        TEST(test_large_gets_keep_no_new_client_waiting_and_are_given_up_first),
        TEST(test_a_get_that_was_answered_is_not_given_up),
        TEST(test_what_finds_room_when_the_turn_ends_begins_in_it),
        TEST(test_a_node_that_waits_for_its_disk_refuses_by_the_time_that_is_left),
        TEST(test_the_queued_requests_of_a_client_that_has_left_are_not_begun),
        TEST(test_a_failed_disk_leaves_no_client_waiting),
        TEST(test_a_disk_whose_syncs_failed_does_not_count_at_the_next_start),
        TEST(test_a_node_that_lost_its_log_does_not_count_at_the_next_start),
        TEST(test_what_the_only_owner_has_is_shown_whatever_else_it_lost),
        TEST(test_no_boot_is_noted_before_the_log_says_what_a_machine_crash_took),
        TEST(test_a_failed_disk_is_told_again_that_history_is_lost),
        TEST(test_gets_turn_to_others_when_the_own_disk_hangs),
        TEST(test_a_write_that_the_own_disk_holds_up_is_handed_on),
        TEST(test_an_owner_answers_too_late_while_the_own_disk_still_hangs),
        TEST(test_a_slow_disk_shows_nothing_that_it_has_not_written),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
