/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes with little memory: what waits, and what is refused, so that they keep to it. */
#include "node/machine.h"
#include "proto/base/memory.h"
#include "tests/unit/support/node_fixture.h"

#include <stdio.h>

enum { MIB = 1 << 20, MEMORY_MAX = 48 * MIB };

static void form_small(struct fixture *f, unsigned count)
{
    node_rig_init(&f->rig, count, count);
    f->rig.machines[0].memory_max = MEMORY_MAX;
    node_rig_form(&f->rig);
}

static uint32_t put_large(struct fixture *f, unsigned machine, unsigned number)
{
    CLEANUP(mem_freep) uint8_t *value = mem_alloc(MIB);
    char key[NODE_RIG_KEY_SIZE];

    (void)snprintf(key, sizeof(key), "k%u", number);
    return node_rig_put(&f->rig, machine, key, bytes_of(value, MIB), &f->options);
}

static void test_limits_fall_as_keys_take_the_memory(void **)
{
    const struct node_config config = {.memory_max = UINT64_C(4096) * MIB, .loops = 1};
    const struct buffer_limits empty = buffer_limits_of(&config, 0);
    const struct buffer_limits full = buffer_limits_of(&config, empty.key_bytes);

    assert_true(empty.inflight >= 256 * MIB && empty.store.unsynced >= 256 * MIB);
    assert_true(empty.key_bytes > config.memory_max / 100 * 98);
    assert_true(empty.key_bytes + full.room < config.memory_max);
    assert_in_range(full.inflight, 4 * MIB, 16 * MIB);
    assert_int_equal(buffer_limits_key_claim(&config, empty.key_bytes), config.memory_max);
}

static void test_limits_that_the_operator_has_set_are_not_lowered(void **)
{
    const struct node_config config = {
        .memory_max = MEMORY_MAX, .loops = 1, .chosen = {64 * MIB, 32 * MIB, 128 * MIB}};
    const struct buffer_limits limits = buffer_limits_of(&config, 0);

    assert_int_equal(limits.inflight, 64 * MIB);
    assert_int_equal(limits.unsent, 32 * MIB);
    assert_int_equal(limits.client, 32 * MIB);
    assert_int_equal(limits.store.unsynced, 128 * MIB);
}

static void test_copies_wait_for_a_slow_disk_and_are_not_refused(void **state)
{
    enum { PUTS = 9 };
    struct fixture *f = *state;
    uint32_t puts[PUTS];

    form_small(f, 2);
    f->rig.machines[0].writes_stall = true;
    for (unsigned i = 0; i < PUTS; i++)
        puts[i] = put_large(f, 1, i);
    node_rig_run(&f->rig, 100);
    assert_in_range(store_memory(f->rig.machines[0].node->replica.store), 4 * MIB, 7 * MIB);
    f->rig.machines[0].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 100);
    for (unsigned i = 0; i < PUTS; i++)
        assert_int_equal(node_rig_number(&f->rig, puts[i], "acks", "owners"), 2);
}

static void test_a_client_is_paused_before_its_requests_are_refused(void **state)
{
    struct fixture *f = *state;
    struct node_rig_machine *machine = &f->rig.machines[0];

    form_small(f, 2);
    set_quorum(f, RPC_OPTION_W, RPC_QUORUM_ONE);
    f->rig.cut[1][0] = true; /* so that answered puts still hold their memory */
    for (unsigned i = 0; i < 2; i++)
        assert_string_equal(code(f, put_large(f, 0, i)), "");
    assert_int_equal(node_intake_bytes(machine->node), 0);
    assert_false(machine->client_paused);
    (void)node_rig_put(&f->rig, 0, "small", text("v"), NULL);
    assert_true(machine->client_paused);
    f->rig.cut[1][0] = false;
    node_rig_release(&f->rig);
    assert_false(machine->client_paused);
    assert_true(node_intake_bytes(machine->node) > MIB);
}

static void test_small_writes_to_a_large_key_hold_few_copies_of_it(void **state)
{
    struct fixture *f = *state;

    form_small(f, 2);
    for (unsigned i = 0; i < 3; i++)
        assert_string_equal(code(f, put_large(f, 1, 0)), "");
    node_rig_run(&f->rig, 500);
    f->rig.cut[1][0] = true;
    for (unsigned i = 0; i < 10; i++)
        (void)node_rig_put(&f->rig, 0, "k0", text("v"), NULL);
    node_rig_run(&f->rig, 200);
    assert_in_range(f->rig.machines[0].node->env.request_bytes, 3 * MIB, 7 * MIB);
    assert_non_null(strstr(f->rig.machines[0].refused_line, "overloaded"));
}

static void test_a_get_that_times_out_in_the_queue_does_not_count_as_small(void **state)
{
    struct fixture *f = *state;
    const struct client *client;
    uint64_t expected;
    uint32_t get;

    node_rig_init(&f->rig, 1, 1);
    f->rig.machines[0].inflight_bytes_max = MIB;
    node_rig_form(&f->rig);
    assert_string_equal(code(f, put_large(f, 0, 0)), "");
    node_rig_run(&f->rig, 500); /* it is on disk only */
    f->rig.machines[0].reads_stall = true;
    (void)node_rig_get(&f->rig, 0, "k0", NULL); /* it takes all room */
    client = map_get(&f->rig.machines[0].node->clients.connections, NODE_RIG_CLIENT);
    expected = client->expected[false];
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = 100;
    get = node_rig_get(&f->rig, 0, "k0", &f->options);
    node_rig_run(&f->rig, 200);
    assert_string_equal(code(f, get), "overloaded");
    assert_int_equal(client->expected[false], expected);
    f->rig.machines[0].reads_stall = false;
    node_rig_release(&f->rig);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_limits_fall_as_keys_take_the_memory),
        cmocka_unit_test(test_limits_that_the_operator_has_set_are_not_lowered),
        TEST(test_copies_wait_for_a_slow_disk_and_are_not_refused),
        TEST(test_a_client_is_paused_before_its_requests_are_refused),
        TEST(test_small_writes_to_a_large_key_hold_few_copies_of_it),
        TEST(test_a_get_that_times_out_in_the_queue_does_not_count_as_small),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
