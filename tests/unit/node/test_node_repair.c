/* SPDX-License-Identifier: Apache-2.0
 *
 * Anti-entropy among whole nodes. No read takes part in a repair here. */
#include "proto/base/memory.h"
#include "tests/unit/node/machine_fixture.h"

#include <stdio.h>

enum { KEYS = 60, SOON_MS = 3000 };

/* Through machine 0. `value` NULL: deletes. */
static void write_all(struct fixture *f, const char *value)
{
    for (unsigned i = 0; i < KEYS; i++) {
        char key[NODE_RIG_KEY_SIZE];

        (void)snprintf(key, sizeof(key), "k%u", i);
        assert_string_equal(code(f, value ? node_rig_put(&f->rig, 0, key, text(value), NULL)
                                          : node_rig_delete(&f->rig, 0, key, NULL)),
                            "");
    }
    node_rig_run(&f->rig, 500);
}

static struct fixture *filled(void **state, unsigned nodes)
{
    form(*state, nodes, 3);
    write_all(*state, "v");
    return *state;
}

static void kill_node(struct fixture *f, unsigned machine)
{
    node_rig_kill(&f->rig, machine);
    node_rig_run(&f->rig, 100);
}

static void start_node(struct fixture *f, unsigned machine)
{
    node_rig_start(&f->rig, machine);
    node_rig_run(&f->rig, SOON_MS);
}

static void wipe_node(struct fixture *f, unsigned machine)
{
    kill_node(f, machine);
    disk_wipe(&f->rig.machines[machine].disk);
    f->rig.machines[machine].wipes++;
    start_node(f, machine);
}

static void assert_whole(struct fixture *f, unsigned machine)
{
    assert_false(node_of(f, machine)->replica.votes.catching_up);
    assert_int_equal(root_of(f, machine).hash, root_of(f, 0).hash);
}

static void test_a_returning_node_gets_the_deletes_that_it_missed(void **state)
{
    struct fixture *f = filled(state, 3);

    kill_node(f, 2);
    write_all(f, NULL);
    start_node(f, 2);
    assert_whole(f, 2);
    assert_int_equal(node_of(f, 2)->env.counters.repair_records, KEYS);
    assert_int_equal(node_of(f, 0)->env.counters.repair_records, 0);
}

/* Of four nodes one is away. The wiped one is slow, so that it can be watched. */
static void test_keys_with_one_good_copy_are_fetched_first(void **state)
{
    enum { WIPED = 1, AWAY = 3 };
    struct fixture *f = filled(state, 4);
    const struct layout *layout = node_of(f, 0)->cluster.layout;
    const unsigned away = (unsigned)layout_find(layout, node_rig_id(AWAY));
    const uint64_t keys = root_of(f, WIPED).count;
    uint64_t in_danger = 0, others = 0;
    struct merkle_source tree;

    kill_node(f, AWAY);
    kill_node(f, WIPED);
    disk_wipe(&f->rig.machines[WIPED].disk);
    f->rig.machines[WIPED].wipes++;
    node_rig_start(&f->rig, WIPED);
    node_of(f, WIPED)->env.budget.bytes_per_s = 200;
    while (node_of(f, WIPED)->env.counters.repair_records < keys / 2)
        node_rig_run(&f->rig, 100);
    tree = store_merkle_source(node_of(f, WIPED)->replica.store);
    for (unsigned p = 0; p < layout->parameters.partitions; p++)
        *(layout_owns(layout, p, away) ? &in_danger : &others) +=
            tree.sum(tree.context, merkle_partition(layout, p)).count;
    assert_in_range(others, 0, in_danger / 8);
}

static void test_the_loops_keep_the_pace_that_any_member_was_given(void **state)
{
    CLEANUP(buffer_fini) struct buffer name = {0};
    struct fixture *f = filled(state, 3);

    pack_str(&name, "gentle");
    assert_string_equal(code(f, node_rig_command(&f->rig, 1, RPC_PACE, buffer_bytes(&name), NULL)),
                        "");
    node_rig_run(&f->rig, SOON_MS);
    write_all(f, NULL);
    for (unsigned i = 0; i < 3; i++)
        assert_int_equal(budget_records(&node_of(f, i)->env.budget), 16);
}

static void test_a_returning_node_votes_and_is_asked_last(void **state)
{
    struct fixture *f = filled(state, 3);

    kill_node(f, 1);
    write_all(f, NULL);
    f->rig.no_exchange = true;
    start_node(f, 1);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k1", NULL)), "");
    set_quorum(f, RPC_OPTION_R, 1);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, "k1", &f->options)), 0);
    assert_int_equal(node_of(f, 1)->env.counters.operations[METRICS_READ][MESSAGE_DONE], 0);
    set_quorum(f, RPC_OPTION_PR, 3);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, "k1", &f->options)), "");
}

static void test_a_wiped_node_gets_its_own_partitions_and_stays_whole(void **state)
{
    struct fixture *f = filled(state, 4);
    const struct merkle_sum before = root_of(f, 2);
    uint64_t tree_bytes;

    wipe_node(f, 2);
    assert_in_range(before.count, 1, KEYS - 1);
    assert_int_equal(root_of(f, 2).hash, before.hash);
    tree_bytes = node_of(f, 2)->env.counters.repair_tree_bytes;
    node_rig_run(&f->rig, REPAIR_INTERVAL_MS);
    assert_in_range(node_of(f, 2)->env.counters.repair_tree_bytes - tree_bytes, 1,
                    100); /* roots only */
    kill_node(f, 2);
    f->rig.no_exchange = true;
    start_node(f, 2);
    assert_false(node_of(f, 2)->replica.votes.catching_up);
}

static void test_partitions_vote_that_do_not_need_a_dead_owner(void **state)
{
    static const unsigned with_dead[] = {0, 2, 3}, without[] = {0, 1, 2};
    struct fixture *f = filled(state, 4);
    char key[NODE_RIG_KEY_SIZE];

    kill_node(f, 3);
    wipe_node(f, 2);
    node_rig_key(&f->rig, with_dead, 3, 0, key);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, NULL)), "incomplete");
    node_rig_key(&f->rig, without, 3, 0, key);
    set_quorum(f, RPC_OPTION_PR, 3);
    assert_string_equal(code(f, node_rig_get(&f->rig, 0, key, &f->options)), "");
}

static void test_wiped_nodes_count_toward_r_but_not_pr(void **state)
{
    struct fixture *f = filled(state, 3);

    f->rig.no_exchange = true;
    wipe_node(f, 1);
    wipe_node(f, 2);
    assert_int_equal(node_rig_values(&f->rig, node_rig_get(&f->rig, 1, "k1", NULL)), 1);
    assert_string_equal(code(f, node_rig_get(&f->rig, 1, "never", NULL)), "incomplete");
    set_quorum(f, RPC_OPTION_PR, 2);
    assert_string_equal(code(f, node_rig_get(&f->rig, 1, "k2", &f->options)), "unavailable");
    f->rig.no_exchange = false; /* the lost questions are given up */
    node_rig_run(&f->rig, 20000);
    assert_whole(f, 1);
    assert_whole(f, 2);
}

static void test_a_strict_read_does_not_count_a_wiped_node(void **state)
{
    struct fixture *f = filled(state, 3);

    f->rig.no_exchange = true;
    kill_node(f, 2);
    write_all(f, NULL);
    wipe_node(f, 1);
    start_node(f, 2); /* it still has the deleted values */
    kill_node(f, 0);
    f->options.set |= RPC_OPTION_SLOPPY;
    f->options.sloppy = false;
    assert_string_equal(code(f, node_rig_get(&f->rig, 2, "k1", &f->options)), "unavailable");
}

static void test_a_recovery_is_persisted_only_when_its_records_are(void **state)
{
    struct fixture *f = filled(state, 3);

    f->rig.machines[2].writes_stall = true;
    wipe_node(f, 2);
    assert_true(repair_all_vote(node_of(f, 2)->replica.votes.repair) &&
                node_of(f, 2)->replica.votes.catching_up);
    f->rig.machines[2].writes_stall = false;
    node_rig_release(&f->rig);
    node_rig_run(&f->rig, 500);
    assert_whole(f, 2);
}

static void test_an_owner_whose_disk_refuses_to_read_is_not_counted_as_compared(void **state)
{
    struct fixture *f = filled(state, 3);

    f->rig.machines[0].reads_fail = f->rig.machines[1].reads_fail = true;
    wipe_node(f, 2);
    node_rig_run(&f->rig, 60000);
    assert_true(node_of(f, 2)->replica.votes.catching_up);
}

static void test_a_node_on_an_old_copy_of_its_data_directory_loses_its_votes(void **state)
{
    struct fixture *f = filled(state, 3);
    CLEANUP(mem_freep) struct disk *old = mem_alloc(sizeof(*old));

    kill_node(f, 2);
    disk_init(old, 1);
    disk_copy(old, &f->rig.machines[2].disk);
    for (unsigned run = 0; run < 2; run++) {
        start_node(f, 2);
        write_all(f, "newer");
        kill_node(f, 2);
    }
    disk_fini(&f->rig.machines[2].disk);
    f->rig.machines[2].disk = *old;
    f->rig.no_exchange = true;
    start_node(f, 2);
    assert_true(node_of(f, 2)->replica.votes.catching_up);
    f->rig.no_exchange = false;
    node_rig_run(&f->rig, 20000);
    assert_whole(f, 2);
}

static struct fixture *damaged_twice(void **state)
{
    struct fixture *f = *state;

    form(f, 3, 3);
    assert_string_equal(code(f, node_rig_put(&f->rig, 0, "k", text("precious"), NULL)), "");
    write_all(f, "v");
    for (unsigned machine = 1; machine <= 2; machine++) {
        kill_node(f, machine);
        damage(f, machine, "precious");
    }
    return f;
}

static void test_damaged_records_are_replaced_once_all_owners_answer(void **state)
{
    struct fixture *f = damaged_twice(state);

    start_node(f, 1);
    assert_false(node_of(f, 1)->replica.votes.catching_up);
    assert_int_equal(node_rig_number(&f->rig, node_rig_status(&f->rig, 1), "unreadable_keys", NULL),
                     1);
    start_node(f, 2);
    node_rig_run(&f->rig, REPAIR_INTERVAL_MS);
    assert_whole(f, 1);
    assert_whole(f, 2);
}

static bool hide_tree_of_2(void *, unsigned, unsigned to, const struct message *message)
{
    return to != 2 || message->kind != MESSAGE_EXCHANGE;
}

static void
test_a_replaced_record_costs_its_partition_the_vote_until_all_were_compared(void **state)
{
    struct fixture *f = damaged_twice(state);
    struct repair_status status;

    f->rig.filter = hide_tree_of_2;
    start_node(f, 2);
    start_node(f, 1);
    node_rig_run(&f->rig, 20000);
    repair_status(node_of(f, 1)->replica.votes.repair, &status);
    assert_int_equal(status.recovering, 1);
    assert_int_equal(root_of(f, 1).hash, root_of(f, 0).hash);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_returning_node_gets_the_deletes_that_it_missed),
        TEST(test_keys_with_one_good_copy_are_fetched_first),
        TEST(test_the_loops_keep_the_pace_that_any_member_was_given),
        TEST(test_a_returning_node_votes_and_is_asked_last),
        TEST(test_a_wiped_node_gets_its_own_partitions_and_stays_whole),
        TEST(test_partitions_vote_that_do_not_need_a_dead_owner),
        TEST(test_wiped_nodes_count_toward_r_but_not_pr),
        TEST(test_a_strict_read_does_not_count_a_wiped_node),
        TEST(test_a_recovery_is_persisted_only_when_its_records_are),
        TEST(test_an_owner_whose_disk_refuses_to_read_is_not_counted_as_compared),
        TEST(test_a_node_on_an_old_copy_of_its_data_directory_loses_its_votes),
        TEST(test_damaged_records_are_replaced_once_all_owners_answer),
        TEST(test_a_replaced_record_costs_its_partition_the_vote_until_all_were_compared),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
