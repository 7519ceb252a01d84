/* SPDX-License-Identifier: Apache-2.0
 *
 * The agreements of a few nodes, whose announcements a test delivers. Every step checks that one
 * number names one epoch. */
#pragma once

#include "proto/base/prng.h"
#include "ring/agreement.h"
#include "tests/unit/ring/epoch_fixture.h"

#include <stdlib.h>

enum { NODES = 7, EPOCHS_MAX = 128 };

struct world {
    unsigned count;
    struct agreement nodes[NODES];
    unsigned dead, side;                       /* bits; nodes hear only those on their side */
    struct announcement delayed[NODES][NODES]; /* from, to */
    uint64_t entered[EPOCHS_MAX][NODES];       /* digests */
    unsigned given_up, slow;                   /* bits; the loops of a slow node confirm nothing */
    unsigned seed, started;
    bool forces;
    struct prng prng;
};

static inline void check_promise(struct world *w, unsigned node)
{
    const struct epoch *epoch = w->nodes[node].epoch;
    uint64_t *entered;

    if (!w->nodes[node].certain || w->given_up >> node & 1)
        return;
    if (epoch->from->members[layout_find(epoch->from, node + 1)].rev == epoch->number &&
        !w->nodes[node].all_announced)
        return;
    entered = w->entered[epoch->number];
    for (unsigned i = 0; i < w->count; i++) {
        if (entered[i] && entered[i] != epoch->digest && !(w->given_up >> i & 1))
            fail_msg("schedule %u: nodes %u and %u have different epochs %u", w->seed, node, i,
                     (unsigned)epoch->number);
    }
    entered[node] = epoch->digest;
}

static inline void add_wish(struct agreement *agreement, struct change change)
{
    CLEANUP(changes_fini) struct changes changes = {0};

    changes_add(&changes, &change);
    agreement_want(agreement, &changes);
}

/* What the rest of a node does. */
static inline void confirm(struct agreement *agreement)
{
    const struct epoch *epoch = agreement->epoch;
    CLEANUP(buffer_fini) struct buffer ids = {0};

    agreement->ended = epoch->number;
    agreement->ignored = agreement_ignored(agreement, &ids);
    if (epoch->stage != EPOCH_STABLE || epoch_has_queued_changes(epoch) ||
        agreement_some_ready(agreement))
        agreement->ready = epoch->number;
    else if (agreement->all_announced &&
             epoch->goals[layout_find(epoch->from, agreement->self)].leaving)
        add_wish(agreement, (struct change){.rev = 1, .kind = CHANGE_LEAVE, .id = agreement->self});
}

static inline void step(struct world *w, unsigned node)
{
    check_promise(w, node);
    if (w->nodes[node].certain && !(w->slow >> node & 1))
        confirm(&w->nodes[node]);
    agreement_step(&w->nodes[node]);
    check_promise(w, node);
}

static inline void post(struct world *w, unsigned from, unsigned to)
{
    struct announcement *said = &w->delayed[from][to];

    *said = agreement_announcement(&w->nodes[from]);
    if (said->number && epoch_has_member(w->nodes[from].epoch, to + 1))
        said->flags |= ANNOUNCES_YOU;
}

static inline void deliver(struct world *w, unsigned from, unsigned to)
{
    struct agreement *receiver = &w->nodes[to];
    struct agreement_need need;

    agreement_hear(receiver, from + 1, &w->delayed[from][to]);
    for (unsigned turn = 0; turn < NODES && agreement_need(receiver, turn, &need); turn++) {
        if (need.peer != from + 1 || !w->nodes[from].certain)
            continue;
        if (need.is_epoch)
            agreement_got_epoch(receiver, w->nodes[from].epoch);
        else
            agreement_got_changes(receiver, &w->nodes[from].wanted);
    }
    step(w, to);
}

static inline void tell(struct world *w, unsigned from, unsigned to)
{
    post(w, from, to);
    deliver(w, from, to);
}

static inline bool connected(const struct world *w, unsigned from, unsigned to)
{
    return from != to && !((w->dead >> from | w->dead >> to) & 1) &&
           !((w->side >> from ^ w->side >> to) & 1);
}

static inline void talk(struct world *w, unsigned rounds)
{
    for (unsigned i = 0; i < rounds * w->count * w->count; i++) {
        unsigned from = i / w->count % w->count, to = i % w->count;

        if (connected(w, from, to))
            tell(w, from, to);
        else if (from == to)
            step(w, to);
    }
}

static inline void want(struct world *w, unsigned node, struct change change)
{
    w->given_up |= (unsigned)change_removes(&change) << (change.id - 1);
    add_wish(&w->nodes[node], change);
    step(w, node);
}

static inline void crash(struct world *w, unsigned node)
{
    struct agreement before = w->nodes[node];

    w->nodes[node] = (struct agreement){.self = before.self, .removed_in = before.removed_in};
    if (before.certain) {
        agreement_resume(&w->nodes[node], before.epoch);
        agreement_want(&w->nodes[node], &before.wanted);
    }
    agreement_fini(&before);
}

static inline void world_init(struct world *w, unsigned members, unsigned count)
{
    CLEANUP(epoch_freep) struct epoch *first = first_epoch(members, LAYOUT_PARTITIONS_MIN, 0);

    *w = (struct world){.count = count, .started = members};
    for (unsigned i = 0; i < count; i++) {
        w->nodes[i].self = i + 1;
        if (i < members)
            agreement_resume(&w->nodes[i], first);
    }
    talk(w, 2);
}

static inline void world_fini(struct world *w)
{
    for (unsigned i = 0; i < NODES; i++)
        agreement_fini(&w->nodes[i]);
}

static inline bool is_settled(const struct world *w, unsigned node)
{
    const struct epoch *epoch = w->nodes[node].epoch;

    for (unsigned i = 0; i < epoch->from->member_count; i++) {
        const struct agreement *member = &w->nodes[epoch->from->members[i].id - 1];

        if (!member->all_announced || member->removed_in ||
            member->epoch->digest != epoch->digest || member->wanted.count > 0)
            return false;
    }
    return epoch->stage == EPOCH_STABLE && !epoch_has_queued_changes(epoch);
}
