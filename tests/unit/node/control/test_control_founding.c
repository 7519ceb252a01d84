/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes with empty disks form no second cluster, and members find each other without seeds. */
#include "tests/unit/node/control/control_fixture.h"

enum { A, B, C, D, E, F, NOBODY };
enum {
    ROUND_TRIPS_MS = 20, /* shorter than any timer */
    QUICK_MS = 500,
    SLOW_SEED_MS = 5000,
    FORMED_MS = 8000, /* a node has stopped waiting for silent seeds */
    CHANGE_MS = 10000,
    PROBATION_MS = 70000,
};

static uint64_t first(unsigned count)
{
    return AT(count) - 1;
}

static void begin(struct control_rig *rig, unsigned founders)
{
    rig->members = founders;
    for (unsigned i = 0; i < CONTROL_RIG_MACHINES; i++)
        rig->machines[i].member = i;
}

/* The founders, and two later members that have only the first founder as their seed. */
static void grow(struct control_rig *rig, unsigned founders)
{
    control_rig_form(rig, founders);
    for (unsigned i = founders; i < founders + 2; i++) {
        rig->machines[i].joins = true;
        control_rig_start(rig, i, AT(A));
    }
    control_rig_run(rig, CHANGE_MS);
    assert_true(control_rig_united(rig, first(founders + 2)));
}

static void lose_disk(struct control_rig *rig, unsigned index)
{
    control_rig_kill(rig, index);
    buffer_fini(&rig->machines[index].file);
    rig->machines[index].generation++;
}

static void assert_waits(const struct control_rig *rig, unsigned index, const char *words)
{
    assert_null(rig->machines[index].epoch);
    if (!strstr(rig->machines[index].why, words))
        fail_msg("\"%s\" does not say \"%s\"", rig->machines[index].why, words);
}

/* The founder's name goes to the empty machine F. B and C do not call that address. */
static void grow_and_move_first(struct control_rig *rig)
{
    grow(rig, 1);
    lose_disk(rig, A);
    control_rig_copy(rig, A, F);
}

static void test_a_new_cluster_forms_quickly(void **state)
{
    struct control_rig *rig = *state;

    begin(rig, 5);
    for (unsigned i = A; i <= E; i++)
        control_rig_start(rig, i, first(5));
    control_rig_run(rig, 2 * QUICK_MS);
    assert_true(control_rig_united(rig, first(5)));
}

static void test_so_does_a_node_that_has_nobody_to_ask(void **state)
{
    struct control_rig *rig = *state;

    begin(rig, 1);
    for (uint64_t seeds = 0; seeds <= AT(A); seeds++) {
        control_rig_start(rig, A, seeds);
        control_rig_run(rig, QUICK_MS);
        assert_true(rig->machines[A].serving);
        lose_disk(rig, A);
    }
}

static void test_silent_seeds_delay_a_new_cluster_for_some_seconds(void **state)
{
    struct control_rig *rig = *state;

    begin(rig, 1);
    control_rig_start(rig, A, first(3));
    control_rig_run(rig, SLOW_SEED_MS);
    assert_waits(rig, A, "an answer from the seed 10.0.0.1:7000");
    control_rig_run(rig, FORMED_MS - SLOW_SEED_MS);
    assert_true(rig->machines[A].serving);
}

static void test_a_slow_seed_is_waited_for(void **state)
{
    struct control_rig *rig = *state;

    grow_and_move_first(rig);
    rig->machines[B].deaf_to = AT(F);
    control_rig_start(rig, F, AT(F) | AT(B));
    control_rig_run(rig, SLOW_SEED_MS);
    rig->machines[B].deaf_to = 0;
    control_rig_run(rig, CHANGE_MS);
    assert_waits(rig, F, "shoal replace");
    assert_int_equal(control_rig_ask(rig, B, RPC_REPLACE, "n0 n0", 0), 0);
    control_rig_run(rig, CHANGE_MS);
    assert_true(control_rig_united(rig, AT(B) | AT(C) | AT(F)));
}

static void test_founders_that_find_each_other_still_ask_all_seeds(void **state)
{
    struct control_rig *rig = *state;
    const uint64_t moved = first(3) << 10;

    grow(rig, 3);
    rig->machines[D].deaf_to = moved;
    for (unsigned i = A; i <= C; i++) {
        lose_disk(rig, i);
        control_rig_copy(rig, i, 10 + i);
        control_rig_start(rig, 10 + i, moved | AT(D) | AT(NOBODY));
    }
    control_rig_run(rig, SLOW_SEED_MS);
    rig->machines[D].deaf_to = 0;
    control_rig_run(rig, CHANGE_MS);
    for (unsigned i = A; i <= C; i++)
        assert_waits(rig, 10 + i, "shoal replace");
}

static void test_later_members_call_founders_that_are_their_own_only_seeds(void **state)
{
    struct control_rig *rig = *state;

    grow(rig, 3);
    for (unsigned i = A; i <= C; i++) {
        control_rig_stop(rig, i);
        lose_disk(rig, i);
    }
    control_rig_run(rig, CHANGE_MS);
    for (unsigned i = A; i <= C; i++)
        control_rig_start(rig, i, first(3));
    control_rig_run(rig, CHANGE_MS);
    for (unsigned i = A; i <= C; i++)
        assert_waits(rig, i, "shoal replace");
}

static void test_a_refused_link_makes_them_call_before_gossip_misses_the_founder(void **state)
{
    struct control_rig *rig = *state;

    grow(rig, 1);
    lose_disk(rig, A);
    control_rig_start(rig, A, AT(A));
    control_rig_refuse(rig, B, A);
    control_rig_run(rig, ROUND_TRIPS_MS);
    assert_waits(rig, A, "shoal replace");
}

static void test_a_node_that_asks_to_join_is_told_what_it_waits_for(void **state)
{
    struct control_rig *rig = *state;

    grow(rig, 3);
    assert_int_equal(control_rig_ask(rig, A, RPC_REMOVE, "n4", 0), 0);
    control_rig_run(rig, CHANGE_MS);
    assert_non_null(strstr(rig->machines[E].why, "an empty data_dir, and it joins by itself"));

    /* Nobody is added while D has lost its disk. Gossip still shows the removed namesake of E. */
    for (unsigned i = D; i <= E; i++) {
        lose_disk(rig, i);
        rig->machines[i].joins = true;
    }
    control_rig_start(rig, D, AT(A));
    control_rig_run(rig, CHANGE_MS);
    control_rig_start(rig, E, AT(A));
    control_rig_run(rig, CHANGE_MS);
    assert_waits(rig, D, "run `shoal replace n3 n3`");
    assert_waits(rig, E, "has asked to join");
    assert_int_equal(control_rig_ask(rig, A, RPC_REPLACE, "n3 n3", 0), 0);
    control_rig_run(rig, CHANGE_MS);
    assert_true(control_rig_united(rig, first(5)));
}

static void test_a_node_remembers_its_cluster_when_that_goes_down(void **state)
{
    struct control_rig *rig = *state;

    grow_and_move_first(rig);
    control_rig_start(rig, F, AT(B));
    control_rig_run(rig, QUICK_MS);
    control_rig_stop(rig, B);
    control_rig_stop(rig, C);
    control_rig_run(rig, PROBATION_MS);
    assert_waits(rig, F, "has a member of this name");
}

/* B and C are down for so long that A forms a second cluster. */
static void form_again(struct control_rig *rig, uint64_t seeds, uint64_t ms)
{
    grow(rig, 1);
    control_rig_kill(rig, B);
    control_rig_kill(rig, C);
    lose_disk(rig, A);
    control_rig_start(rig, A, seeds);
    control_rig_run(rig, ms);
    assert_true(rig->machines[A].serving);
}

static void assert_gives_way(struct control_rig *rig)
{
    control_rig_start(rig, B, first(3));
    control_rig_run(rig, 3 * QUICK_MS);
    assert_false(rig->machines[A].serving);
    assert_true(rig->machines[A].stays_out);
    assert_non_null(strstr(rig->machines[A].why, "the cluster of n1 has a member of its name"));
    assert_true(rig->machines[B].serving);
}

static void test_a_second_cluster_gives_way_to_a_seed_at_any_time(void **state)
{
    form_again(*state, first(3), PROBATION_MS);
    assert_gives_way(*state);
}

static void test_a_young_one_gives_way_to_any_member_even_after_a_restart(void **state)
{
    struct control_rig *rig = *state;

    form_again(rig, AT(A), FORMED_MS);
    assert_gives_way(rig);
    control_rig_run(rig, PROBATION_MS);
    control_rig_kill(rig, A);
    control_rig_kill(rig, B);
    control_rig_start(rig, A, AT(A));
    assert_gives_way(rig);
}

static void test_a_forgotten_machine_does_not_stop_a_cluster_in_use(void **state)
{
    struct control_rig *rig = *state;

    form_again(rig, AT(A), PROBATION_MS);
    control_rig_start(rig, B, first(3));
    control_rig_run(rig, CHANGE_MS);
    assert_true(rig->machines[A].met & AT(B));
    assert_true(rig->machines[A].serving);
}

static void test_clusters_with_the_same_names_do_not_stop_each_other(void **state)
{
    struct control_rig *rig = *state;

    control_rig_form(rig, 2);
    for (unsigned i = C; i <= D; i++) {
        rig->machines[i].member = i - C;
        rig->machines[i].generation = 1;
        control_rig_start(rig, i, AT(C));
    }
    control_rig_run(rig, FORMED_MS);
    control_rig_kill(rig, D);
    control_rig_start(rig, D, AT(A) | AT(C));
    control_rig_run(rig, CHANGE_MS);
    assert_true(rig->machines[A].met & AT(D));
    for (unsigned i = A; i <= D; i++)
        assert_true(rig->machines[i].serving);
}

static void restart_without_seeds(struct control_rig *rig, uint64_t machines)
{
    for (unsigned i = A; i < NOBODY; i++)
        control_rig_kill(rig, i);
    for (unsigned i = A; i < NOBODY; i++)
        if (machines & AT(i))
            control_rig_start(rig, i, AT(NOBODY));
    control_rig_run(rig, QUICK_MS);
}

static void test_restarted_members_need_no_seed(void **state)
{
    struct control_rig *rig = *state;

    grow(rig, 1);
    restart_without_seeds(rig, AT(B) | AT(C));
    assert_true(control_rig_united(rig, AT(B) | AT(C)));
}

static void test_they_know_the_new_address_of_a_member(void **state)
{
    struct control_rig *rig = *state;

    control_rig_form(rig, 2);
    control_rig_stop(rig, B);
    control_rig_copy(rig, B, C);
    control_rig_start(rig, C, AT(A));
    control_rig_run(rig, QUICK_MS * 2);
    /* C has not settled yet, so it calls nobody after its restart. */
    restart_without_seeds(rig, AT(A) | AT(C));
    control_rig_run(rig, SLOW_SEED_MS);
    assert_true(control_rig_united(rig, AT(A) | AT(C)));
}

static void test_a_copy_does_not_call_the_addresses_of_the_original(void **state)
{
    struct control_rig *rig = *state;

    control_rig_form(rig, 3);
    control_rig_stop(rig, A);
    control_rig_copy(rig, A, D);
    for (unsigned start = 0; start < 2; start++) {
        control_rig_start(rig, D, AT(D) | AT(E));
        control_rig_run(rig, CHANGE_MS);
        assert_int_equal(rig->machines[D].met, AT(D));
        control_rig_kill(rig, D);
    }
}

static void test_a_copy_at_the_address_of_another_member_is_not_admitted(void **state)
{
    struct control_rig *rig = *state;

    control_rig_form(rig, 3);
    control_rig_copy(rig, B, C);
    restart_without_seeds(rig, AT(A) | AT(C));
    control_rig_run(rig, CHANGE_MS);
    assert_int_equal(rig->machines[A].met, AT(A));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_new_cluster_forms_quickly),
        TEST(test_so_does_a_node_that_has_nobody_to_ask),
        TEST(test_silent_seeds_delay_a_new_cluster_for_some_seconds),
        TEST(test_a_slow_seed_is_waited_for),
        TEST(test_founders_that_find_each_other_still_ask_all_seeds),
        TEST(test_later_members_call_founders_that_are_their_own_only_seeds),
        TEST(test_a_refused_link_makes_them_call_before_gossip_misses_the_founder),
        TEST(test_a_node_that_asks_to_join_is_told_what_it_waits_for),
        TEST(test_a_node_remembers_its_cluster_when_that_goes_down),
        TEST(test_a_second_cluster_gives_way_to_a_seed_at_any_time),
        TEST(test_a_young_one_gives_way_to_any_member_even_after_a_restart),
        TEST(test_a_forgotten_machine_does_not_stop_a_cluster_in_use),
        TEST(test_clusters_with_the_same_names_do_not_stop_each_other),
        TEST(test_restarted_members_need_no_seed),
        TEST(test_they_know_the_new_address_of_a_member),
        TEST(test_a_copy_does_not_call_the_addresses_of_the_original),
        TEST(test_a_copy_at_the_address_of_another_member_is_not_admitted),
    };
#undef TEST

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
