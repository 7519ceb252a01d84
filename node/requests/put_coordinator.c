/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/put_coordinator.h"

#include "proto/wire/message.h"

/* Copies that are there, or that may come: those that w, pw and dw ask for. */
struct copies {
    unsigned all, owners, durable;
    unsigned for_pw; /* of the owners */
};

/* While a partition moves, few nodes may be left as fallbacks. So an owner outside the other set
 * stands in for a failed owner in it. Like a hint, its copy stays until all owners have it. */
static void add_outsiders(const struct put_coordinator *put, uint32_t uncovered, bool hoped,
                          struct copies *copies)
{
    unsigned failed = 0, all = 0, durable = 0;

    for (unsigned i = 0; i < put->owner_count; i++) {
        const struct put_target *target = &put->targets[i];
        const bool acked = target->state == PUT_ACKED;

        failed += uncovered >> i & 1 && (target->down || target->outcome != MESSAGE_DONE);
        if (put->options.other.owners >> i & 1 || !(acked || (hoped && target->state == PUT_ASKED)))
            continue;
        all++;
        durable += !acked || target->durable;
    }
    copies->all += MIN(failed, all);
    copies->durable += MIN(failed, durable);
}

/* An owner is covered by its own copy or by a hint for it. Both together count once, because the
 * hint is removed on delivery. A coordinating fallback keeps a hint for all owners, and covers any
 * one of them. With `hoped`, outstanding acks count too. */
static struct copies count_copies(const struct put_coordinator *put, uint32_t owners, bool hoped)
{
    const unsigned owner_count = (unsigned)__builtin_popcount(owners);
    const uint32_t any_owner = UINT32_C(1) << PREFLIST_MAX;
    uint32_t covered = 0, durably = 0;
    struct copies copies = {0};

    for (unsigned i = 0; i < put->count; i++) {
        const struct put_target *target = &put->targets[i];
        bool acked = target->state == PUT_ACKED;
        uint32_t owner = UINT32_C(1) << target->stands_for;

        if (!acked && !(hoped && target->state == PUT_ASKED))
            continue;
        if (target->owner)
            owner = UINT32_C(1) << i;
        else if (i == put->self)
            owner = any_owner;
        if (!(owner & (owners | any_owner)))
            continue;
        covered |= owner;
        durably |= acked && !target->durable ? 0 : owner;
        copies.owners += target->owner;
    }
    /* R-coordinator: an owner that has lost its disk finds every write that it acknowledged at the
     * write's coordinator, but only if that is an owner. */
    copies.for_pw = put->self < put->owner_count ? copies.owners : MIN(copies.owners, 1U);
    copies.all = MIN((unsigned)__builtin_popcount(covered), owner_count);
    copies.durable = MIN((unsigned)__builtin_popcount(durably), owner_count);
    if (owners == put->options.other.owners && put->options.sloppy && !(covered & any_owner))
        add_outsiders(put, owners & ~covered, hoped, &copies);
    return copies;
}

void put_coordinator_init(struct put_coordinator *put, const struct put_options *options,
                          const struct preflist *list, unsigned self, const bool *down)
{
    assert(self < list->count);
    assert(list->owner_count >= 1 && list->count <= PREFLIST_MAX);
    memset(put, 0, offsetof(struct put_coordinator, targets));
    put->options = *options;
    put->count = list->count;
    put->quorum = (struct put_quorum){(UINT32_C(1) << list->owner_count) - 1, options->w,
                                      options->pw, options->dw};
    put->owner_count = 32U - __builtin_clz(put->quorum.owners | options->other.owners);
    put->self = self;
    for (unsigned i = 0; i < list->count; i++) {
        put->targets[i] =
            (struct put_target){.owner = i < put->owner_count, .down = down[i] && i != self};
    }
}

static void send_copy(struct put_coordinator *put, unsigned target, int stands_for, uint64_t now_us,
                      struct put_effects *effects)
{
    assert(put->targets[target].state == PUT_UNASKED);
    put->targets[target].state = PUT_ASKED;
    put->targets[target].asked_us = now_us;
    if (stands_for >= 0) {
        put->targets[target].stands_for = (uint8_t)stands_for;
        put->targets[stands_for].stood_in = true;
    }
    if (target == put->self)
        return; /* its write is under way already */
    effects->asks[effects->ask_count].target = target;
    effects->asks[effects->ask_count++].stands_for = stands_for;
}

/* Asks the next fallback to keep a hint for `owner`. If none is left, repair brings the write
 * later. */
static void stand_in(struct put_coordinator *put, unsigned owner, uint64_t now_us,
                     struct put_effects *effects)
{
    assert(put->targets[owner].owner);
    if (!put->options.sloppy || put->targets[owner].state == PUT_ACKED)
        return;
    for (unsigned i = put->owner_count; i < put->count; i++) {
        if (put->targets[i].state != PUT_UNASKED || put->targets[i].down)
            continue;
        send_copy(put, i, (int)owner, now_us, effects);
        return;
    }
}

static void on_start(struct put_coordinator *put, uint64_t now_us, struct put_effects *effects)
{
    assert(effects->ask_count == 0);
    if (put->self < put->owner_count) {
        send_copy(put, put->self, -1, now_us, effects);
    } else {
        send_copy(put, put->self, 0, now_us,
                  effects); /* keeps it for every owner; stands for one */
    }
    for (unsigned i = 0; i < put->owner_count; i++) {
        if (put->targets[i].state != PUT_UNASKED)
            continue;
        if (!put->targets[i].down) {
            send_copy(put, i, -1, now_us, effects);
            continue;
        }
        put->targets[i].state = PUT_REFUSED;
        put->targets[i].outcome = MESSAGE_NOT_READY;
        if (!put->targets[i].stood_in)
            stand_in(put, i, now_us, effects);
    }
}

static void on_failed(struct put_coordinator *put, const struct put_event *event,
                      struct put_effects *effects)
{
    struct put_target *target = &put->targets[event->target];
    unsigned owner = target->owner ? event->target : target->stands_for;

    assert(owner < put->owner_count);
    if (target->state != PUT_ASKED)
        return;
    target->state = PUT_REFUSED;
    target->outcome = (uint8_t)event->outcome;
    target->answered_us = event->now_us;
    if (!target->owner)
        put->targets[owner].stood_in = false;
    if (!put->targets[owner].stood_in)
        stand_in(put, owner, event->now_us, effects);
}

/* The next fallback takes the copy, be it from an owner or from its stand-in. */
static void on_down(struct put_coordinator *put, unsigned index, uint64_t now_us,
                    struct put_effects *effects)
{
    const struct put_target *target = &put->targets[index];

    assert(target->down);
    if (target->state != PUT_ASKED || index == put->self)
        return;
    if (!target->owner)
        stand_in(put, target->stands_for, now_us, effects);
    else if (!target->stood_in)
        stand_in(put, index, now_us, effects);
}

static void apply_put_event(struct put_coordinator *put, const struct put_event *event,
                            struct put_effects *effects)
{
    struct put_target *target = &put->targets[event->target];

    assert(event->target < put->count);
    switch (event->kind) {
    case PUT_START:
        on_start(put, event->now_us, effects);
        break;
    case PUT_ACK:
        if (target->state == PUT_ASKED || target->state == PUT_REFUSED) {
            target->state = PUT_ACKED;
            target->durable = event->durable;
            target->answered_us = event->now_us;
        }
        break;
    case PUT_FAILED:
        on_failed(put, event, effects);
        break;
    case PUT_DOWN:
        target->down = true;
        on_down(put, event->target, event->now_us, effects);
        break;
    case PUT_HALF:
        for (unsigned i = 0; i < put->owner_count; i++)
            if (put->targets[i].state == PUT_ASKED && !put->targets[i].stood_in && i != put->self)
                stand_in(put, i, event->now_us, effects);
        break;
    case PUT_DEADLINE:
        for (unsigned i = 0; i < put->count; i++)
            if (put->targets[i].state == PUT_ASKED)
                put->targets[i].state = PUT_REFUSED;
        break;
    }
}

static bool satisfied(const struct put_quorum *options, const struct copies *copies)
{
    return copies->all >= options->w && copies->for_pw >= options->pw &&
           copies->durable >= options->dw;
}

/* `best` includes outstanding acks. After the deadline there are none. */
static void name_lack(struct put_coordinator *put, const struct put_quorum *options,
                      const struct copies *best)
{
    assert(!satisfied(options, best));

    put->lacks = PUT_LACKS_DW;
    put->needed = options->dw;
    put->got = best->durable;
    if (best->for_pw < options->pw) {
        put->lacks = PUT_LACKS_PW;
        put->needed = options->pw;
        put->got = best->for_pw;
    }
    if (best->all < options->w) {
        put->lacks = PUT_LACKS_W;
        put->needed = options->w;
        put->got = best->all;
    }
}

static bool is_hopeless(struct put_coordinator *put, const struct put_quorum *quorum)
{
    const struct copies best = count_copies(put, quorum->owners, true);

    if (satisfied(quorum, &best))
        return false;
    name_lack(put, quorum, &best);
    return true;
}

static unsigned owners_without(const struct put_quorum *quorum, const struct copies *copies)
{
    return (unsigned)__builtin_popcount(quorum->owners) - copies->owners;
}

/* Whether the client can be told how it ends: w, pw and dw hold in both sets of owners, or cannot
 * hold in one of them any more. */
static bool decide(struct put_coordinator *put, const struct put_event *event)
{
    const struct put_quorum *other = &put->options.other;
    const struct copies now = count_copies(put, put->quorum.owners, false);
    const struct copies there =
        other->owners ? count_copies(put, other->owners, false) : (struct copies){0};
    /* Later reads may ask either set, so the answer reports the weaker one. */
    const struct copies *told =
        owners_without(other, &there) > owners_without(&put->quorum, &now) ? &there : &now;

    assert(!put->answered);
    put->acks.owners = told->owners;
    put->acks.fallbacks = told->all - told->owners;
    put->acks.durable = told->durable;
    put->outcome = PUT_OK;
    if (satisfied(&put->quorum, &now) && (!other->owners || satisfied(other, &there)))
        return true;
    put->outcome = event->kind == PUT_DEADLINE ? PUT_E_TIMEOUT : PUT_E_UNAVAILABLE;
    return is_hopeless(put, &put->quorum) || (other->owners && is_hopeless(put, other));
}

void put_coordinator_step(struct put_coordinator *put, const struct put_event *event,
                          struct put_effects *ret_effects)
{
    assert(!put->finished);
    ret_effects->ask_count = 0;
    ret_effects->answer = false;
    apply_put_event(put, event, ret_effects);
    if (!put->answered)
        put->answered = ret_effects->answer = decide(put, event);
    put->finished = put->answered;
    for (unsigned i = 0; i < put->count; i++)
        if (put->targets[i].state == PUT_ASKED && !put->targets[i].down)
            put->finished = false;
}
