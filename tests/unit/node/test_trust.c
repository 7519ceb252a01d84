/* SPDX-License-Identifier: Apache-2.0
 *
 * Which starts let a node vote on registers at once, and which need a comparison first. */
#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

enum { A, B, C, SETTLE_MS = 2000 };
enum evidence { AS_IT_WAS = 0, REBOOTED = 1, STATE_COPIED = 2, LOG_COPIED = 4, TRUSTED = 8 };

static unsigned evidence;

static void configure(struct node_config *config)
{
    if (evidence & REBOOTED)
        strcpy(config->boot_id, "another");
    config->seed = config->run; /* the rig would draw the same incarnation again */
    config->state_copied = evidence & STATE_COPIED;
    config->log_copied = evidence & LOG_COPIED;
    config->trust_store = evidence & TRUSTED;
}

static struct replica *replica_of(struct fixture *f, unsigned machine)
{
    return &f->rig.machines[machine].node->replica;
}

/* All partitions must agree. */
static bool votes(struct fixture *f, unsigned machine)
{
    const struct replica *replica = replica_of(f, machine);
    struct store_key key = {.space = STORE_OWN};
    const bool first = replica_votes_on_registers(replica, &key);

    while (++key.partition < replica->env->config.partitions)
        assert_int_equal(replica_votes_on_registers(replica, &key), first);
    return first;
}

static void stop_node(struct fixture *f, unsigned machine)
{
    node_rig_feed(&f->rig, machine, &(struct event){.kind = EVENT_STOP});
    node_rig_run(&f->rig, 500);
    assert_true(f->rig.machines[machine].stopped);
    node_rig_kill(&f->rig, machine);
}

static void start(struct fixture *f, unsigned machine, unsigned found)
{
    evidence = found;
    f->rig.configure = configure;
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, SETTLE_MS);
}

static void kill_and_start(struct fixture *f, unsigned machine, unsigned found)
{
    node_rig_kill(&f->rig, machine);
    start(f, machine, found);
}

static struct fixture *formed_without_a(void **state)
{
    form(*state, 3, 3);
    node_rig_kill(&((struct fixture *)*state)->rig, A);
    return *state;
}

static enum distrust distrust_of(struct fixture *f, unsigned machine)
{
    enum distrust why;

    return trust_waiting(replica_of(f, machine), &why) > 0 ? why : DISTRUST_NONE;
}

/* B is left stopped, on a snapshot from before its last run. C has seen that run. */
static void roll_back_b(struct fixture *f)
{
    struct disk snapshot;

    disk_init(&snapshot, 1);
    stop_node(f, B);
    disk_copy(&snapshot, &f->rig.machines[B].disk);
    start(f, B, AS_IT_WAS);
    stop_node(f, B);
    disk_copy(&f->rig.machines[B].disk, &snapshot);
    disk_fini(&snapshot);
}

static void test_a_rolling_restart_with_an_owner_down_keeps_the_votes(void **state)
{
    struct fixture *f = formed_without_a(state);

    for (unsigned machine = B; machine <= C; machine++) {
        assert_true(votes(f, machine));
        kill_and_start(f, machine, AS_IT_WAS);
        assert_true(votes(f, machine));
        stop_node(f, machine);
        start(f, machine, REBOOTED | LOG_COPIED); /* a container runtime has run chown */
        assert_true(votes(f, machine));
    }
}

static void test_restarts_without_peers_lose_no_trust(void **state)
{
    struct fixture *f = formed_without_a(state);

    stop_node(f, C);
    for (unsigned i = 0; i < 3; i++)
        kill_and_start(f, B, AS_IT_WAS);
    start(f, C, AS_IT_WAS);
    assert_true(votes(f, B) && votes(f, C));
}

static void test_a_doubtful_start_waits_for_all_owners_and_only_with_registers(void **state)
{
    static const unsigned found[] = {STATE_COPIED, LOG_COPIED, REBOOTED};
    static const enum distrust why[] = {DISTRUST_COPIED, DISTRUST_COPIED, DISTRUST_CRASHED};
    struct fixture *f = formed_without_a(state);

    for (unsigned i = 0; i < ARRAY_SIZE(found); i++) {
        kill_and_start(f, B, found[i]);
        assert_false(votes(f, B));
        assert_int_equal(distrust_of(f, B), why[i]);
        assert_false(replica_of(f, B)->votes.catching_up);
        stop_node(f, B);
        start(f, B, AS_IT_WAS);
        assert_false(votes(f, B));
        start(f, A, AS_IT_WAS);
        assert_true(votes(f, B));
        node_rig_kill(&f->rig, A);
        kill_and_start(f, B, AS_IT_WAS);
        assert_true(votes(f, B));
    }
}

static void test_a_member_remembers_a_later_start_beyond_restarts_of_both(void **state)
{
    struct fixture *f = formed_without_a(state);

    roll_back_b(f);
    stop_node(f, C);
    for (unsigned i = 0; i < 3; i++)
        kill_and_start(f, B, AS_IT_WAS);
    assert_true(votes(f, B)); /* alone it is no majority */
    const uint64_t losses = replica_of(f, B)->votes.losses;

    start(f, C, AS_IT_WAS);
    assert_int_equal(distrust_of(f, B), DISTRUST_OLDER);
    assert_true(replica_of(f, B)->votes.losses > losses);
    kill_and_start(f, B, AS_IT_WAS);
    assert_false(votes(f, B));
    start(f, A, AS_IT_WAS);
    assert_true(votes(f, B));
    node_rig_kill(&f->rig, A);
    kill_and_start(f, B, AS_IT_WAS);
    assert_true(votes(f, B));
}

static void test_the_operator_can_vouch_for_one_start_but_not_for_a_wiped_store(void **state)
{
    struct fixture *f = formed_without_a(state);

    kill_and_start(f, B, REBOOTED | TRUSTED);
    assert_true(votes(f, B));
    kill_and_start(f, B, STATE_COPIED);
    assert_false(votes(f, B));
    node_rig_kill(&f->rig, B);
    disk_wipe(&f->rig.machines[B].disk);
    f->rig.machines[B].wipes++;
    start(f, B, TRUSTED);
    node_rig_run(&f->rig, 10000);
    assert_false(votes(f, B));
    assert_int_equal(distrust_of(f, B), DISTRUST_LOST);
}

static void test_fetched_records_are_synced_before_the_vote(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    f->rig.no_exchange = true;
    node_rig_kill(&f->rig, B);
    assert_string_equal(code(f, node_rig_put(&f->rig, A, "k", text("v"), NULL)), "");
    start(f, B, STATE_COPIED);
    f->rig.machines[B].writes_stall = true;
    f->rig.no_exchange = false;
    (void)node_rig_put(&f->rig, A, "l", text("v"), NULL);
    for (unsigned i = 0; i < 200 && repair_untrusted_count(replica_of(f, B)->votes.repair) > 0; i++)
        node_rig_run(&f->rig, 100);
    assert_int_equal(repair_untrusted_count(replica_of(f, B)->votes.repair), 0);
    assert_false(votes(f, B));
    assert_int_equal(distrust_of(f, B), DISTRUST_COPIED); /* the status must not claim a vote */
    f->rig.machines[B].writes_stall = false;
    node_rig_release(&f->rig);
    assert_true(votes(f, B));
    assert_int_equal(distrust_of(f, B), DISTRUST_NONE);
}

static void test_the_removal_of_a_lost_owner_ends_the_wait(void **state)
{
    const struct rpc_options lost = {
        .set = RPC_OPTION_LOST | RPC_OPTION_FORCE, .lost = true, .force = true};
    CLEANUP(buffer_fini) struct buffer names = {0};
    struct fixture *f = *state;

    form(f, 3, 3);
    pack_array(&names, 1);
    pack_str(&names, f->rig.machines[A].node->env.config.name);
    node_rig_kill(&f->rig, A);
    kill_and_start(f, B, REBOOTED);
    node_rig_run(&f->rig, 10000);
    assert_false(votes(f, B));
    assert_string_equal(
        code(f, node_rig_command(&f->rig, C, RPC_REMOVE, buffer_bytes(&names), &lost)), "");
    node_rig_run(&f->rig, SETTLE_MS);
    assert_true(votes(f, B));
}

static void test_an_only_owner_always_votes(void **state)
{
    struct fixture *f = *state;

    form(f, 1, 3);
    node_rig_kill(&f->rig, A);
    evidence = REBOOTED | STATE_COPIED;
    f->rig.configure = configure;
    node_rig_start(&f->rig, A);
    assert_true(votes(f, A));
    node_rig_run(&f->rig, SETTLE_MS);
    assert_true(votes(f, A));
}

static void test_a_rolling_restart_waits_for_the_votes_unless_a_member_is_away(void **state)
{
    struct fixture *f = formed_without_a(state);

    kill_and_start(f, B, REBOOTED);
    node_rig_run(&f->rig, 10000);
    assert_null(node_lacks(f->rig.machines[B].node));
    f->rig.no_exchange = true;
    start(f, A, AS_IT_WAS);
    assert_non_null(node_lacks(f->rig.machines[B].node));
    assert_non_null(strstr(node_lacks(f->rig.machines[B].node), "registers"));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_rolling_restart_with_an_owner_down_keeps_the_votes),
        TEST(test_restarts_without_peers_lose_no_trust),
        TEST(test_a_doubtful_start_waits_for_all_owners_and_only_with_registers),
        TEST(test_a_member_remembers_a_later_start_beyond_restarts_of_both),
        TEST(test_the_operator_can_vouch_for_one_start_but_not_for_a_wiped_store),
        TEST(test_fetched_records_are_synced_before_the_vote),
        TEST(test_the_removal_of_a_lost_owner_ends_the_wait),
        TEST(test_an_only_owner_always_votes),
        TEST(test_a_rolling_restart_waits_for_the_votes_unless_a_member_is_away),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
