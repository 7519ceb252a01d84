/* SPDX-License-Identifier: Apache-2.0
 *
 * Anti-entropy, votes, horizons, purging and the lag in whole nodes of several regions. */
#include "tests/unit/node/regions/region_fixture.h"

#include <stdio.h>

enum { SLOW_RATE = 100 << 10 };

static uint64_t lag_of(struct fixture *f, unsigned machine, unsigned region)
{
    return replica_region_lag_ms(&node_of(f, machine)->replica, region);
}

static bool is_catching_up(struct fixture *f, unsigned machine)
{
    return node_of(f, machine)->replica.votes.catching_up;
}

static void wipe(struct fixture *f, unsigned machine)
{
    node_rig_kill(&f->rig, machine);
    disk_wipe(&f->rig.machines[machine].disk);
    f->rig.machines[machine].wipes++;
}

static void test_the_lag_counts_from_the_oldest_write_until_the_region_has_compared(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    assert_int_equal(lag_of(f, 0, 1), 0);
    cut_region(f, 1, true);
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    node_rig_run(&f->rig, 500);
    assert_in_range(lag_of(f, 0, 1), 499, 510);
    node_rig_run(&f->rig, 15000);
    assert_in_range(lag_of(f, 0, 1), 15499, 15510);
    assert_string_equal(code(f, put(f, 0, "k2", RPC_QUORUM_LOCAL)), "");
    f->rig.no_exchange = true;
    cut_region(f, 1, false);
    node_rig_run(&f->rig, 15000);
    assert_in_range(lag_of(f, 0, 1), 14999, 15010); /* the first write has waited on its link */
    f->rig.no_exchange = false;
    node_rig_run(&f->rig, 20000);
    assert_int_equal(lag_of(f, 0, 1), 0);
    assert_int_equal(root_of(f, 3).count, 2);
}

static void test_a_refused_write_is_fetched_at_once(void **state)
{
    struct fixture *f = form_regions(state, 2, 1, set_region);

    overload_for_peers(node_of(f, 1));
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_LOCAL)), "");
    assert_int_equal(node_of(f, 0)->env.counters.relay_drops, 1);
    node_rig_run(&f->rig, 1000);
    assert_int_equal(root_of(f, 1).count, 1);
    assert_int_equal(lag_of(f, 0, 1), 0);
}

static bool drop_questions_of_first(void *, unsigned from, unsigned, const struct message *message)
{
    return message->kind != MESSAGE_EXCHANGE || from != 0;
}

/* A crash may have taken a write from the node that the other owners in its region still have. */
static void test_the_lag_is_unknown_until_a_restarted_node_has_caught_up(void **state)
{
    struct fixture *f = form_regions(state, 2, 2, set_region);

    node_rig_kill(&f->rig, 0);
    f->rig.filter = drop_questions_of_first;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 5000);
    assert_int_equal(lag_of(f, 0, 1), 0);
    assert_false(lag_is_known(&node_of(f, 0)->replica, 1));
    node_rig_kill(&f->rig, 0);
    f->rig.filter = NULL;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 5000);
    assert_true(lag_is_known(&node_of(f, 0)->replica, 1));
}

static void set_slow_rate(struct node_config *config)
{
    set_region(config);
    config->wan_rate = SLOW_RATE;
}

static void test_repair_between_regions_obeys_its_rate(void **state)
{
    enum { KEYS = 300, SECONDS = 4 };
    struct fixture *f = form_regions(state, 2, 1, set_slow_rate);
    char key[NODE_RIG_KEY_SIZE];

    lose_region(f, 1);
    for (unsigned i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "k%u", i);
        (void)node_rig_put(&f->rig, 0, key, bytes_of(f->big, BIG), NULL);
    }
    cut_region(f, 1, false);
    for (unsigned i = 0; i < 200 && root_of(f, 1).count == 0; i++)
        node_rig_run(&f->rig, 100);
    node_rig_run(&f->rig, SECONDS * UINT64_C(1000));
    assert_in_range(root_of(f, 1).bytes, (SECONDS - 1) * SLOW_RATE, (SECONDS + 1) * SLOW_RATE);
}

static void test_a_replaced_disk_votes_while_another_region_is_away(void **state)
{
    struct fixture *f = form_regions(state, 2, 3, set_region);

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    lose_region(f, 1);
    wipe(f, 0);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 15000);
    assert_false(is_catching_up(f, 0));
    assert_int_equal(root_of(f, 0).count, 1);
    assert_int_not_equal(repair_untrusted_count(node_of(f, 0)->replica.votes.repair), 0);
}

/* A write with `global_quorum` may be only in the regions a and c. */
static void test_a_single_copy_votes_only_after_all_regions(void **state)
{
    struct fixture *f = form_regions(state, 3, 1, set_region);

    lose_region(f, 2);
    wipe(f, 0);
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 15000);
    assert_true(is_catching_up(f, 0));
    cut_region(f, 2, false);
    node_rig_run(&f->rig, 15000);
    assert_false(is_catching_up(f, 0));
}

static void test_a_region_that_has_lost_all_disks_does_not_vote_by_itself(void **state)
{
    struct fixture *f = form_regions(state, 2, 2, set_region);

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    lose_region(f, 1);
    wipe(f, 0);
    wipe(f, 1);
    node_rig_start(&f->rig, 0);
    node_rig_start(&f->rig, 1);
    node_rig_run(&f->rig, 15000);
    assert_string_equal(code(f, get(f, 0, "k", RPC_QUORUM_LOCAL)), "unavailable");
    cut_region(f, 1, false);
    node_rig_run(&f->rig, 15000);
    assert_int_equal(node_rig_values(&f->rig, get(f, 0, "k", RPC_QUORUM_LOCAL)), 1);
}

static void set_short_epochs(struct node_config *config)
{
    set_region(config);
    config->epoch_ms = config->purge_delay_ms = 1000;
}

static void test_purging_waits_for_every_region_and_a_loss_ends_the_horizon(void **state)
{
    struct fixture *f = form_regions(state, 2, 2, set_short_epochs);
    struct replica *replica = &node_of(f, 0)->replica;

    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    lose_region(f, 1);
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", NULL)), "");
    node_rig_run(&f->rig, 20000);
    assert_int_equal(root_of(f, 0).count, 1);
    cut_region(f, 1, false);
    node_rig_run(&f->rig, 50000);
    for (unsigned i = 0; i < f->rig.count; i++)
        assert_int_equal(root_of(f, i).count, 0);
    assert_int_not_equal(replica->horizon.epoch, 0);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k2", text("to be damaged"), NULL)), "");
    damage(f, 0, "to be damaged");
    (void)get(f, 0, "k2", RPC_QUORUM_ALL);
    assert_int_equal(replica->horizon.epoch, 0);
}

static void test_a_loss_voids_the_audit_that_is_under_way(void **state)
{
    struct fixture *f = form_regions(state, 2, 2, set_short_epochs);
    const struct horizon *horizon = &node_of(f, 0)->replica.horizon;

    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k2", text("to be damaged"), NULL)), "");
    assert_string_equal(code(f, put(f, 0, "k", RPC_QUORUM_EACH)), "");
    assert_string_equal(code(f, node_rig_delete(&f->rig, 0, "k", NULL)), "");
    for (unsigned i = 0; i < 6000 && horizon->next == 0; i++)
        node_rig_run(&f->rig, 10);
    assert_int_not_equal(horizon->next, 0);
    assert_int_equal(horizon->epoch, 0);
    damage(f, 0, "to be damaged");
    (void)get(f, 0, "k2", RPC_QUORUM_ALL);
    assert_int_equal(horizon->next, 0);
    for (unsigned i = 0; i < 600 && horizon->epoch == 0; i++)
        node_rig_run(&f->rig, 100);
    assert_int_not_equal(horizon->epoch, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(
            test_the_lag_counts_from_the_oldest_write_until_the_region_has_compared, setup,
            teardown),
        cmocka_unit_test_setup_teardown(test_a_refused_write_is_fetched_at_once, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_the_lag_is_unknown_until_a_restarted_node_has_caught_up, setup, teardown),
        cmocka_unit_test_setup_teardown(test_repair_between_regions_obeys_its_rate, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_replaced_disk_votes_while_another_region_is_away,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_single_copy_votes_only_after_all_regions, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(
            test_a_region_that_has_lost_all_disks_does_not_vote_by_itself, setup, teardown),
        cmocka_unit_test_setup_teardown(
            test_purging_waits_for_every_region_and_a_loss_ends_the_horizon, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_loss_voids_the_audit_that_is_under_way, setup,
                                        teardown),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
