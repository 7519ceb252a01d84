/* SPDX-License-Identifier: Apache-2.0
 *
 * Whole nodes that have no room left, on disk or in memory. */
#include "node/machine.h"
#include "node/status/status.h"
#include "proto/base/memory.h"
#include "proto/msgpack/write.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

static void set_space(struct fixture *f, unsigned machine, uint64_t free_bytes)
{
    struct event event = {
        .kind = EVENT_DISK_SPACE, .free_bytes = free_bytes, .total_bytes = 1 << 30};

    node_rig_feed(&f->rig, machine, &event);
}

static void test_a_full_disk_takes_deletes_and_no_puts(void **state)
{
    struct fixture *f = *state;
    uint32_t request;

    form(f, 1, 1);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    set_space(f, 0, 1000);
    request = node_rig_put(&f->rig, 0, "k", text("w"), NULL);
    assert_string_equal(code(f, request), "disk_full");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    request = node_rig_delete(&f->rig, 0, "k", NULL);
    assert_string_equal(code(f, request), "");
    request = node_rig_get(&f->rig, 0, "k", NULL);
    assert_int_equal(node_rig_values(&f->rig, request), 0);
}

static void test_a_full_disk_is_logged_once(void **state)
{
    static const char line[] = "disk-space-low";
    struct fixture *f = *state;

    form(f, 1, 1);
    for (unsigned told = 0; told < 2; told++) {
        const struct event full = {.kind = EVENT_DISK_SPACE,
                                   .now_ms = f->rig.now_ms,
                                   .free_bytes = 1,
                                   .total_bytes = 1 << 30};
        CLEANUP(effects_fini) struct effects effects = {0};

        node_step(f->rig.machines[0].node, &full, &effects);
        assert_int_equal(effects.bytes.size > 0 &&
                             memmem(effects.bytes.data, effects.bytes.size, line, strlen(line)),
                         told == 0);
    }
}

static void test_past_memory_max_only_new_keys_are_refused(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form(f, 3, 2);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    request = node_rig_status(&f->rig, 0);
    assert_int_equal(node_rig_number(&f->rig, request, "memory_max", NULL), 0);
    assert_true(node_rig_number(&f->rig, request, "memory_bytes", NULL) > 1 << 20); /* ids */
    node_rig_run(&f->rig, 500);
    for (unsigned i = 0; i < 2; i++) {
        node_rig_kill(&f->rig, i);
        f->rig.machines[i].memory_max = 1;
        node_rig_start(&f->rig, i);
    }
    node_rig_run(&f->rig, 5000);
    request = node_rig_put(&f->rig, 0, key, text("w"), NULL);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_number(&f->rig, request, "acks", "owners"), 2);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, key, NULL)), "");
    node_rig_key(&f->rig, owners, 3, 1, key);
    request = node_rig_put(&f->rig, 0, key, text("v"), NULL);
    assert_string_equal(code(f, request), "memory_full");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    request = node_rig_put(&f->rig, 2, key, text("v"), NULL); /* a fallback */
    assert_string_equal(code(f, request), "memory_full");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, key, NULL)), "");
}

static void expect_put_through(struct fixture *f, unsigned machine, const char *key)
{
    assert_string_equal(code(f, node_rig_put(&f->rig, machine, key, text("v"), NULL)), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, key, NULL)), 1);
}

static void test_a_node_that_cannot_store_a_write_forwards_it(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    set_space(f, 0, 1000);
    expect_put_through(f, 0, "full disk");

    node_rig_kill(&f->rig, 0);
    f->rig.machines[0].memory_max = 1;
    node_rig_start(&f->rig, 0);
    set_space(f, 0, 1 << 30);
    node_rig_run(&f->rig, 5000);
    expect_put_through(f, 0, "full memory");
}

/* Each copy that leaves makes room, so it must not need any. */
static void test_copies_for_several_owners_leave_a_full_disk(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned i = 0; i < 3; i++)
        node_rig_kill(&f->rig, i);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ONE);
    set_quorum(f, RPC_OPTION_PW, 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 3, key, text("v"), &f->options)), "");
    set_space(f, 3, 1000);
    for (unsigned i = 0; i < 3; i++)
        node_rig_start(&f->rig, i);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 0);
}

/* What a fallback took for them would come home and fill them up all the same. */
static void test_nobody_stands_in_for_owners_without_room(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    for (unsigned i = 0; i < 3; i++)
        set_space(f, i, (1 << 30) / 100 * 8);
    request = node_rig_put(&f->rig, 3, key, text("v"), NULL);
    assert_string_equal(code(f, request), "disk_full");
    assert_int_equal(node_rig_number(&f->rig, request, "may_apply", NULL), 0);
    node_rig_kill(&f->rig, 2); /* for who is down, somebody does */
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, node_rig_put(&f->rig, 3, key, text("v"), NULL)), "");
}

static void test_hints_leave_room_for_puts_and_shrink_when_their_keys_are_deleted(void **state)
{
    enum { VALUE = 100 << 10, COPY_SPACE_LIMIT = (1 << 30) / 8 };
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    form(f, 4, 3);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    set_space(f, 3, COPY_SPACE_LIMIT + 9 * VALUE);
    for (unsigned i = 0; i < 8; i++) {
        node_rig_key(&f->rig, owners, 3, i, key);
        request = node_rig_put(&f->rig, 0, key, bytes_of(value, VALUE), NULL);
        assert_string_equal(code(f, request), "");
    }
    assert_int_equal(node_hint_count(f->rig.machines[3].node), 5);
    node_rig_key(&f->rig, owners, 3, 0, key);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, key, NULL)), "");
    request = node_rig_status(&f->rig, 3);
    assert_in_range(node_rig_number(&f->rig, request, "bytes", NULL), 0, 9 * VALUE / 2);
}

static void test_spare_hints_get_a_sixteenth_of_the_memory_and_repair_brings_the_rest(void **state)
{
    enum { KEYS = 400 };
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];
    uint64_t hints;

    node_rig_init(&f->rig, 4, 3);
    f->rig.machines[3].memory_max = 1 << 20;
    node_rig_form(&f->rig);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < KEYS; i++) {
        node_rig_key(&f->rig, owners, 3, i, key);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    }
    hints = node_hint_count(f->rig.machines[3].node);
    assert_in_range(hints, 50, KEYS / 2);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ALL);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("w"), &f->options)), "");
    assert_int_equal(node_hint_count(f->rig.machines[3].node), hints + 1);
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 10000);
    assert_int_equal(node_rig_number(&f->rig, node_rig_status(&f->rig, 2), "keys", NULL), KEYS);
}

/* It needs no more room than the other owners, who took these puts. */
static void test_own_keys_are_repaired_below_the_limit_for_puts_but_not_to_the_reserve(void **state)
{
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    char key[NODE_RIG_KEY_SIZE];

    form(f, 4, 3);
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), NULL)), "");
    node_rig_start(&f->rig, 2);
    set_space(f, 2, (1 << 30) / 100 * 4);
    node_rig_run(&f->rig, 6000);
    assert_int_equal(node_rig_number(&f->rig, node_rig_status(&f->rig, 2), "keys", NULL), 0);
    set_space(f, 2, (1 << 30) / 100 * 8);
    node_rig_run(&f->rig, 6000);
    assert_int_equal(node_rig_number(&f->rig, node_rig_status(&f->rig, 2), "keys", NULL), 1);
}

static void test_repair_resumes_as_soon_as_there_is_room(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    set_space(f, 2, 1000);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("v"), NULL)), "");
    for (unsigned ms = 0; f->rig.machines[2].node->env.counters.repair_failures < 2; ms += 10) {
        assert_in_range(ms, 0, 20000);
        node_rig_run(&f->rig, 10);
    }
    set_space(f, 2, 1 << 30);
    node_rig_run(&f->rig, 500);
    assert_int_equal(node_rig_number(&f->rig, node_rig_status(&f->rig, 2), "keys", NULL), 1);
}

/* What the read itself takes is no sign that others need the room. */
static void test_large_values_are_repaired_where_little_may_be_under_way(void **state)
{
    enum { VALUE = 700 << 10 };
    static const unsigned owners[] = {0, 1, 2};
    struct fixture *f = *state;
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(VALUE);
    char key[NODE_RIG_KEY_SIZE];
    uint32_t request;

    node_rig_init(&f->rig, 3, 3);
    f->rig.machines[0].inflight_bytes_max = 1 << 20;
    node_rig_form(&f->rig);
    f->rig.no_exchange = true;
    node_rig_key(&f->rig, owners, 3, 0, key);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 100);
    request = node_rig_put(&f->rig, 0, key, bytes_of(value, VALUE), NULL);
    assert_string_equal(code(f, request), "");
    node_rig_start(&f->rig, 2);
    node_rig_run(&f->rig, 3000);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 0, key, &f->options)), 1);
    node_rig_run(&f->rig, 100);
    node_rig_kill(&f->rig, 0);
    node_rig_kill(&f->rig, 1);
    node_rig_run(&f->rig, 100);
    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ONE);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 2, key, &f->options)), 1);
}

static uint64_t threat_with(struct fixture *f, uint64_t free_bytes, uint64_t total_bytes)
{
    struct event event = {
        .kind = EVENT_DISK_SPACE, .free_bytes = free_bytes, .total_bytes = total_bytes};

    node_rig_feed(&f->rig, 0, &event);
    forecast_tick(f->rig.machines[0].node, true);
    return forecast_of(f->rig.machines[0].node).threat_ms;
}

/* Such a threat makes the cluster give up an absent member. */
static void test_tombstones_threaten_only_a_disk_that_their_purge_would_save(void **state)
{
    enum { TOTAL = 1 << 30, LIMIT = TOTAL / 10, KEYS = 2000 };
    struct fixture *f = *state;
    struct store_status store;

    form(f, 3, 3);
    node_rig_kill(&f->rig, 2);
    for (unsigned i = 0; i < KEYS; i++) {
        char key[1001];

        (void)snprintf(key, sizeof(key), "%01000u", i);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("v"), &f->options)), "");
        assert_string_equal(code(f, node_rig_delete(&f->rig, 0, key, &f->options)), "");
    }
    store_status(f->rig.machines[0].node->replica.store, &store);
    assert_int_equal(store.dead_keys, KEYS);
    assert_int_equal(threat_with(f, LIMIT, TOTAL), 1);
    assert_int_equal(threat_with(f, LIMIT / 2, TOTAL), 0);
    /* Another program takes half of the disk. */
    assert_int_equal(threat_with(f, LIMIT / 2, TOTAL / 2), 0);
}

static void set_slow_copy(struct node_config *config)
{
    config->memory_max = 128 << 20;
    config->repair_bytes_per_second = 16 << 10;
}

static void set_joining(struct node_config *config)
{
    set_slow_copy(config);
    config->join = true;
    config->expect.count = 0;
}

/* Adds keys of about 1 KiB, and deletes every tenth, so that a purge is due. */
static void add_keys(struct fixture *f, unsigned first, unsigned count)
{
    for (unsigned i = first; i < first + count; i++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "%u", i);
        assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, bytes_of(f->big, 1000), NULL)),
                            "");
        if (i % 10 == 0)
            assert_string_equal(code(f, node_rig_delete(&f->rig, 0, key, NULL)), "");
    }
}

/* Adds a fourth node, and runs for 20 s of its copy. */
static void begin_slow_copy(struct fixture *f)
{
    node_rig_init(&f->rig, 3, 3);
    f->rig.configure = set_slow_copy;
    node_rig_form(&f->rig);
    add_keys(f, 0, 2000);
    f->rig.configure = set_joining;
    node_rig_add(&f->rig);
    node_rig_run(&f->rig, 20000);
    assert_int_equal(f->rig.machines[3].node->cluster.epoch->stage, EPOCH_COPYING);
    assert_true(f->rig.machines[3].node->env.counters.repair_records > 100);
    assert_true(f->rig.machines[3].node->env.purge_blocker != 0);
}

static bool forecasts_end(struct fixture *f, unsigned machine)
{
    const struct forecast forecast = forecast_of(f->rig.machines[machine].node);

    return forecast.memory_ms > 0 || forecast.disk_ms > 0;
}

static bool advises(struct fixture *f, unsigned machine, const char *words)
{
    const struct buffer *answer = &f->rig.answers[node_rig_status(&f->rig, machine)].bytes;

    return memmem(answer->data, answer->size, words, strlen(words)) != NULL;
}

static void test_during_a_copy_only_the_keys_of_clients_count_as_new(void **state)
{
    struct fixture *f = *state;

    begin_slow_copy(f);
    for (unsigned machine = 0; machine < 4; machine++)
        assert_false(forecasts_end(f, machine));
    add_keys(f, 2000, 500);
    node_rig_run(&f->rig, 1000);
    assert_true(advises(f, 0, "Speed up the copy") && !advises(f, 0, "missing members"));
    assert_false(forecasts_end(f, 3));
}

static void test_after_a_removal_the_remaining_members_forecast_the_keys_of_clients(void **state)
{
    struct fixture *f = *state;
    CLEANUP(buffer_fini) struct buffer names = {0};

    node_rig_init(&f->rig, 4, 3);
    f->rig.configure = set_slow_copy;
    node_rig_form(&f->rig);
    add_keys(f, 0, 3000);
    pack_array(&names, 1);
    pack_str(&names, "delta");
    (void)node_rig_command(&f->rig, 0, RPC_REMOVE, buffer_bytes(&names), NULL);
    node_rig_run(&f->rig, 20000);
    assert_int_equal(f->rig.machines[0].node->cluster.epoch->stage, EPOCH_COPYING);
    assert_true(f->rig.machines[0].node->env.counters.repair_records > 100);
    assert_false(forecasts_end(f, 0));
    add_keys(f, 3000, 500);
    node_rig_run(&f->rig, 1000);
    assert_true(forecasts_end(f, 0));
}

static void test_a_copy_that_waits_for_an_absent_member_keeps_its_forecast(void **state)
{
    struct fixture *f = *state;

    begin_slow_copy(f);
    node_rig_kill(&f->rig, 2);
    node_rig_run(&f->rig, 15000);
    add_keys(f, 2000, 1000);
    node_rig_run(&f->rig, 6000);
    assert_true(forecasts_end(f, 3) && advises(f, 0, "Bring the missing members back"));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_full_disk_takes_deletes_and_no_puts),
        TEST(test_a_node_that_cannot_store_a_write_forwards_it),
        TEST(test_copies_for_several_owners_leave_a_full_disk),
        TEST(test_nobody_stands_in_for_owners_without_room),
        TEST(test_a_full_disk_is_logged_once),
        TEST(test_repair_resumes_as_soon_as_there_is_room),
        TEST(test_hints_leave_room_for_puts_and_shrink_when_their_keys_are_deleted),
        TEST(test_own_keys_are_repaired_below_the_limit_for_puts_but_not_to_the_reserve),
        TEST(test_spare_hints_get_a_sixteenth_of_the_memory_and_repair_brings_the_rest),
        TEST(test_tombstones_threaten_only_a_disk_that_their_purge_would_save),
        TEST(test_during_a_copy_only_the_keys_of_clients_count_as_new),
        TEST(test_after_a_removal_the_remaining_members_forecast_the_keys_of_clients),
        TEST(test_a_copy_that_waits_for_an_absent_member_keeps_its_forecast),
        TEST(test_past_memory_max_only_new_keys_are_refused),
        TEST(test_large_values_are_repaired_where_little_may_be_under_way),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
