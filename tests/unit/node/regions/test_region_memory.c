/* SPDX-License-Identifier: Apache-2.0
 *
 * Memory during and after a cut between two regions of one node each. */
#include "node/status/status.h"
#include "tests/unit/node/regions/region_fixture.h"

#include <stdio.h>

enum { KEYS = 6000, LONG_MS = 120000 };

static void set_short_epochs(struct node_config *config)
{
    set_region(config);
    config->epoch_ms = config->purge_delay_ms = 1000;
    config->memory_max = 1 << 30;
}

/* Stores keys on one node only, without requests. */
static void add_keys(struct fixture *f, unsigned machine, unsigned count, bool live)
{
    static unsigned number;
    struct node *node = node_of(f, machine);
    const struct version version = {.dot = {{.run = 1, .e = 1}, 1}, .value = text("v")};
    CLEANUP(object_fini) struct object object = {0};
    CLEANUP(buffer_fini) struct buffer encoded = {0};

    if (live)
        assert_true(object_put(&object, NULL, &version));
    else
        version_vector_add(&object.clock, version.dot);
    object_encode(&object, &encoded);
    for (unsigned i = 0; i < count; i++) {
        struct store_record record = {.object = buffer_bytes(&encoded)};
        char name[NODE_RIG_KEY_SIZE];
        struct key_preflist preflist;

        (void)snprintf(name, sizeof(name), "k%u", number++);
        cluster_preflist(&node->cluster, node->cluster.epoch, text("b"), text(name), &preflist);
        record.key = replica_key(&preflist, text("b"), text(name));
        assert_int_equal(replica_write(&node->replica, &record), 0);
    }
}

static uint64_t key_memory(struct fixture *f, unsigned machine)
{
    return store_key_memory(node_of(f, machine)->replica.store);
}

/* The keys then take this share of what they may take, which is 40 % of so small a memory. */
static void fill_to(struct fixture *f, unsigned machine, unsigned percent)
{
    node_of(f, machine)->env.config.memory_max = key_memory(f, machine) * 250 / percent;
    node_rig_run(&f->rig, 100);
}

/* Ends the cut, and runs until both nodes have the same keys, and so many. New keys must always
 * fit. */
static void heal_until(struct fixture *f, uint64_t keys)
{
    cut_region(f, 1, false);
    for (unsigned ms = 0; root_of(f, 0).count != keys || root_of(f, 0).hash != root_of(f, 1).hash;
         ms += 20) {
        assert_in_range(ms, 0, LONG_MS);
        node_rig_run(&f->rig, 20);
        for (unsigned i = 0; i < 2; i++)
            assert_in_range(key_memory(f, i), 0, node_of(f, i)->env.limits.key_bytes);
    }
}

static struct fixture *cut_off(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_short_epochs);

    lose_region(f, 1);
    return f;
}

static void test_the_dead_keys_of_both_sides_need_not_fit_together(void **state)
{
    struct fixture *f = cut_off(state);

    for (unsigned i = 0; i < 2; i++) {
        add_keys(f, i, KEYS, false);
        fill_to(f, i, 78);
    }
    heal_until(f, 0);
}

static void test_live_keys_wait_until_a_purge_has_made_room(void **state)
{
    struct fixture *f = cut_off(state);

    add_keys(f, 0, 3 * KEYS, false);
    add_keys(f, 1, KEYS, true);
    fill_to(f, 0, 92);
    heal_until(f, KEYS);
}

/* The first node leads half of the partitions, and never gets room for their dead keys. */
static void test_dead_keys_are_purged_without_their_leader(void **state)
{
    struct fixture *f = cut_off(state);

    add_keys(f, 0, KEYS, true);
    add_keys(f, 1, KEYS, false);
    fill_to(f, 0, 90);
    heal_until(f, KEYS);
    assert_in_range(node_of(f, 0)->env.counters.repair_records, 0, KEYS / 4);
}

static void test_live_keys_are_fetched_up_to_the_limit_if_no_purge_can_help(void **state)
{
    struct fixture *f = cut_off(state);

    add_keys(f, 0, KEYS, true);
    add_keys(f, 1, KEYS / 20, true);
    fill_to(f, 0, 88);
    heal_until(f, KEYS + KEYS / 20);
    assert_int_equal(node_of(f, 0)->env.counters.repair_failures, 0);
}

/* Purging waits for the vote of a wiped node. */
static void test_a_refill_takes_dead_keys_whatever_the_memory(void **state)
{
    struct fixture *f = cut_off(state);

    add_keys(f, 1, KEYS, false);
    node_rig_kill(&f->rig, 0);
    disk_wipe(&f->rig.machines[0].disk);
    f->rig.machines[0].wipes++;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    fill_to(f, 0, 90);
    cut_region(f, 1, false);
    for (unsigned ms = 0; node_of(f, 0)->replica.votes.catching_up; ms += 100) {
        assert_in_range(ms, 0, LONG_MS);
        node_rig_run(&f->rig, 100);
    }
}

/* Adds a hundred keys a second at the first node. */
static void write_for(struct fixture *f, unsigned seconds)
{
    for (unsigned i = 0; i < 10 * seconds; i++) {
        add_keys(f, 0, 10, true);
        node_rig_run(&f->rig, 100);
    }
}

/* The keys that the estimate says will be added to the first node, at a hundred a second. */
static uint64_t keys_left(struct fixture *f)
{
    return (uint64_t)node_rig_number(&f->rig, node_rig_status(&f->rig, 0), "purge",
                                     "memory_left_ms") /
           10;
}

static uint64_t room_for_keys(struct fixture *f)
{
    return (node_of(f, 0)->env.limits.key_bytes - key_memory(f, 0)) / 60;
}

static void test_the_estimate_expects_as_many_keys_from_the_other_side(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_short_epochs);

    cut_region(f, 1, true);
    while (node_of(f, 0)->forecast.share_away <= 0)
        node_rig_run(&f->rig, 100);
    write_for(f, 20);
    fill_to(f, 0, 30);
    assert_in_range(2 * keys_left(f) + 2000, room_for_keys(f) * 95 / 100,
                    room_for_keys(f) * 105 / 100);
}

static void test_a_side_without_writes_expects_the_rate_from_before_the_cut(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_short_epochs);

    write_for(f, 100);
    lose_region(f, 1);
    fill_to(f, 0, 30);
    assert_in_range(keys_left(f), room_for_keys(f) * 9 / 10, room_for_keys(f) * 12 / 10);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_the_dead_keys_of_both_sides_need_not_fit_together),
        TEST(test_live_keys_wait_until_a_purge_has_made_room),
        TEST(test_dead_keys_are_purged_without_their_leader),
        TEST(test_live_keys_are_fetched_up_to_the_limit_if_no_purge_can_help),
        TEST(test_a_refill_takes_dead_keys_whatever_the_memory),
        TEST(test_the_estimate_expects_as_many_keys_from_the_other_side),
        TEST(test_a_side_without_writes_expects_the_rate_from_before_the_cut),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
