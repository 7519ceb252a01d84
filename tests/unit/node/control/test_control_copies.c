/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies of a cluster stay apart from it, and nodes that only moved get back in. */
#include "node/metrics/metrics.h"
#include "tests/unit/node/control/control_fixture.h"

enum { A, B, C, COPY_A, COPY_B, COPY_C };
enum {
    ORIGINALS = AT(A) | AT(B) | AT(C),
    COPIES = AT(COPY_A) | AT(COPY_B) | AT(COPY_C),
    ROUND_TRIPS_MS = 12, /* shorter than any timer */
    SETTLE_MS = 20000,
    CERTAIN_MS = 150000,
};

static struct control_rig *form_and_copy(struct control_rig *rig)
{
    control_rig_form(rig, 3);
    for (unsigned i = A; i <= C; i++)
        control_rig_copy(rig, i, COPY_A + i);
    return rig;
}

/* The first copy has a seed left over, and meets it before the other copies. */
static void start_copies(struct control_rig *rig)
{
    control_rig_start(rig, COPY_A, AT(B) | AT(COPY_C));
    control_rig_run(rig, 300);
    control_rig_start(rig, COPY_B, COPIES);
    control_rig_start(rig, COPY_C, COPIES);
    control_rig_run(rig, SETTLE_MS);
}

static void assert_apart(const struct control_rig *rig)
{
    for (unsigned i = A; i <= C; i++) {
        assert_int_equal(rig->machines[i].met & COPIES, 0);
        assert_int_equal(rig->machines[COPY_A + i].met & ORIGINALS, 0);
    }
}

static uint64_t duplicates_of(const struct control_rig *rig, unsigned machine)
{
    struct metrics metrics = {0};

    control_metrics(rig->machines[machine].control, &metrics);
    return metrics.gossip.duplicates;
}

static void test_a_copy_with_a_seed_of_the_original_never_serves(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    start_copies(rig);
    assert_apart(rig);
    assert_true(rig->machines[COPY_A].stays_out);
    assert_false(rig->machines[COPY_A].ever_served);
    assert_true(control_rig_united(rig, ORIGINALS));
    assert_true(control_rig_united(rig, AT(COPY_B) | AT(COPY_C)));
    assert_true(duplicates_of(rig, A) > 0);
}

static void test_the_same_holds_behind_address_translation(void **state)
{
    struct control_rig *rig = *state;

    rig->translates = true;
    test_a_copy_with_a_seed_of_the_original_never_serves(state);
}

static void test_a_known_copy_does_not_join_after_a_power_failure(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    start_copies(rig);
    for (unsigned i = A; i <= COPY_C; i++)
        control_rig_kill(rig, i);
    control_rig_start(rig, B, ORIGINALS);
    start_copies(rig);
    assert_apart(rig);
}

static void test_copies_stay_apart_when_a_firewall_opens_later(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    rig->machines[B].deaf_to = COPIES;
    start_copies(rig);
    rig->machines[B].deaf_to = 0;
    control_rig_run(rig, SETTLE_MS);
    for (unsigned i = A; i <= C; i++) { /* each original is down once, and a newcomer once */
        assert_apart(rig);
        control_rig_stop(rig, i);
        control_rig_run(rig, SETTLE_MS);
        control_rig_start(rig, i, ORIGINALS);
        control_rig_run(rig, SETTLE_MS);
    }
    assert_apart(rig);
    assert_true(control_rig_united(rig, ORIGINALS));
    assert_true(control_rig_united(rig, COPIES));
}

static void test_copies_stay_apart_while_an_original_is_down(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    control_rig_stop(rig, A);
    start_copies(rig);
    assert_true(control_rig_united(rig, COPIES));
    control_rig_run(rig, CERTAIN_MS);
    control_rig_stop(rig, COPY_B);
    control_rig_stop(rig, COPY_C);
    control_rig_run(rig, SETTLE_MS);
    assert_apart(rig);
}

static void test_a_copy_that_cannot_reach_its_original_stays_out(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    rig->machines[A].deaf_to = COPIES;
    control_rig_start(rig, COPY_A, AT(B));
    control_rig_run(rig, CERTAIN_MS);
    assert_apart(rig);
    assert_false(rig->machines[COPY_A].ever_served);
    assert_true(rig->machines[COPY_A].stays_out);
}

static void test_gossip_that_reaches_a_copy_by_accident_is_ignored(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    control_rig_kill(rig, C); /* a copy of B gets its address */
    control_rig_copy(rig, B, C);
    control_rig_start(rig, C, AT(COPY_A));
    control_rig_start(rig, COPY_A, AT(C));
    control_rig_run(rig, SETTLE_MS);
    assert_true(control_rig_united(rig, AT(A) | AT(B)));
    assert_true(control_rig_united(rig, AT(COPY_A) | AT(C)));
}

static void test_an_original_returns_when_the_copy_in_its_place_has_ended(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    control_rig_stop(rig, A);
    control_rig_start(rig, COPY_A, ORIGINALS);
    control_rig_run(rig, SETTLE_MS);
    control_rig_start(rig, A, ORIGINALS);
    control_rig_run(rig, 1000);
    assert_true(rig->machines[A].stays_out);
    assert_true(control_rig_united(rig, AT(COPY_A) | AT(B) | AT(C)));
    control_rig_stop(rig, COPY_A);
    control_rig_kill(rig, A);
    control_rig_start(rig, A, ORIGINALS);
    control_rig_run(rig, SETTLE_MS);
    assert_true(control_rig_united(rig, ORIGINALS));
}

static void test_a_start_after_a_power_failure_waits_for_no_timer(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    for (unsigned i = A; i <= C; i++)
        control_rig_kill(rig, i);
    for (unsigned i = A; i <= C; i++) {
        control_rig_start(rig, i, ORIGINALS);
        assert_true(rig->machines[i].serving);
        control_rig_run(rig, ROUND_TRIPS_MS);
        assert_true(control_rig_united(rig, AT(i + 1) - 1));
    }
}

static void test_nor_does_it_if_all_addresses_are_new(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    for (unsigned i = A; i <= C; i++) {
        control_rig_kill(rig, i);
        control_rig_start(rig, COPY_A + i, COPIES);
    }
    control_rig_run(rig, ROUND_TRIPS_MS);
    assert_true(control_rig_united(rig, COPIES));
    control_rig_run(rig, SETTLE_MS);
    control_rig_kill(rig, COPY_A); /* the new address is its home now */
    control_rig_start(rig, COPY_A, COPIES);
    assert_true(rig->machines[COPY_A].serving);
}

static void test_nodes_move_after_a_stop_and_after_a_crash(void **state)
{
    struct control_rig *rig = form_and_copy(*state);

    control_rig_stop(rig, A);
    control_rig_start(rig, COPY_A, ORIGINALS);
    control_rig_run(rig, ROUND_TRIPS_MS);
    assert_true(control_rig_united(rig, AT(COPY_A) | AT(B) | AT(C)));
    control_rig_kill(rig, B);
    control_rig_start(rig, COPY_B, ORIGINALS);
    control_rig_run(rig, 6000);
    assert_true(control_rig_united(rig, AT(COPY_A) | AT(COPY_B) | AT(C)));
    assert_int_equal(duplicates_of(rig, COPY_B), 0);
}

static void test_a_view_of_several_datagrams_is_checked_whole(void **state)
{
    enum { MEMBERS = 45 };
    struct control_rig *rig = *state;

    control_rig_form(rig, MEMBERS);
    for (unsigned i = MEMBERS; i < CONTROL_RIG_MACHINES; i++) {
        control_rig_copy(rig, i - MEMBERS, i);
        control_rig_start(rig, i, AT(A));
        control_rig_run(rig, 100);
        assert_false(rig->machines[i].ever_served);
        assert_true(rig->machines[i].stays_out);
    }
    control_rig_kill(rig, B);
    control_rig_start(rig, B, AT(A));
    control_rig_run(rig, ROUND_TRIPS_MS);
    assert_true(control_rig_united(rig, AT(MEMBERS) - 1));
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_a_copy_with_a_seed_of_the_original_never_serves),
        TEST(test_the_same_holds_behind_address_translation),
        TEST(test_a_known_copy_does_not_join_after_a_power_failure),
        TEST(test_copies_stay_apart_when_a_firewall_opens_later),
        TEST(test_copies_stay_apart_while_an_original_is_down),
        TEST(test_a_copy_that_cannot_reach_its_original_stays_out),
        TEST(test_gossip_that_reaches_a_copy_by_accident_is_ignored),
        TEST(test_an_original_returns_when_the_copy_in_its_place_has_ended),
        TEST(test_a_start_after_a_power_failure_waits_for_no_timer),
        TEST(test_nor_does_it_if_all_addresses_are_new),
        TEST(test_nodes_move_after_a_stop_and_after_a_crash),
        TEST(test_a_view_of_several_datagrams_is_checked_whole),
    };
#undef TEST

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
