/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/write_quorum.h"

#include "proto/base/bits.h"
#include "proto/wire/message.h"

/* How many copies of the write exist for one set of owners. Each quorum is compared with one of
 * these counts. */
struct copies {
    unsigned all;     /* Copies on owners and hints on fallbacks, which count towards `w`. */
    unsigned owners;  /* Copies on owners. */
    unsigned durable; /* Copies and hints that are synced, which count towards `dw`. */
    unsigned for_pw;  /* The copies on owners that count towards `pw`; see count_copies. */
};

/* While a partition moves, lets each copy on an owner outside `set` stand in for a failed owner
 * inside it. Such a node may have been a fallback before, and like a hint, its copy stays until all
 * owners have it. `covered` has a bit for each owner with a copy or hint, and `durably` for each
 * with a synced one.
 *
 * A set that has lost a member may have fewer owners than `w`. The missing ones count as failed. */
static void add_outsiders(const struct write_quorum *write, const struct owner_set *set,
                          uint32_t covered, uint32_t durably, struct copies *copies)
{
    const uint32_t outside = (write->quorum.owners | write->options.other.owners) & ~set->owners;
    const unsigned owner_count = BITS_COUNT(set->owners);
    const unsigned most = MAX(owner_count, MAX(set->w, set->dw));
    unsigned failed = most - owner_count;

    for (unsigned i = 0; i < write->owner_count; i++) {
        const struct write_target *target = &write->targets[i];

        failed +=
            (set->owners & ~covered) >> i & 1 && (target->down || target->outcome != MESSAGE_DONE);
    }
    copies->all += MIN(failed, BITS_COUNT(covered & outside));
    copies->durable += MIN(failed, BITS_COUNT(durably & outside));
    copies->all = MIN(copies->all, most);
    copies->durable = MIN(copies->durable, most);
}

/* Counts the copies for one set of owners. An owner's copy and a hint for that owner count as one,
 * because the hint is removed on delivery. A coordinating fallback's hint counts for any one owner.
 * With `hoped`, nodes that have not answered yet count as if they had acknowledged, which gives the
 * best result that is still possible. */
static struct copies count_copies(const struct write_quorum *write, const struct owner_set *set,
                                  bool hoped)
{
    const unsigned owner_count = BITS_COUNT(set->owners);
    const uint32_t any_owner = UINT32_C(1) << PREFLIST_MAX;
    const uint32_t inside = set->owners | any_owner;
    uint32_t covered = 0, durably = 0;
    struct copies copies = {0};

    for (unsigned i = 0; i < write->count; i++) {
        const struct write_target *target = &write->targets[i];
        bool acked = target->state == WRITE_ACKED;
        uint32_t owner = UINT32_C(1) << target->stands_for;

        if (!acked && !(hoped && target->state == WRITE_ASKED))
            continue;
        if (target->owner)
            owner = UINT32_C(1) << i;
        else if (i == write->self)
            owner = any_owner;
        covered |= owner;
        durably |= acked && !target->durable ? 0 : owner;
        copies.owners += set->owners >> i & 1;
    }
    /* An owner that has lost its disk gets its acknowledged writes back from the other owners. That
     * is only certain if the coordinator, which stores the write first, is an owner too. So with a
     * fallback as the coordinator, at most one owner counts towards `pw`. */
    copies.for_pw = write->self < write->owner_count ? copies.owners : MIN(copies.owners, 1U);
    copies.all = MIN(BITS_COUNT(covered & inside), owner_count);
    copies.durable = MIN(BITS_COUNT(durably & inside), owner_count);
    if (covered & ~inside && write->options.sloppy)
        add_outsiders(write, set, covered, durably, &copies);
    return copies;
}

void write_quorum_init(struct write_quorum *write, const struct write_options *options,
                       const struct preflist *list, unsigned self, const bool *down)
{
    assert(self < list->count);
    assert(list->owner_count >= 1 && list->count <= PREFLIST_MAX);
    memset(write, 0, offsetof(struct write_quorum, targets));
    write->options = *options;
    write->count = list->count;
    write->quorum = (struct owner_set){(UINT32_C(1) << list->owner_count) - 1, options->w,
                                       options->pw, options->dw};
    write->owner_count = BITS_LAST(write->quorum.owners | options->other.owners) + 1;
    write->self = self;
    for (unsigned i = 0; i < list->count; i++) {
        write->targets[i] =
            (struct write_target){.owner = i < write->owner_count, .down = down[i] && i != self};
        write->some_down |= down[i];
    }
}

/* Whether `quorum` can be met by its owners that have the write or are expected to take it. */
static bool owners_suffice(const struct write_quorum *write, const struct owner_set *quorum)
{
    unsigned count = 0;

    for (unsigned i = 0; i < write->owner_count; i++) {
        const struct write_target *target = &write->targets[i];

        count += quorum->owners >> i & 1 && (target->state == WRITE_ACKED ||
                                             (target->state != WRITE_REFUSED && !target->down));
    }
    return count >= MAX(quorum->w, quorum->dw);
}

/* Whether the quorum depends on hints. A hint that it does not need is "spare". It only saves
 * anti-entropy some work, so a fallback that is short of memory may decline it. */
static bool needs_hints(const struct write_quorum *write)
{
    return !write->answered && (write->late || !owners_suffice(write, &write->quorum) ||
                                !owners_suffice(write, &write->options.other));
}

static void send_copy(struct write_quorum *write, unsigned target, int stands_for, uint64_t now_us,
                      struct write_effects *effects)
{
    assert(write->targets[target].state == WRITE_UNASKED);
    write->targets[target].state = WRITE_ASKED;
    write->targets[target].asked_us = now_us;
    if (stands_for >= 0) {
        write->targets[target].stands_for = (uint8_t)stands_for;
        write->targets[target].spare = !needs_hints(write);
        write->targets[stands_for].stood_in = true;
    }
    if (target == write->self)
        return; /* The coordinator's own replica is storing the write already. */
    effects->asks[effects->ask_count].target = target;
    effects->asks[effects->ask_count++].stands_for = stands_for;
}

/* Asks the next fallback to keep a hint for `owner`. If none is left, repair brings the write
 * later. A removed owner gets no hint: the fallback would refuse it, and could then not stand in
 * for another owner. */
static void stand_in(struct write_quorum *write, unsigned owner, uint64_t now_us,
                     struct write_effects *effects)
{
    assert(write->targets[owner].owner);
    if (!write->options.sloppy || write->targets[owner].state == WRITE_ACKED ||
        write->options.removed >> owner & 1)
        return;
    for (unsigned i = write->owner_count; i < write->count; i++) {
        if (write->targets[i].state != WRITE_UNASKED || write->targets[i].down)
            continue;
        send_copy(write, i, (int)owner, now_us, effects);
        return;
    }
}

static void on_start(struct write_quorum *write, uint64_t now_us, struct write_effects *effects)
{
    assert(effects->ask_count == 0);
    /* A fallback that coordinates keeps a hint for every owner, but counts as only one copy. */
    send_copy(write, write->self, write->self < write->owner_count ? -1 : 0, now_us, effects);
    for (unsigned i = 0; i < write->owner_count; i++) {
        if (write->targets[i].state != WRITE_UNASKED)
            continue;
        if (!write->targets[i].down) {
            send_copy(write, i, -1, now_us, effects);
            continue;
        }
        write->targets[i].state = WRITE_REFUSED;
        write->targets[i].outcome = MESSAGE_NOT_READY;
        if (!write->targets[i].stood_in)
            stand_in(write, i, now_us, effects);
    }
}

static void on_failed(struct write_quorum *write, const struct write_event *event,
                      struct write_effects *effects)
{
    struct write_target *target = &write->targets[event->target];
    unsigned owner = target->owner ? event->target : target->stands_for;

    assert(owner < write->owner_count);
    if (target->state != WRITE_ASKED)
        return;
    target->state = WRITE_REFUSED;
    target->outcome = (uint8_t)event->outcome;
    target->answered_us = event->now_us;
    if (!target->owner)
        write->targets[owner].stood_in = false;
    if (target->spare && event->outcome == MESSAGE_MEMORY_FULL) {
        target->state = WRITE_UNASKED; /* It may still take a hint that is needed. */
        write->spared |= UINT32_C(1) << owner;
    } else if (!write->targets[owner].stood_in) {
        stand_in(write, owner, event->now_us, effects);
    }
}

/* An owner has failed or is slow, so the hints that were declined as spare are needed after all. */
static void ask_for_spared(struct write_quorum *write, uint64_t now_us,
                           struct write_effects *effects)
{
    for (; write->spared; write->spared &= write->spared - 1) {
        const unsigned owner = BITS_FIRST(write->spared);

        if (!write->targets[owner].stood_in)
            stand_in(write, owner, now_us, effects);
    }
}

/* A node whose answer is awaited is now believed down. Whether it is an owner or was standing in
 * for one, the next fallback is asked to take its copy. */
static void on_down(struct write_quorum *write, unsigned index, uint64_t now_us,
                    struct write_effects *effects)
{
    const struct write_target *target = &write->targets[index];

    assert(target->down);
    if (target->state != WRITE_ASKED || index == write->self)
        return;
    if (!target->owner)
        stand_in(write, target->stands_for, now_us, effects);
    else if (!target->stood_in)
        stand_in(write, index, now_us, effects);
}

static void apply_put_event(struct write_quorum *write, const struct write_event *event,
                            struct write_effects *effects)
{
    struct write_target *target = &write->targets[event->target];

    assert(event->target < write->count);
    switch (event->kind) {
    case WRITE_START:
        on_start(write, event->now_us, effects);
        break;
    case WRITE_ACK:
        if (target->state == WRITE_ASKED || target->state == WRITE_REFUSED) {
            target->state = WRITE_ACKED;
            target->durable = event->durable;
            target->answered_us = event->now_us;
        }
        break;
    case WRITE_FAILED:
        on_failed(write, event, effects);
        break;
    case WRITE_DOWN:
        target->down = true;
        on_down(write, event->target, event->now_us, effects);
        break;
    case WRITE_HALF:
        write->late = true;
        for (unsigned i = 0; i < write->owner_count; i++) {
            if (write->targets[i].state == WRITE_ASKED && !write->targets[i].stood_in &&
                i != write->self)
                stand_in(write, i, event->now_us, effects);
        }
        break;
    case WRITE_DEADLINE:
        for (unsigned i = 0; i < write->count; i++)
            if (write->targets[i].state == WRITE_ASKED)
                write->targets[i].state = WRITE_REFUSED;
        break;
    }
}

static bool satisfied(const struct owner_set *options, const struct copies *copies)
{
    return copies->all >= options->w && copies->for_pw >= options->pw &&
           copies->durable >= options->dw;
}

/* Records which quorum cannot be reached, for the error message. `best` counts the nodes that may
 * still answer too; after the deadline there are none. */
static void name_lack(struct write_quorum *write, const struct owner_set *options,
                      const struct copies *best)
{
    assert(!satisfied(options, best));

    write->lacks = WRITE_LACKS_DW;
    write->needed = options->dw;
    write->got = best->durable;
    if (best->for_pw < options->pw) {
        write->lacks = WRITE_LACKS_PW;
        write->needed = options->pw;
        write->got = best->for_pw;
    }
    if (best->all < options->w) {
        write->lacks = WRITE_LACKS_W;
        write->needed = options->w;
        write->got = best->all;
    }
}

/* Whether the quorum would be missed even if all nodes that were asked acknowledged the write. */
static bool is_hopeless(struct write_quorum *write, const struct owner_set *quorum)
{
    const struct copies best = count_copies(write, quorum, true);

    if (satisfied(quorum, &best))
        return false;
    name_lack(write, quorum, &best);
    return true;
}

/* Stops waiting for the nodes that are believed down, or with `for_all` for all other nodes, by
 * treating them as if they had refused the write. */
static void stop_waiting(struct write_quorum *write, bool for_all)
{
    for (unsigned i = 0; i < write->count; i++) {
        struct write_target *target = &write->targets[i];

        if (target->state == WRITE_ASKED && i != write->self && (target->down || for_all)) {
            target->state = WRITE_REFUSED;
            target->outcome = MESSAGE_NOT_READY;
        }
    }
}

/* Fails the write early if this node seems to be cut off, so that the client has time to try
 * another. Normally a silent node is awaited until the deadline, because it may only be paused. But
 * if the silent owners could make the quorum among themselves, the fault is probably here. At most
 * two silent fallbacks are awaited, because each takes about a second. */
static void give_up_on_silent(struct write_quorum *write)
{
    const struct owner_set *quorum = &write->quorum;
    unsigned owners = 0, fallbacks = 0, others_acked = 0;
    struct write_quorum without;
    struct copies best;

    for (unsigned i = 0; i < write->count; i++) {
        const struct write_target *target = &write->targets[i];

        others_acked += target->state == WRITE_ACKED && i != write->self;
        owners += target->down && target->owner && target->state != WRITE_ACKED;
        fallbacks += target->down && !target->owner && target->state == WRITE_ASKED;
    }
    if (owners < MAX(MAX(quorum->w, 2U), MAX(quorum->pw, quorum->dw)))
        return;
    without = *write;
    stop_waiting(&without, others_acked == 0 && fallbacks >= 2);
    best = count_copies(&without, quorum, true);
    if (!satisfied(quorum, &best))
        *write = without;
}

static unsigned owners_without(const struct owner_set *quorum, const struct copies *copies)
{
    return BITS_COUNT(quorum->owners) - copies->owners;
}

/* Whether the quorum still lacks acks from the first `preferred` owners that are up. After half of
 * the timeout any owner will do, so this never makes a write fail. */
static bool awaits_preferred(const struct write_quorum *write)
{
    const struct owner_set *quorum = &write->quorum;
    unsigned acked = 0, awaited = 0;

    for (unsigned i = 0; quorum->owners >> i & 1 && acked + awaited < write->options.preferred;
         i++) {
        acked += write->targets[i].state == WRITE_ACKED;
        awaited += write->targets[i].state == WRITE_ASKED && !write->targets[i].down;
    }
    return !write->late && awaited > 0 && acked < MAX(quorum->w, MAX(quorum->pw, quorum->dw));
}

/* Returns whether the client can be answered now, and sets the outcome. That is so when w, pw and
 * dw are reached in both sets of owners, or can no longer be reached in one of them. */
static bool decide(struct write_quorum *write, const struct write_event *event)
{
    const struct owner_set *other = &write->options.other;
    const struct copies now = count_copies(write, &write->quorum, false);
    const struct copies there =
        other->owners ? count_copies(write, other, false) : (struct copies){0};
    /* Later reads may ask either set, so the answer reports the weaker one. */
    const struct copies *told =
        owners_without(other, &there) > owners_without(&write->quorum, &now) ? &there : &now;

    assert(!write->answered);
    assert(told->owners <= told->all);
    write->acks.owners = told->owners;
    write->acks.fallbacks = told->all - told->owners;
    write->acks.durable = told->durable;
    write->outcome = WRITE_OK;
    if (satisfied(&write->quorum, &now) && (!other->owners || satisfied(other, &there)))
        return write->options.preferred == 0 || !awaits_preferred(write);
    /* An ack cannot make the quorum hopeless, unless it lacks the sync that `dw` needs. */
    if (event->kind == WRITE_ACK && write->options.dw == 0)
        return false;
    write->outcome = event->kind == WRITE_DEADLINE ? WRITE_E_TIMEOUT : WRITE_E_UNAVAILABLE;
    return is_hopeless(write, &write->quorum) || (other->owners && is_hopeless(write, other));
}

void write_quorum_step(struct write_quorum *write, const struct write_event *event,
                       struct write_effects *ret_effects)
{
    assert(!write->finished);
    ret_effects->ask_count = 0;
    ret_effects->answer = false;
    apply_put_event(write, event, ret_effects);
    if (write->spared && event->kind != WRITE_DEADLINE && needs_hints(write))
        ask_for_spared(write, event->now_us, ret_effects);
    if ((event->kind == WRITE_DOWN || event->kind == WRITE_FAILED) && !write->answered)
        give_up_on_silent(write);
    if (!write->answered)
        write->answered = ret_effects->answer = decide(write, event);
    write->finished = write->answered;
    for (unsigned i = 0; i < write->count; i++)
        if (write->targets[i].state == WRITE_ASKED && !write->targets[i].down)
            write->finished = false;
}

/* Tries the first step on a copy of the state, so that the refusal follows the same rules as the
 * write. That is needless if an owner coordinates, all nodes are up, and the key has as many owners
 * as the quorum needs. */
bool write_quorum_is_in_reach(struct write_quorum *write)
{
    const struct owner_set *quorum = &write->quorum;
    const unsigned needed = MAX(quorum->w, MAX(quorum->pw, quorum->dw));
    struct write_effects unsent;
    struct write_quorum trial;

    assert(write->targets[write->self].state == WRITE_UNASKED);
    if (!write->some_down && write->self < write->owner_count &&
        quorum->owners >= (UINT32_C(1) << needed) - 1)
        return true;
    trial = *write;
    write_quorum_step(&trial, &(struct write_event){.kind = WRITE_START}, &unsent);
    if (!trial.answered || trial.outcome == WRITE_OK)
        return true;
    *write = trial;
    return false;
}
