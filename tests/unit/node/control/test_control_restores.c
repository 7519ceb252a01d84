/* SPDX-License-Identifier: Apache-2.0
 *
 * Controls whose data directory is old or lost find the present epoch. */
#include "node/control/machine.h"
#include "node/control/store_fate.h"
#include "node/store/state_file.h"
#include "tests/unit/node/control/epochs_fixture.h"

#include <stdio.h>

static void pass_epochs(struct control_rig *rig, unsigned count)
{
    uint64_t end = number_at(rig, A) + count;

    for (unsigned i = 0; i < count; i++)
        ask(rig, RPC_HOLD, "1", 0);
    assert_int_equal(number_at(rig, A), end);
}

static bool sets_aside(const struct control_rig *rig, unsigned index, const struct epoch *of_store)
{
    CLEANUP(buffer_fini) struct buffer layout = {0};
    CLEANUP(buffer_fini) struct buffer epoch = {0};
    CLEANUP(buffer_fini) struct buffer file = {0};
    const struct kept_cluster kept = kept_cluster_read(buffer_bytes(&rig->machines[index].file), 0);
    struct store_facts facts;

    layout_encode(of_store->from, &layout);
    if (of_store->number > 1) /* else as a version without epochs */
        epoch_encode(of_store, &epoch);
    state_file_encode(
        &(struct state_file){.layout = buffer_bytes(&layout), .epoch = buffer_bytes(&epoch)},
        &file);
    small_file_end(&file);
    facts = store_facts_of(&kept, buffer_bytes(&file));
    return store_decide_fate(&facts) == STORE_SET_ASIDE;
}

static void restore(struct control_rig *rig, unsigned index)
{
    control_rig_kill(rig, index);
    control_rig_copy(rig, SHELF + index, index);
    control_rig_start(rig, index, ABC);
}

static void test_a_store_is_outdated_after_three_epochs(void **state)
{
    struct control_rig *rig = form(state, 3);

    for (unsigned round = 0; round < 2; round++) {
        CLEANUP(epoch_freep) struct epoch *old = epoch_ref(rig->machines[C].epoch);

        pass_epochs(rig, 2);
        assert_false(sets_aside(rig, C, old));
        pass_epochs(rig, 1);
        assert_true(sets_aside(rig, C, old));
    }
}

static void test_the_only_copy_is_never_set_aside(void **state)
{
    struct control_rig *rig = *state;
    CLEANUP(epoch_freep) struct epoch *old = NULL;

    rig->n_max = 1;
    old = epoch_ref(form(state, 3)->machines[C].epoch);
    pass_epochs(rig, 5);
    assert_false(sets_aside(rig, C, old));
}

static void test_an_old_directory_restarts_in_the_present_epoch(void **state)
{
    struct control_rig *rig = form(state, 3);
    CLEANUP(epoch_freep) struct epoch *old = epoch_ref(rig->machines[C].epoch);

    control_rig_copy(rig, C, SHELF + C);
    pass_epochs(rig, 4);
    restore(rig, C);
    assert_false(sets_aside(rig, C, old));
    control_rig_run(rig, 2000);
    assert_true(is_settled(rig, ABC));
    assert_true(sets_aside(rig, C, old));
    pass_epochs(rig, 1);
}

static void restore_old_backups(struct control_rig *rig, unsigned first, unsigned last)
{
    for (unsigned i = first; i <= last; i++)
        control_rig_copy(rig, i, SHELF + i);
    pass_epochs(rig, 4);
    for (unsigned i = first; i <= last; i++)
        restore(rig, i);
    control_rig_run(rig, DEAD_MS);
}

static void test_a_backup_of_mixed_ages_keeps_a_copy_of_every_partition(void **state)
{
    struct control_rig *rig = form(state, 5);
    CLEANUP(epoch_freep) struct epoch *old = epoch_ref(rig->machines[C].epoch);

    restore_old_backups(rig, B, E);
    assert_true(is_settled(rig, ABC | AT(D) | AT(E)));
    for (unsigned i = B; i <= E; i++) /* each has partitions that A lacks */
        assert_false(sets_aside(rig, i, old));
}

/* B and C have kept their old stores. D's backup may have writes that theirs lack. */
static void test_a_kept_old_store_does_not_count_as_up_to_date(void **state)
{
    struct control_rig *rig = form(state, 4);
    CLEANUP(epoch_freep) struct epoch *old = epoch_ref(rig->machines[D].epoch);

    restore_old_backups(rig, B, D);
    restore(rig, D);
    control_rig_run(rig, DEAD_MS);
    assert_true(is_settled(rig, ABC | AT(D)));
    assert_false(sets_aside(rig, D, old));
}

static void test_a_lost_directory_needs_one_member_or_all_during_a_change(void **state)
{
    struct control_rig *rig = form(state, 3);

    pass_epochs(rig, 4);
    lose(rig, B);
    for (unsigned changing = 0; changing < 2; changing++) {
        control_rig_kill(rig, C);
        buffer_fini(&rig->machines[C].file);
        start(rig, C);
        assert_int_equal(rig->machines[C].ever_served, !changing);
        ask(rig, RPC_WEIGHT, "n0 2", 0);
    }
    start(rig, B);
    assert_true(is_settled(rig, ABC));
}

/* Otherwise they would count as its agreement, and replace what its present run has announced. */
static void test_late_datagrams_of_an_earlier_run_are_not_believed(void **state)
{
    struct control_rig *rig = form(state, 2);
    CLEANUP(effects_fini) struct effects late = {0};

    control_rig_copy(rig, B, SHELF + B);
    assert_int_equal(control_rig_ask(rig, B, RPC_WEIGHT, "n0 2", 0), RPC_OK);
    late = rig->sent;
    rig->sent = (struct effects){0};
    restore(rig, B);
    control_rig_run(rig, SOON_MS);
    control_rig_kill(rig, B);
    for (unsigned i = 0; i < late.count; i++)
        effects_add(&rig->sent, &late.at[i], effect_bytes(&late, &late.at[i]));
    control_rig_run(rig, 2);
    ask(rig, RPC_WEIGHT, "n0 2", 0);
    assert_int_equal(number_at(rig, A), 1);
}

static void disturb(struct control_rig *rig)
{
    unsigned index = (unsigned)prng_below(&rig->prng, F),
             draw = (unsigned)prng_below(&rig->prng, 16);
    struct control_rig_machine *machine = &rig->machines[index];
    char words[16];

    (void)snprintf(words, sizeof(words), "n%u %u", index, draw);
    if (!machine->control) {
        control_rig_start(rig, index, ABC);
    } else if (draw < 7) {
        (void)control_rig_ask(rig, index, draw == 6 ? RPC_CANCEL : RPC_WEIGHT, words, 0);
    } else if (draw < 13) {
        machine->deaf_to = draw == 7 ? prng_next(&rig->prng) : 0;
    } else if (draw == 13 || index != E) {
        control_rig_copy(rig, index, SHELF + index);
        control_rig_kill(rig, index);
    } else if (draw == 14) {
        restore(rig, index);
    } else {
        control_rig_kill(rig, index);
        buffer_fini(&machine->file);
    }
}

static void check_digests(const struct control_rig *rig, uint64_t *digests)
{
    for (unsigned i = A; i < E; i++) { /* E may forget an epoch that only it has entered */
        const struct epoch *epoch = rig->machines[i].epoch;

        if (epoch && !digests[epoch->number])
            digests[epoch->number] = epoch->digest;
        assert_true(!epoch || digests[epoch->number] == epoch->digest);
    }
}

static void test_members_agree_despite_crashes_splits_and_restores(void **state)
{
    enum { ROUNDS = 40, STEPS = 30, EPOCHS_MAX = 4 * ROUNDS * STEPS };
    struct control_rig *rig = form(state, F);
    uint64_t digests[EPOCHS_MAX] = {0};

    control_rig_copy(rig, E, SHELF + E);
    rig->late_percent = 60;
    for (unsigned round = 0; round < ROUNDS; round++) {
        rig->lost_percent = 5;
        for (unsigned step = 0; step < STEPS; step++) {
            disturb(rig);
            control_rig_run(rig, prng_below(&rig->prng, 80));
            check_digests(rig, digests);
        }
        rig->lost_percent = 0;
        for (unsigned i = A; i < F; i++) {
            rig->machines[i].deaf_to = 0;
            if (!rig->machines[i].control)
                start(rig, i);
        }
        for (unsigned i = 0; i < 100 && !is_settled(rig, AT(F) - 1); i++)
            control_rig_run(rig, SOON_MS);
        assert_true(is_settled(rig, AT(F) - 1));
    }
    assert_true(number_at(rig, A) > 2 * ROUNDS);
}

static void test_an_outdated_node_keeps_its_keys_and_learns_of_its_removal(void **state)
{
    struct control_rig *rig = form(state, 5);
    char why[NODE_ERROR_SIZE];

    control_rig_copy(rig, C, SHELF + C);
    pass_epochs(rig, 4);
    control_rig_kill(rig, E); /* with a change wanted, C must hear from all */
    ask(rig, RPC_ZONE, "n1 z", RPC_OPTION_FORCE);
    restore(rig, C);
    control_rig_run(rig, DEAD_MS);
    assert_false(control_allows_keys(rig->machines[C].control, (const uint32_t[]){1}, 1, why));
    assert_non_null(strstr(why, "old copy"));
    rig->machines[C].deaf_to = UINT64_MAX; /* it misses the wish, and sees only the result */
    ask(rig, RPC_REMOVE, "n2 n4", RPC_OPTION_LOST | RPC_OPTION_FORCE);
    rig->machines[C].deaf_to = 0;
    control_rig_run(rig, DEAD_MS);
    assert_non_null(strstr(rig->machines[C].control->forming, "was removed"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_store_is_outdated_after_three_epochs),
        TEST(test_the_only_copy_is_never_set_aside),
        TEST(test_an_outdated_node_keeps_its_keys_and_learns_of_its_removal),
        TEST(test_an_old_directory_restarts_in_the_present_epoch),
        TEST(test_a_backup_of_mixed_ages_keeps_a_copy_of_every_partition),
        TEST(test_a_lost_directory_needs_one_member_or_all_during_a_change),
        TEST(test_late_datagrams_of_an_earlier_run_are_not_believed),
        TEST(test_members_agree_despite_crashes_splits_and_restores),
        TEST(test_a_kept_old_store_does_not_count_as_up_to_date),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
