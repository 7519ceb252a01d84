/* SPDX-License-Identifier: Apache-2.0
 *
 * The promise: one number names one epoch among the members that no operator has given up. Only a
 * new member may begin in another one, and it then changes over. The last two tests explore random
 * schedules; an argument gives their number. */
#include "proto/base/prng.h"
#include "ring/agreement.h"
#include "tests/unit/ring/agreement_fixture.h"

#include <stdlib.h>

static unsigned schedules = 400;

/* C enters an epoch that adds D. Before A and B hear of it, they decide to remove C. */
static void let_c_go_ahead(struct world *w)
{
    world_init(w, 3, 4);
    want(w, A, change_of(CHANGE_ADD, D, D));
    tell(w, A, B);
    assert_int_equal(w->nodes[B].epoch->number, 1); /* a majority is not enough */
    tell(w, A, C);
    tell(w, B, C);
    assert_int_equal(w->nodes[C].epoch->number, 2);
    want(w, A, change_of(CHANGE_REMOVE, C, C));
}

static void test_a_member_that_is_wanted_removed_leads_nobody_into_its_epoch(void **)
{
    CLEANUP(world_fini) struct world w;

    let_c_go_ahead(&w);
    tell(&w, C, A);
    assert_int_equal(w.nodes[A].epoch->number, 1);
    tell(&w, C, D);
    assert_false(w.nodes[D].certain);
    talk(&w, 10);
    assert_true(is_settled(&w, D));
    assert_int_equal(w.nodes[C].removed_in, 2);
}

static void test_changes_that_an_epoch_lacks_come_with_the_next(void **)
{
    CLEANUP(world_fini) struct world w;

    let_c_go_ahead(&w);
    tell(&w, C, B);
    tell(&w, B, A);
    assert_true(epoch_has_member(w.nodes[A].epoch, C + 1));
    assert_int_equal(w.nodes[A].wanted.count, 1);
    w.dead = 1 << C;
    talk(&w, 10);
    assert_true(is_settled(&w, A));
}

static void test_an_agreement_counts_only_for_its_own_epoch(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 2, 2);
    w.nodes[A].ready = w.nodes[B].ready = 1;
    tell(&w, B, A);
    w.nodes[A].ready = 2;
    step(&w, A);
    assert_int_equal(w.nodes[A].epoch->number, 2);
    assert_false(w.nodes[A].all_announced);
}

static void test_of_two_members_that_remove_each_other_one_stays(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 3, 3);
    want(&w, A, change_of(CHANGE_REMOVE, B, B));
    want(&w, B, change_of(CHANGE_REMOVE, A, A));
    tell(&w, B, A);
    talk(&w, 10);
    assert_true(is_settled(&w, A));
    assert_int_not_equal(w.nodes[B].removed_in, 0);
}

static void test_a_minority_goes_on_only_by_force(void **)
{
    struct change removal = change_of(CHANGE_REMOVE, B, B);
    CLEANUP(world_fini) struct world w;

    world_init(&w, 3, 3);
    w.side = 1 << A;
    want(&w, A, removal);
    want(&w, A, change_of(CHANGE_REMOVE, C, C));
    talk(&w, 5);
    assert_int_equal(w.nodes[A].epoch->number, 1);
    assert_true(w.nodes[A].needs_force);
    removal.forced = true;
    want(&w, A, removal);
    talk(&w, 5);
    assert_true(is_settled(&w, A));
}

/* The new half has no data yet, so only the count of members forbids its removal. */
static void test_half_of_the_members_go_on_only_by_force(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 3, 6);
    w.dead = 1 << D | 1 << E | 1 << F;
    for (unsigned i = D; i <= F; i++)
        want(&w, A, change_of(CHANGE_ADD, i, i));
    talk(&w, 5);
    assert_int_equal(w.nodes[A].epoch->number, 2);
    assert_int_equal(w.nodes[A].epoch->from->member_count, 6);
    for (unsigned i = D; i <= F; i++)
        want(&w, A, change_of(CHANGE_REMOVE, i, i));
    talk(&w, 5);
    assert_int_equal(w.nodes[A].epoch->number, 2);
    assert_true(w.nodes[A].needs_force);
}

static void keep(struct world *w, unsigned node, unsigned kept)
{
    add_wish(&w->nodes[node], (struct change){.rev = changes_next_rev(&w->nodes[node].wanted),
                                              .kind = CHANGE_KEEP,
                                              .id = kept + 1});
    step(w, node);
}

static void test_a_removal_can_be_taken_back_until_all_that_stay_want_it(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 4, 4);
    want(&w, A, change_of(CHANGE_REMOVE, D, D));
    tell(&w, A, B);
    tell(&w, A, C);
    tell(&w, B, C);
    assert_int_equal(w.nodes[C].epoch->number, 1);
    assert_false(agreement_may_keep(&w.nodes[C]));
    crash(&w, C);
    assert_false(agreement_may_keep(&w.nodes[C]));
    assert_true(agreement_may_keep(&w.nodes[A]));
    keep(&w, A, D);
    talk(&w, 5);
    assert_true(is_settled(&w, D));
    assert_int_equal(w.nodes[D].epoch->from->member_count, 4);
}

static void test_a_restarted_member_agrees_once_all_have_answered(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 3, 3);
    crash(&w, A);
    tell(&w, B, A);
    assert_int_equal(agreement_announcement(&w.nodes[A]).flags, ANNOUNCES_EPOCH | ANNOUNCES_ALL);
    tell(&w, C, A);
    assert_true(agreement_announcement(&w.nodes[A]).flags & ANNOUNCES_CHANGES);
}

/* All `members` agree to A's changes, but only those in `ahead` learn that. `ahead` has B. */
static void agree_unheard(struct world *w, unsigned members, unsigned ahead)
{
    const uint64_t number = w->nodes[A].epoch->number;

    for (unsigned i = B; i < members; i++)
        tell(w, A, i);
    for (unsigned i = C; i < members; i++)
        tell(w, i, B);
    w->side = ahead;
    talk(w, 3);
    assert_int_equal(w->nodes[A].epoch->number, number);
    assert_int_equal(w->nodes[B].epoch->number, number + 1);
}

static void force_out(struct world *w, unsigned node, unsigned others)
{
    for (unsigned i = 0; i < w->count; i++) {
        if (others >> i & 1)
            want(w, node, (struct change){.kind = CHANGE_REMOVE, .id = i + 1, .forced = true});
    }
}

/* Afterwards only A knows that E asks to leave. */
static void drain_e(struct world *w)
{
    world_init(w, 5, 6);
    want(w, A, change_of(CHANGE_DRAIN, E, E));
    for (unsigned i = 0; w->nodes[E].epoch->number < 4 || w->nodes[E].wanted.count == 0; i++) {
        assert_in_range(i, 0, 1000);
        if (i / 5 % 5 != i % 5)
            tell(w, i / 5 % 5, i % 5);
    }
    tell(w, E, A);
}

static void test_a_leaving_member_stays_until_all_have_let_it_go(void **)
{
    CLEANUP(world_fini) struct world w;

    drain_e(&w);
    agree_unheard(&w, 5, 1 << B | 1 << E);
    w.dead = w.side = 1 << B;
    want(&w, A, change_of(CHANGE_REMOVE, B, B));
    talk(&w, 10);
    assert_true(is_settled(&w, A));
    assert_int_not_equal(w.nodes[E].removed_in, 0);
}

/* B and C have added F. D enters the epoch that gives them up, and A hears from F first. */
static void let_f_tempt_a(struct world *w)
{
    force_out(w, A, 1 << B | 1 << C);
    for (const char *pair = "AEADDEEADAADED"; *pair; pair += 2)
        tell(w, (unsigned)(pair[0] - 'A'), (unsigned)(pair[1] - 'A'));
    assert_false(epoch_has_member(w->nodes[D].epoch, B + 1));
    tell(w, F, A);
    w->dead = w->side = 1 << B | 1 << C;
    talk(w, 10);
    assert_true(is_settled(w, A));
}

static void test_a_leaving_member_does_not_vouch_for_a_new_one(void **)
{
    CLEANUP(world_fini) struct world w;

    drain_e(&w);
    want(&w, A, change_of(CHANGE_ADD, F, F));
    agree_unheard(&w, 5, 1 << B | 1 << C | 1 << F);
    assert_true(w.nodes[F].certain);
    let_f_tempt_a(&w);
}

static void test_giving_up_an_old_member_does_not_make_a_minority_half(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 5, 6);
    want(&w, A, change_of(CHANGE_ADD, F, F));
    agree_unheard(&w, 5, 1 << B | 1 << C | 1 << F);
    force_out(&w, B, 1 << E);
    talk(&w, 3);
    let_f_tempt_a(&w);
}

/* D is in both epochs 2, and E only in A's. */
static void test_new_members_side_with_the_old_member_that_stays(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 3, 5);
    want(&w, A, change_of(CHANGE_ADD, D, D));
    agree_unheard(&w, 3, 1 << B | 1 << C | 1 << D);
    want(&w, A, change_of(CHANGE_ADD, E, E));
    force_out(&w, A, 1 << B | 1 << C);
    talk(&w, 2);
    tell(&w, D, E);
    w.dead = w.side = 1 << B | 1 << C;
    talk(&w, 10);
    assert_true(is_settled(&w, A));
    assert_int_equal(w.nodes[A].epoch->from->member_count, 3);
}

static void test_halves_that_force_each_other_out_stay_apart(void **)
{
    CLEANUP(world_fini) struct world w;

    world_init(&w, 4, 4);
    w.side = 1 << A | 1 << B;
    force_out(&w, A, ~w.side);
    force_out(&w, C, w.side);
    talk(&w, 5);
    w.side = 0;
    want(&w, A, change_of(CHANGE_WEIGHT, A, 2));
    talk(&w, 5);
    assert_true(is_settled(&w, A) && is_settled(&w, C));
    assert_false(epoch_has_member(w.nodes[A].epoch, C + 1));
    assert_false(epoch_has_member(w.nodes[C].epoch, A + 1));
}

static void test_only_a_node_that_has_taken_an_epoch_obeys_a_request_to_rejoin(void **)
{
    CLEANUP(world_fini) struct world w;
    struct agreement *node = &w.nodes[A];
    struct announcement recall = {.flags = ANNOUNCES_RETURN};

    world_init(&w, 3, 3);
    recall.cluster = node->epoch->cluster;
    recall.number = node->epoch->number + 2;
    agreement_hear(node, D + 1, &recall);
    node->is_newcomer = true;
    agreement_step(node);
    assert_int_equal(node->removed_in, 0);
    node->is_newcomer = false;
    agreement_step(node);
    assert_int_equal(node->removed_in, recall.number);
}

/* --- random schedules ------------------------------------------------------------------------ */

static unsigned draw(struct world *w, unsigned count)
{
    return (unsigned)prng_below(&w->prng, count);
}

static bool takes_commands(const struct world *w, unsigned node)
{
    return w->nodes[node].certain && !w->nodes[node].removed_in && !(w->dead >> node & 1);
}

/* With force, operators who give up every founder may get two clusters. So A stays then. */
static void command(struct world *w, unsigned node, enum change_kind kind, unsigned target)
{
    const bool starts = kind == CHANGE_ADD || kind == CHANGE_REPLACE;
    struct change change =
        change_of(kind, kind == CHANGE_ADD ? w->started : target, starts ? w->started : 1 + node);

    if (!takes_commands(w, node) || (starts && w->started == w->count) ||
        (w->forces && change.id == A + 1) || (change_removes(&change) && target == node) ||
        !agreement_stays(&w->nodes[node], target + 1))
        return;
    w->started += starts;
    change.rev = changes_next_rev(&w->nodes[node].wanted);
    change.forced = w->forces;
    want(w, node, change);
}

static void give_up_other_side(struct world *w, unsigned node)
{
    for (unsigned i = 0; i < w->started; i++)
        if (!connected(w, node, i) && draw(w, 4) > 0)
            command(w, node, CHANGE_REMOVE, i);
}

/* The promise holds again for a member that is kept, unless another node has given it up too. */
static void cancel_removals(struct world *w, unsigned node)
{
    if (w->forces || !takes_commands(w, node) || !agreement_may_keep(&w->nodes[node]))
        return;
    for (unsigned i = 0; i < w->started; i++) {
        bool elsewhere = false;

        if (!changes_remove(&w->nodes[node].wanted, i + 1))
            continue;
        keep(w, node, i);
        for (unsigned k = 0; k < w->started; k++) {
            elsewhere |= changes_remove(&w->nodes[k].wanted, i + 1) ||
                         (w->nodes[k].epoch && !epoch_has_member(w->nodes[k].epoch, i + 1));
        }
        w->given_up &= elsewhere ? ~0U : ~(1U << i);
    }
}

static void disturb(struct world *w, unsigned node)
{
    static const enum change_kind kinds[] = {CHANGE_ADD,   CHANGE_ADD,    CHANGE_REPLACE,
                                             CHANGE_DRAIN, CHANGE_WEIGHT, CHANGE_REMOVE};
    const unsigned what = draw(w, 14);

    if (what == 0)
        crash(w, node);
    else if (what == 1)
        w->dead |= w->given_up & 1U << node;
    else if (what == 2)
        w->slow = w->slow ? 0 : 1U << node;
    else if (what == 3)
        w->nodes[node].ready = w->nodes[node].ended; /* keys wait to be purged */
    else if (what < 6)
        w->side = w->slow = 0;
    else if (what < 9)
        give_up_other_side(w, node);
    else if (what < 11)
        cancel_removals(w, node);
    else
        command(w, node, kinds[draw(w, ARRAY_SIZE(kinds))], draw(w, w->started));
}

/* An announcement is lost when the next is posted, and repeated until then. The network often
 * splits at the worst moment: when a node has just entered an epoch. */
static void run_schedule(struct world *w, unsigned seed, bool forces)
{
    world_init(w, 2 + seed % 4, MIN(5 + seed % 4, NODES));
    w->prng.state = w->seed = seed;
    w->forces = forces;
    for (unsigned steps = 30 * w->count * w->count; steps > 0; steps--) {
        const unsigned from = draw(w, w->started), to = draw(w, w->started);
        const uint64_t before = agreement_announcement(&w->nodes[to]).number;

        if (draw(w, w->started * w->started) == 0)
            disturb(w, to);
        else if (connected(w, from, to))
            (draw(w, 4) > 0 ? tell : draw(w, 2) ? post : deliver)(w, from, to);
        if (before < agreement_announcement(&w->nodes[to]).number && !w->side && draw(w, 3) == 0)
            w->side = draw(w, 1U << NODES);
    }
    w->side = w->slow = 0;
}

static void test_any_commands_without_force_keep_one_cluster(void **)
{
    for (unsigned seed = 0; seed < schedules; seed++) {
        CLEANUP(world_fini) struct world w;

        run_schedule(&w, seed, false);
        talk(&w, 3);
    }
}

/* The operator repeats the removals that A has not heard of. */
static void finish_at_a(struct world *w)
{
    unsigned rounds = 0;

    do {
        if (++rounds > 40)
            fail_msg("schedule %u does not end", w->seed);
        for (unsigned i = 0; i < w->started; i++)
            if (w->given_up >> i & 1)
                command(w, A, CHANGE_REMOVE, i);
        talk(w, 1);
    } while (!is_settled(w, A));
}

static void test_forced_commands_that_spare_one_member_end_in_its_epoch(void **)
{
    for (unsigned seed = 0; seed < schedules; seed++) {
        CLEANUP(world_fini) struct world w;

        run_schedule(&w, seed, true);
        finish_at_a(&w);
    }
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_member_that_is_wanted_removed_leads_nobody_into_its_epoch),
        TEST(test_changes_that_an_epoch_lacks_come_with_the_next),
        TEST(test_an_agreement_counts_only_for_its_own_epoch),
        TEST(test_of_two_members_that_remove_each_other_one_stays),
        TEST(test_a_minority_goes_on_only_by_force),
        TEST(test_half_of_the_members_go_on_only_by_force),
        TEST(test_a_removal_can_be_taken_back_until_all_that_stay_want_it),
        TEST(test_a_restarted_member_agrees_once_all_have_answered),
        TEST(test_any_commands_without_force_keep_one_cluster),
        TEST(test_forced_commands_that_spare_one_member_end_in_its_epoch),
        TEST(test_a_leaving_member_stays_until_all_have_let_it_go),
        TEST(test_a_leaving_member_does_not_vouch_for_a_new_one),
        TEST(test_giving_up_an_old_member_does_not_make_a_minority_half),
        TEST(test_new_members_side_with_the_old_member_that_stays),
        TEST(test_halves_that_force_each_other_out_stay_apart),
        TEST(test_only_a_node_that_has_taken_an_epoch_obeys_a_request_to_rejoin),
    };

    if (argc > 1)
        schedules = (unsigned)strtoul(argv[1], NULL, 10);
    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
