/* SPDX-License-Identifier: Apache-2.0
 *
 * The promise: two members are never in different epochs of one number, unless exactly one of them
 * is removed in the epoch of the other. */
#include "proto/prng.h"
#include "ring/agreement.h"
#include "tests/unit/ring/epoch_fixture.h"

enum { NODES = 6, EPOCHS_MAX = 64 };

struct world {
    unsigned count;
    struct agreement nodes[NODES];
    unsigned dead, side;                       /* bits; nodes hear only those on their side */
    struct announcement delayed[NODES][NODES]; /* from, to */
    struct epoch *entered[EPOCHS_MAX][NODES];
    struct prng prng;
};

static void check_promise(struct world *w, unsigned node)
{
    struct epoch *epoch = w->nodes[node].epoch;

    if (!w->nodes[node].certain || w->entered[epoch->number][node])
        return;
    w->entered[epoch->number][node] = epoch_ref(epoch);
    for (unsigned i = 0; i < w->count; i++) {
        const struct epoch *other = w->entered[epoch->number][i];

        /* Members that are both given up may differ in any way. */
        if (other && other->digest != epoch->digest && epoch_has_member(epoch, i + 1))
            assert_false(epoch_has_member(other, node + 1));
    }
}

/* The rest of the node does its part at once. Stable epochs end only by changes. */
static void step(struct world *w, unsigned node)
{
    struct agreement *agreement = &w->nodes[node];
    CLEANUP(buffer_fini) struct buffer ids = {0};

    check_promise(w, node);
    if (agreement->certain) {
        agreement->ended = agreement->epoch->number;
        agreement->ignored = agreement_ignored(agreement, &ids);
        if (agreement->epoch->stage != EPOCH_STABLE || epoch_has_queued(agreement->epoch))
            agreement->ready = agreement->ended;
    }
    agreement_step(agreement);
    check_promise(w, node);
}

static void post(struct world *w, unsigned from, unsigned to)
{
    struct announcement *said = &w->delayed[from][to];

    *said = agreement_announcement(&w->nodes[from]);
    if (said->number && epoch_has_member(w->nodes[from].epoch, to + 1))
        said->flags |= ANNOUNCES_YOU;
}

static void deliver(struct world *w, unsigned from, unsigned to)
{
    struct agreement *receiver = &w->nodes[to];
    struct agreement_need need;

    agreement_hear(receiver, from + 1, &w->delayed[from][to]);
    for (unsigned turn = 0; turn < NODES && agreement_need(receiver, turn, &need); turn++) {
        if (need.peer == from + 1 && need.is_epoch)
            agreement_got_epoch(receiver, w->nodes[from].epoch);
        else if (need.peer == from + 1)
            agreement_got_changes(receiver, &w->nodes[from].wanted);
    }
    step(w, to);
}

static void tell(struct world *w, unsigned from, unsigned to)
{
    post(w, from, to);
    deliver(w, from, to);
}

static bool connected(const struct world *w, unsigned from, unsigned to)
{
    return from != to && !((w->dead >> from | w->dead >> to) & 1) &&
           !((w->side >> from ^ w->side >> to) & 1);
}

static void talk(struct world *w, unsigned rounds)
{
    for (unsigned i = 0; i < rounds * w->count * w->count; i++) {
        unsigned from = i / w->count % w->count, to = i % w->count;

        if (connected(w, from, to))
            tell(w, from, to);
        else if (from == to)
            step(w, to);
    }
}

static void want(struct world *w, unsigned node, struct change change)
{
    CLEANUP(changes_fini) struct changes changes = {0};

    changes_add(&changes, &change);
    agreement_want(&w->nodes[node], &changes);
    step(w, node);
}

static void crash(struct world *w, unsigned node)
{
    struct agreement before = w->nodes[node];

    w->nodes[node] = (struct agreement){.self = before.self, .removed_in = before.removed_in};
    if (before.certain) {
        agreement_resume(&w->nodes[node], before.epoch);
        agreement_want(&w->nodes[node], &before.wanted);
    }
    agreement_fini(&before);
}

static void world_init(struct world *w, unsigned members, unsigned count)
{
    CLEANUP(epoch_freep) struct epoch *first = first_epoch(members, LAYOUT_PARTITIONS_MIN, 0);

    *w = (struct world){.count = count};
    for (unsigned i = 0; i < count; i++) {
        w->nodes[i].self = i + 1;
        if (i < members)
            agreement_resume(&w->nodes[i], first);
    }
    talk(w, 2);
}

static void world_fini(struct world *w)
{
    for (unsigned i = 0; i < NODES; i++) {
        agreement_fini(&w->nodes[i]);
        for (unsigned number = 0; number < EPOCHS_MAX; number++)
            epoch_free(w->entered[number][i]);
    }
}

static void assert_settled(const struct world *w, unsigned node)
{
    const struct epoch *epoch = w->nodes[node].epoch;

    assert_int_equal(epoch->stage, EPOCH_STABLE);
    for (unsigned i = 0; i < epoch->from->member_count; i++) {
        const struct agreement *member = &w->nodes[epoch->from->members[i].id - 1];

        assert_true(member->all_announced);
        assert_int_equal(member->epoch->digest, epoch->digest);
        assert_int_equal(member->wanted.count, 0);
    }
}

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

static void test_a_member_that_is_wanted_removed_leads_nobody_into_its_epoch(void **state)
{
    CLEANUP(world_fini) struct world w;

    (void)state;
    let_c_go_ahead(&w);
    tell(&w, C, A);
    assert_int_equal(w.nodes[A].epoch->number, 1);
    tell(&w, C, D);
    assert_false(w.nodes[D].certain);
    talk(&w, 10);
    assert_settled(&w, D);
    assert_int_equal(w.nodes[C].removed_in, 2);
}

static void test_changes_that_an_epoch_lacks_come_with_the_next(void **state)
{
    CLEANUP(world_fini) struct world w;

    (void)state;
    let_c_go_ahead(&w);
    tell(&w, C, B);
    tell(&w, B, A);
    assert_true(epoch_has_member(w.nodes[A].epoch, C + 1));
    assert_int_equal(w.nodes[A].wanted.count, 1);
    w.dead = 1 << C;
    talk(&w, 10);
    assert_settled(&w, A);
}

static void test_an_agreement_counts_only_for_its_own_epoch(void **state)
{
    CLEANUP(world_fini) struct world w;

    (void)state;
    world_init(&w, 2, 2);
    w.nodes[A].ready = w.nodes[B].ready = 1;
    tell(&w, B, A);
    w.nodes[A].ready = 2;
    step(&w, A);
    assert_int_equal(w.nodes[A].epoch->number, 2);
    assert_false(w.nodes[A].all_announced);
}

static void test_of_two_members_that_remove_each_other_one_stays(void **state)
{
    CLEANUP(world_fini) struct world w;

    (void)state;
    world_init(&w, 3, 3);
    want(&w, A, change_of(CHANGE_REMOVE, B, B));
    want(&w, B, change_of(CHANGE_REMOVE, A, A));
    tell(&w, B, A);
    talk(&w, 10);
    assert_settled(&w, A);
    assert_int_not_equal(w.nodes[B].removed_in, 0);
}

static void test_a_minority_goes_on_only_by_force(void **state)
{
    struct change removal = change_of(CHANGE_REMOVE, B, B);
    CLEANUP(world_fini) struct world w;

    (void)state;
    world_init(&w, 3, 3);
    w.side = 1 << A;
    want(&w, A, removal);
    want(&w, A, change_of(CHANGE_REMOVE, C, C));
    assert_int_equal(w.nodes[A].epoch->number, 1);
    assert_true(w.nodes[A].needs_force);
    removal.forced = true;
    want(&w, A, removal);
    talk(&w, 5);
    assert_settled(&w, A);
}

static void test_a_restarted_member_agrees_once_all_have_answered(void **state)
{
    CLEANUP(world_fini) struct world w;

    (void)state;
    world_init(&w, 3, 3);
    crash(&w, A);
    tell(&w, B, A);
    assert_int_equal(agreement_announcement(&w.nodes[A]).flags, ANNOUNCES_EPOCH | ANNOUNCES_ALL);
    tell(&w, C, A);
    assert_true(agreement_announcement(&w.nodes[A]).flags & ANNOUNCES_CHANGES);
}

static void shake(struct world *w)
{
    for (uint64_t steps = prng_below(&w->prng, 150); steps > 0; steps--) {
        unsigned from = (unsigned)prng_below(&w->prng, w->count),
                 to = (unsigned)prng_below(&w->prng, w->count);
        uint64_t draw = prng_below(&w->prng, 100);

        if (draw == 0)
            crash(w, to);
        else if (draw < 4)
            w->side = draw == 1 ? (unsigned)prng_next(&w->prng) : 0;
        else if (connected(w, from, to) && draw < 70)
            tell(w, from, to);
        else if (connected(w, from, to))
            (draw < 85 ? post : deliver)(w, from, to);
    }
}

/* Operators at A and B ask for anything. C is given up at some moment, dead or alive. */
static void test_random_changes_crashes_and_splits_end_in_one_epoch(void **state)
{
    (void)state;
    for (unsigned seed = 0; seed < 300; seed++) {
        const struct change changes[] = {
            change_of(CHANGE_ADD, E, E), change_of(CHANGE_WEIGHT, A, seed % 4),
            change_of(seed & 8 ? CHANGE_REMOVE : CHANGE_REPLACE, C, E + (seed >> 4 & 1)),
            change_of(CHANGE_ZONE, B, seed % 3), change_of(CHANGE_DRAIN, D, D)};
        CLEANUP(world_fini) struct world w;

        world_init(&w, 3 + (seed >> 5 & 1), NODES);
        w.prng.state = seed;
        for (unsigned i = 0; i < ARRAY_SIZE(changes); i++) {
            want(&w, (unsigned)prng_below(&w.prng, 2), changes[(seed + i) % ARRAY_SIZE(changes)]);
            shake(&w);
            w.dead |= (prng_below(&w.prng, 8) == 0) << C;
        }
        w.side = 0;
        talk(&w, 12);
        assert_settled(&w, A);
        assert_false(epoch_has_member(w.nodes[A].epoch, C + 1));
        assert_true(epoch_has_member(w.nodes[A].epoch, E + 1));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_member_that_is_wanted_removed_leads_nobody_into_its_epoch),
        TEST(test_changes_that_an_epoch_lacks_come_with_the_next),
        TEST(test_an_agreement_counts_only_for_its_own_epoch),
        TEST(test_of_two_members_that_remove_each_other_one_stays),
        TEST(test_a_minority_goes_on_only_by_force),
        TEST(test_a_restarted_member_agrees_once_all_have_answered),
        TEST(test_random_changes_crashes_and_splits_end_in_one_epoch),
    };

    if (hash_start() < 0)
        return 1;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
