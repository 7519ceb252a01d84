/* SPDX-License-Identifier: Apache-2.0
 *
 * Whom whole nodes call slow, and which owners they go around (node/peers/README.md). */
#include "node/listing/private.h"
#include "node/peers/rank.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { FAR_MS = 30 }; /* each way */

/* The zones have `zone_size` machines each, except that the last has those that are left. */
static void form_zones(struct fixture *f, unsigned count, unsigned zone_size, uint32_t delay_ms)
{
    node_rig_init(&f->rig, count, 3);
    f->rig.group_size = zone_size;
    f->rig.delay_ms = delay_ms;
    node_rig_form(&f->rig);
    node_rig_run(&f->rig, 3000);
}

/* Reads through all machines for so long. Returns those that were slow at some time, by bit. */
static unsigned slow_within(struct fixture *f, unsigned seconds)
{
    unsigned slow = 0;
    char key[32];

    set_quorum(f, RPC_OPTION_R, RPC_QUORUM_ALL);
    for (unsigned turn = 0; turn < 4 * seconds; turn++) {
        for (unsigned i = 0; i < f->rig.count; i++) {
            (void)snprintf(key, sizeof(key), "%u.%u", turn, i);
            (void)node_rig_get(&f->rig, i, key, &f->options);
            slow |= node_of(f, i)->env.unfit & UNFIT_SLOW ? 1U << i : 0;
        }
        node_rig_run(&f->rig, 250);
    }
    return slow;
}

static void test_distance_makes_no_node_slow(void **state)
{
    static const struct {
        unsigned count, zone_size;
    } layouts[] = {{6, 2}, {5, 2}, {5, 3}, {5, 4}, {3, 2}, {3, 1}};
    struct fixture *f = *state;

    for (unsigned i = 0; i < ARRAY_SIZE(layouts); i++) {
        if (i > 0)
            node_rig_fini(&f->rig);
        form_zones(f, layouts[i].count, layouts[i].zone_size, FAR_MS);
        assert_int_equal(slow_within(f, 12), 0);
    }
}

static void test_a_delay_between_all_zones_is_blamed_on_no_node(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 6, 2, 0);
    f->rig.delay_ms = FAR_MS;
    assert_int_equal(slow_within(f, 12), 0);
}

static void test_a_far_node_that_gets_late_is_slow_and_tells_its_clients(void **state)
{
    struct fixture *f = *state;
    const struct buffer *answer;

    form_zones(f, 5, 4, FAR_MS);
    f->rig.delay_ms = 4 * FAR_MS;
    assert_int_equal(slow_within(f, 6), 1U << 4);
    assert_int_equal(peer_of(&node_of(f, 0)->peers, node_rig_id(4))->verdict_rank, RANK_LATE);
    answer = &f->rig.answers[node_rig_ask(&f->rig, 4, RPC_PING, NULL)].bytes;
    assert_non_null(memmem(answer->data, answer->size, "\xa5unfit\xa4slow", 11));
}

static void make_first_read_only(struct node_config *config)
{
    config->read_only = config->node_id == node_rig_id(0) ? "the disk is full" : NULL;
}

/* Clients avoid at most half of the nodes, so they would go back to the one that misses writes. */
static void test_no_node_is_slow_if_most_nodes_would_then_be_unfit(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 3, 2, 0);
    node_rig_kill(&f->rig, 0);
    f->rig.configure = make_first_read_only;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 3000);
    f->rig.delay_ms = FAR_MS;
    assert_int_equal(slow_within(f, 6), 0);
    assert_true(peer_of(&node_of(f, 0)->peers, node_rig_id(2))->slowness.late);
    assert_true(peer_of(&node_of(f, 1)->peers, node_rig_id(2))->slowness.late);
}

static void test_a_steady_delay_becomes_the_distance(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 3, 2, 0);
    f->rig.delay_ms = FAR_MS;
    assert_int_equal(slow_within(f, 6), 1U << 2);
    node_rig_run(&f->rig, 620000);
    assert_int_equal(slow_within(f, 6), 0);
}

/* Stops the last of three machines for 400 ms, while the others send it a copy each. */
static void pause_last(struct fixture *f, unsigned running_ms)
{
    char key[NODE_RIG_KEY_SIZE];

    f->rig.machines[2].frozen = true;
    for (unsigned i = 0; i < 2; i++) {
        (void)snprintf(key, sizeof(key), "k%u", f->rig.requests);
        (void)node_rig_put(&f->rig, i, key, text("v"), NULL);
    }
    node_rig_run(&f->rig, 400);
    f->rig.machines[2].frozen = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, running_ms);
}

static void test_frequent_pauses_make_a_node_slow_and_rare_ones_do_not(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 3, 3, 0);
    for (unsigned i = 0; i < 5; i++) {
        pause_last(f, 2600);
        assert_int_equal(node_of(f, 2)->env.unfit, 0);
    }
    for (unsigned i = 0; i < 25; i++) {
        pause_last(f, 200);
        assert_true(i < 4 || node_of(f, 2)->env.unfit == UNFIT_SLOW);
    }
}

static void test_an_overloaded_node_is_not_slow(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 3, 2, 0);
    f->rig.delay_ms = FAR_MS;
    f->rig.machines[2].busy_us = 1000000;
    assert_int_equal(slow_within(f, 10), 0);
    f->rig.machines[2].busy_us = 0;
    assert_int_equal(slow_within(f, 10), 1U << 2);
}

/* A stall of the others looks the same to the node, and has usually passed by then. */
static void test_a_node_is_alone_only_after_it_has_been_cut_off_for_a_while(void **state)
{
    struct fixture *f = *state;

    form_zones(f, 3, 3, 0);
    f->rig.machines[1].frozen = f->rig.machines[2].frozen = true;
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_run(&f->rig, 3500);
    assert_int_equal(node_of(f, 0)->env.unfit, UNFIT_CUT_OFF);
    assert_false(node_of(f, 0)->peers.alone);
    node_rig_run(&f->rig, 1000);
    assert_true(node_of(f, 0)->peers.alone);
}

/* Gives machine 0 these verdicts of five members. Returns the ones that it avoids, by bit. */
static unsigned avoided_with(struct fixture *f, const unsigned verdicts[static 5])
{
    struct node *node = node_of(f, 0);
    unsigned avoided = 0;

    node->env.unfit = verdicts[0];
    for (unsigned i = 0; i < 5; i++) {
        node->cluster.members[i].meta.unfit = verdicts[i];
        peers_member(&node->peers, &node->cluster.members[i]);
    }
    peers_follow_layout(&node->peers);
    for (unsigned i = 0; i < 5; i++) {
        const struct peer *peer = peer_of(&node->peers, node_rig_id(i));

        avoided |= peer_shared_rank(&node->peers, peer) > 0 ? 1U << i : 0;
    }
    return avoided;
}

static void test_at_most_half_of_the_members_are_avoided(void **state)
{
    enum { FULL = UNFIT_DISK_FULL, SLOW = UNFIT_DISK_SLOW, CUT = UNFIT_CUT_OFF };
    struct fixture *f = *state;

    form(f, 5, 3);
    assert_int_equal(avoided_with(f, (unsigned[]){FULL, SLOW, 0, 0, 0}), 0x3);
    assert_int_equal(avoided_with(f, (unsigned[]){FULL, FULL, FULL, 0, 0}), 0);
    assert_int_equal(avoided_with(f, (unsigned[]){SLOW, SLOW, FULL | SLOW, 0, 0}), 0x4);
    assert_int_equal(avoided_with(f, (unsigned[]){FULL, CUT, CUT, UNFIT_DISK_FAILED, 0}), 0xe);
    node_rig_kill(&f->rig, 3);
    node_rig_kill(&f->rig, 4);
    node_rig_run(&f->rig, 20000);
    assert_int_equal(avoided_with(f, (unsigned[]){0, FULL, FULL, 0, 0}), 0);
}

/* Returns the milliseconds that a scan at machine 0 takes. */
static unsigned scan_ms(struct fixture *f)
{
    const uint32_t request = node_rig_ask(&f->rig, 0, RPC_SCAN, &f->options);
    unsigned ms = 0;

    for (; !node_rig_code(&f->rig, request); ms++)
        node_rig_run(&f->rig, 1);
    assert_string_equal(code(f, request), "");
    return ms;
}

static void test_a_node_that_is_behind_scans_itself_before_a_late_owner(void **state)
{
    struct fixture *f = *state;
    const struct repair *repair;

    form_zones(f, 3, 3, 0);
    (void)node_rig_put(&f->rig, 0, "k", text("v"), NULL);
    node_rig_run(&f->rig, 1000);
    node_rig_kill(&f->rig, 0);
    f->rig.no_exchange = true;
    node_rig_start(&f->rig, 0);
    node_rig_run(&f->rig, 1000);
    repair = node_of(f, 0)->replica.votes.repair;
    f->rig.machines[2].frozen = true;
    assert_in_range(scan_ms(f), HEDGE_MS, 3 * HEDGE_MS); /* It has preferred both other owners. */
    for (unsigned i = 0; i < 5; i++)
        assert_in_range(scan_ms(f), 0, HEDGE_MS / 2);
    assert_true(repair_any_behind(repair));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_distance_makes_no_node_slow),
        TEST(test_a_delay_between_all_zones_is_blamed_on_no_node),
        TEST(test_a_far_node_that_gets_late_is_slow_and_tells_its_clients),
        TEST(test_no_node_is_slow_if_most_nodes_would_then_be_unfit),
        TEST(test_a_steady_delay_becomes_the_distance),
        TEST(test_frequent_pauses_make_a_node_slow_and_rare_ones_do_not),
        TEST(test_an_overloaded_node_is_not_slow),
        TEST(test_a_node_is_alone_only_after_it_has_been_cut_off_for_a_while),
        TEST(test_at_most_half_of_the_members_are_avoided),
        TEST(test_a_node_that_is_behind_scans_itself_before_a_late_owner),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
