/* SPDX-License-Identifier: Apache-2.0
 *
 * When a request turns to further nodes, because owners are slow but not down. The machines 0 to 2
 * own the key, and machine 0 coordinates. */
#include "tests/unit/node/machine_fixture.h"

enum { TIMEOUT_MS = 160, HALF_MS = TIMEOUT_MS / 2, MARGIN_MS = 5 };

static char key[NODE_RIG_KEY_SIZE];

static void configure(struct node_config *config)
{
    config->read_repair_chance = 0;
}

static struct fixture *form_with_value(void **state)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 5, 3);
    f->rig.configure = configure;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
    f->rig.no_exchange = true;
    node_rig_key(&f->rig, (const unsigned[]){0, 1, 2}, 3, 0, key);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, key, text("old"), NULL)), "");
    node_rig_run(&f->rig, 1000);
    rpc_options_default(&f->options);
    f->options.set = RPC_OPTION_TIMEOUT_MS;
    f->options.timeout_ms = TIMEOUT_MS;
    return f;
}

/* `context` points to the machines that get no copies of writes, by bit. */
static bool loses_copies(void *context, unsigned, unsigned to, const struct message *message)
{
    return message->kind != MESSAGE_APPLY || !(*(unsigned *)context >> to & 1);
}

static void lose_copies_for(struct fixture *f, unsigned machines)
{
    static unsigned losers;

    losers = machines;
    f->rig.filter = loses_copies;
    f->rig.filter_context = &losers;
}

static void put_without(struct fixture *f, unsigned machines)
{
    struct rpc_options options = {.set = RPC_OPTION_W | RPC_OPTION_SLOPPY, .w = 1, .sloppy = false};

    lose_copies_for(f, machines);
    assert_string_equal(code(f, node_rig_put(&f->rig, 1, key, text("new"), &options)), "");
    lose_copies_for(f, 0);
}

static void freeze_other_owners(struct fixture *f, bool frozen)
{
    f->rig.machines[1].frozen = f->rig.machines[2].frozen = frozen;
    node_rig_release(&f->rig);
}

static void assert_fallback_counts_after(struct fixture *f, uint32_t write, unsigned ms)
{
    node_rig_run(&f->rig, ms - MARGIN_MS);
    assert_int_equal(f->rig.machines[0].node->env.counters.fallback_writes, 0);
    node_rig_run(&f->rig, 2 * MARGIN_MS);
    assert_string_equal(code(f, write), "");
    assert_int_equal(node_rig_number(&f->rig, write, "acks", "fallbacks"), 1);
}

static void test_a_write_that_has_read_asks_a_fallback_only_at_half_time(void **state)
{
    struct fixture *f = form_with_value(state);

    lose_copies_for(f, 1 << 1 | 1 << 2);
    assert_fallback_counts_after(f, node_rig_delete(&f->rig, 0, key, &f->options), HALF_MS);
}

static void test_a_write_that_is_stored_late_gives_the_owners_half_of_the_rest(void **state)
{
    struct fixture *f = form_with_value(state);
    struct node_rig_machine *coordinator = &f->rig.machines[0];
    uint32_t put;

    lose_copies_for(f, 1 << 1 | 1 << 2);
    coordinator->reads_stall = true;
    put = node_rig_put(&f->rig, 0, key, text("new"), &f->options);
    coordinator->frozen = true;
    node_rig_run(&f->rig, HALF_MS);
    coordinator->frozen = coordinator->reads_stall = false;
    node_rig_release(&f->rig);
    assert_fallback_counts_after(f, put, HALF_MS / 2);
}

/* The get must write its result back, and turns from its own disk to the others at half-time. */
static void test_a_stage_that_begins_at_half_time_is_told_so_at_once(void **state)
{
    struct fixture *f = form_with_value(state);
    struct node_rig_machine *coordinator = &f->rig.machines[0];

    put_without(f, 1 << 0);
    f->options.set |= RPC_OPTION_CONSISTENCY;
    f->options.consistency = CONSISTENCY_QUORUM;
    freeze_other_owners(f, true);
    f->rig.frames[MESSAGE_APPLY] = 0;
    (void)node_rig_get(&f->rig, 0, key, &f->options);
    coordinator->frozen = coordinator->writes_stall = true;
    freeze_other_owners(f, false);
    node_rig_run(&f->rig, HALF_MS);
    coordinator->frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, MARGIN_MS);
    assert_int_equal(f->rig.frames[MESSAGE_APPLY], 1);
}

static void test_a_delete_waits_for_two_slow_owners_that_have_a_newer_value(void **state)
{
    struct fixture *f = form_with_value(state);
    uint32_t request;

    /* These earn a hedge, so that the delete soon waits for both owners. */
    for (unsigned i = 0; i < 40; i++)
        assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "");
    put_without(f, 1 << 0);
    freeze_other_owners(f, true);
    request = node_rig_delete(&f->rig, 0, key, &f->options);
    node_rig_run(&f->rig, HALF_MS - MARGIN_MS);
    freeze_other_owners(f, false);
    assert_string_equal(code(f, request), "");
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, key, NULL)), 0);
}

static void test_a_delete_does_without_a_silent_owner_whose_replies_were_slow(void **state)
{
    struct fixture *f = form_with_value(state);
    uint32_t request;

    MAP_FOR_EACH (struct peer, peer, &f->rig.machines[0].node->peers.table)
        peer->latency.p95_us = 900000;
    f->options.timeout_ms = 1000;
    f->rig.machines[1].frozen = true;
    request = node_rig_delete(&f->rig, 0, key, &f->options);
    assert_string_equal(code(f, request), "no answer");
    node_rig_run(&f->rig, 300);
    assert_string_equal(code(f, request), "");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_write_that_has_read_asks_a_fallback_only_at_half_time),
        TEST(test_a_write_that_is_stored_late_gives_the_owners_half_of_the_rest),
        TEST(test_a_stage_that_begins_at_half_time_is_told_so_at_once),
        TEST(test_a_delete_waits_for_two_slow_owners_that_have_a_newer_value),
        TEST(test_a_delete_does_without_a_silent_owner_whose_replies_were_slow),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
