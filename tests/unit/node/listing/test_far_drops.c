/* SPDX-License-Identifier: Apache-2.0
 *
 * What a drop of registers costs between three regions of one node each, and how their owners
 * search for its prefix. */
#include "proto/msgpack/tree.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { ROUND_TRIP_MS = 80, REGISTERS = 3000, WANTED = 10, LIMIT = 32 };

static void set_region(struct node_config *config)
{
    config->region[0] = (char)('a' + config->node_id - node_rig_id(0));
    config->partitions = 16;
}

static const char *await(struct fixture *f, uint32_t request)
{
    for (unsigned ms = 0; ms <= TIMEOUT_MS_DEFAULT && !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    return code(f, request);
}

/* The first WANTED registers have the prefix "ann". */
static struct fixture *with_registers(void **state, unsigned count)
{
    struct fixture *f = *state;

    node_rig_init(&f->rig, 3, 1);
    f->rig.configure = set_region;
    f->rig.group_size = 1;
    f->rig.delay_ms = ROUND_TRIP_MS / 2;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 5000);
    for (unsigned i = 0; i < count; i++) {
        char key[NODE_RIG_KEY_SIZE], value[32];

        (void)snprintf(key, sizeof(key), "%s%u", i < WANTED ? "ann" : "bob", i);
        (void)snprintf(value, sizeof(value), "value of %s.", key);
        (void)node_rig_put_register(&f->rig, 0, key, text(value));
        if (i % 50 == 49)
            assert_string_equal(await(f, f->rig.requests), "");
    }
    node_rig_run(&f->rig, 2000);
    f->rig.no_exchange = true;
    return f;
}

static struct rpc_options options_for(const char *prefix)
{
    return (struct rpc_options){.set = RPC_OPTION_REGISTERS | RPC_OPTION_CURSOR |
                                       RPC_OPTION_PREFIX | RPC_OPTION_LIMIT,
                                .registers = true,
                                .limit = LIMIT,
                                .prefix = text(prefix)};
}

/* Returns how many registers it has deleted, or -1 if it has failed. */
static int64_t drop(struct fixture *f, const char *prefix)
{
    struct rpc_options options = options_for(prefix);
    int64_t dropped = 0;

    for (bool goes_on = true; goes_on;) {
        CLEANUP(unpacked_fini) struct unpacked page = {0};
        const uint32_t request = node_rig_ask(&f->rig, 0, RPC_DROP, &options);
        struct rpc_response response;

        if (await(f, request)[0])
            return -1;
        assert_false(rpc_response_decode(buffer_bytes(&f->rig.answers[request].bytes), &response));
        assert_true(unpack_part(&page, response.result));
        assert_null(unpack_find(&page.root, "incomplete"));
        dropped += node_rig_number(&f->rig, request, "dropped", NULL);
        goes_on = unpack_bytes(unpack_find(&page.root, "cursor"), &options.cursor);
    }
    return dropped;
}

static uint64_t round_trips_of_drop(struct fixture *f, const char *prefix)
{
    const uint64_t begun_ms = f->rig.now_ms;

    assert_int_equal(drop(f, prefix), 0);
    return (f->rig.now_ms - begun_ms) / ROUND_TRIP_MS;
}

static void test_an_empty_bucket_waits_only_for_the_regions_that_it_needs(void **state)
{
    struct fixture *f = with_registers(state, 0);

    f->rig.machines[2].frozen = true;
    assert_int_equal(round_trips_of_drop(f, ""), 2);
}

static void test_registers_without_the_prefix_cost_no_round_trips(void **state)
{
    struct fixture *f = with_registers(state, REGISTERS);

    assert_true(round_trips_of_drop(f, "eve") <= 10);
    assert_int_equal(drop(f, "ann"), WANTED);
    assert_int_equal(drop(f, "bob11"), 1 + 10 + 100);
}

static void test_a_search_passes_no_damaged_record(void **state)
{
    struct fixture *f = with_registers(state, REGISTERS);

    node_rig_kill(&f->rig, 2);
    for (unsigned machine = 0; machine < 2; machine++)
        damage(f, machine, "value of ann3.");
    assert_int_equal(drop(f, "ann"), -1);
}

/* Runs until the machine 1 has read the first portion of a search. Returns its reads so far. */
static unsigned begin_search(struct fixture *f)
{
    const struct rpc_options options = options_for("eve");

    (void)node_rig_ask(&f->rig, 0, RPC_DROP, &options);
    for (unsigned ms = 0; node_of(f, 1)->listing.search_ms == UINT64_MAX; ms++) {
        assert_true(ms < 4 * ROUND_TRIP_MS);
        node_rig_run(&f->rig, 1);
    }
    node_rig_run(&f->rig, 1);
    return f->rig.machines[1].reads_done;
}

static void test_a_search_keeps_to_the_pauses_of_the_budget(void **state)
{
    struct fixture *f = with_registers(state, REGISTERS);
    struct node *node = node_of(f, 1);
    unsigned reads = begin_search(f);

    node->env.budget.listed_until_us = (f->rig.now_ms + 50) * 1000;
    node_rig_run(&f->rig, 49);
    assert_int_equal(f->rig.machines[1].reads_done, reads);
    node_rig_run(&f->rig, 2);
    assert_true(f->rig.machines[1].reads_done > reads);
    assert_string_equal(await(f, f->rig.requests), "");

    /* A pause that outlasts the search ends it at once. */
    reads = begin_search(f);
    node->env.budget.listed_until_us = (f->rig.now_ms + 2000) * 1000;
    node_rig_run(&f->rig, 2);
    assert_true(TAILQ_EMPTY(&node->listing.list_reads));
    assert_int_equal(f->rig.machines[1].reads_done, reads);
}

static void test_searches_give_a_slow_disk_one_portion_at_a_time(void **state)
{
    struct fixture *f = with_registers(state, REGISTERS);
    struct node *node = node_of(f, 1);
    const struct node_rig_item *item;
    unsigned held = 0;

    (void)begin_search(f);
    node->env.budget.pace = PACE_GENTLE;
    node->env.budget.share = BUDGET_WHOLE;
    f->rig.machines[1].reads_stall = true;
    node_rig_run(&f->rig, 2);
    TAILQ_FOREACH(item, &f->rig.machines[1].held, next)
    held++;
    assert_true(held < LIMIT);
    assert_int_equal(held, budget_records(&node->env.budget));
}

static void test_slices_do_not_queue_for_a_budget_that_is_used_up(void **state)
{
    struct fixture *f = with_registers(state, REGISTERS);
    const struct rpc_options options = options_for("eve");
    struct node *node = node_of(f, 1);
    const unsigned reads = f->rig.machines[1].reads_done;

    node->env.budget.listed_until_us = (f->rig.now_ms + 2000) * 1000;
    (void)node_rig_ask(&f->rig, 0, RPC_DROP, &options);
    for (unsigned ms = 0; ms < 6 * ROUND_TRIP_MS; ms++) {
        node_rig_run(&f->rig, 1);
        assert_true(node->listing.search_ms == UINT64_MAX);
    }
    assert_true(f->rig.machines[1].reads_done > reads + 2 * LIMIT);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_empty_bucket_waits_only_for_the_regions_that_it_needs),
        TEST(test_registers_without_the_prefix_cost_no_round_trips),
        TEST(test_a_search_passes_no_damaged_record),
        TEST(test_a_search_keeps_to_the_pauses_of_the_budget),
        TEST(test_searches_give_a_slow_disk_one_portion_at_a_time),
        TEST(test_slices_do_not_queue_for_a_budget_that_is_used_up),
    };

    return hash_start() < 0 ? 1 : cmocka_run_group_tests(tests, NULL, NULL);
}
