/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/agreement.h"

#include "proto/base/memory.h"
#include "ring/plan/loss.h"

struct heard {
    uint64_t id;
    struct announcement said;
    uint64_t joined; /* the digest of the peer's changes that `wanted` has adopted */
};

/* --- what peers have announced --------------------------------------------------------------- */

static unsigned lower_bound(const struct agreement *agreement, uint64_t id)
{
    return LOWER_BOUND(i, agreement->heard_count, agreement->heard[i].id < id);
}

const struct announcement *agreement_heard(const struct agreement *agreement, uint64_t peer)
{
    unsigned at = lower_bound(agreement, peer);

    return at < agreement->heard_count && agreement->heard[at].id == peer
               ? &agreement->heard[at].said
               : NULL;
}

void agreement_hear(struct agreement *agreement, uint64_t peer, const struct announcement *said)
{
    unsigned at = lower_bound(agreement, peer);

    assert(peer != agreement->self);
    if (!agreement_heard(agreement, peer)) {
        agreement->heard =
            mem_resize(agreement->heard, agreement->heard_count + 1, sizeof(struct heard));
        memmove(agreement->heard + at + 1, agreement->heard + at,
                (agreement->heard_count++ - at) * sizeof(struct heard));
        agreement->heard[at] = (struct heard){.id = peer};
    }
    agreement->heard[at].said = *said;
}

void agreement_forget(struct agreement *agreement, uint64_t peer)
{
    unsigned at = lower_bound(agreement, peer);

    if (agreement_heard(agreement, peer))
        memmove(agreement->heard + at, agreement->heard + at + 1,
                (--agreement->heard_count - at) * sizeof(struct heard));
}

bool agreement_stays(const struct agreement *agreement, uint64_t id)
{
    return epoch_has_member(agreement->epoch, id) && !changes_remove(&agreement->wanted, id);
}

/* Whether the peer is in this node's epoch, and is not being removed. */
static bool is_partner(const struct agreement *agreement, const struct heard *peer)
{
    return agreement->epoch && peer->said.digest == agreement->epoch->digest &&
           agreement_stays(agreement, peer->id);
}

/* Counts of the other members. */
struct member_counts {
    unsigned members, announced;
    unsigned current; /* heard from since we started, and in this or an earlier epoch */
    unsigned established, established_here; /* joined before this epoch; of those, now in it */
    unsigned staying, heard; /* this and the later fields omit members being removed */
    unsigned wanting;        /* they want exactly this node's changes */
    unsigned agreed, ready;  /* agreed to those changes; ready for the next epoch */
    unsigned quiet;          /* in this epoch, and wanting nothing */
    /* `rival` is set if a member is in a different epoch with the same or a higher number. */
    bool told_all, rival;
    bool established_missing;
};

static void count_member(const struct agreement *agreement, const struct layout_member *member,
                         struct member_counts *counts)
{
    const struct epoch *epoch = agreement->epoch;
    const struct announcement *said = agreement_heard(agreement, member->id);
    bool here = said && said->digest == epoch->digest;
    bool established = member->rev < epoch->number;

    counts->members++;
    counts->announced += here && said->flags & ANNOUNCES_EPOCH;
    counts->current += here || (said && said->number < epoch->number);
    counts->established += established;
    counts->established_here += established && here;
    if (changes_remove(&agreement->wanted, member->id))
        return;
    counts->staying++;
    counts->heard += said != NULL;
    if (!here) {
        counts->established_missing |= established;
        counts->rival |= said && said->cluster == epoch->cluster && said->number >= epoch->number;
        return;
    }
    counts->quiet += said->wanted == 0;
    counts->wanting += said->wanted == agreement->wanted.digest;
    counts->told_all |= (said->flags & ANNOUNCES_ALL) != 0;
    counts->agreed += said->flags & ANNOUNCES_CHANGES && said->wanted == agreement->wanted.digest;
    counts->ready += (said->flags & ANNOUNCES_READY) != 0;
}

static struct member_counts count_members(const struct agreement *agreement)
{
    const struct layout *layout = agreement->epoch->from;
    struct member_counts counts = {0};

    for (unsigned i = 0; i < layout->member_count; i++)
        if (!layout->members[i].removed && layout->members[i].id != agreement->self)
            count_member(agreement, &layout->members[i], &counts);
    assert(counts.agreed <= counts.heard && counts.heard <= counts.staying);
    return counts;
}

bool agreement_heard_all(const struct agreement *agreement)
{
    struct member_counts counts = count_members(agreement);

    return counts.heard == counts.staying;
}

bool agreement_some_ready(const struct agreement *agreement)
{
    return count_members(agreement).ready > 0;
}

/* A restart loses `backed`, which records the removal that this node has agreed to. So this
 * function also waits until every member has answered since the restart. Until then, a member may
 * still rely on what this node agreed to before. */
bool agreement_may_keep(const struct agreement *agreement)
{
    const struct member_counts counts = count_members(agreement);

    return agreement->backed == 0 && counts.current == counts.members;
}

/* --- what this node announces ---------------------------------------------------------------- */

uint64_t agreement_ignored(const struct agreement *agreement, struct buffer *ids)
{
    const struct layout *layout = agreement->epoch->from;

    assert(ids->size == 0);
    for (unsigned i = 0; i < layout->member_count; i++) {
        uint64_t id = layout->members[i].id;

        if (id != agreement->self && changes_remove(&agreement->wanted, id))
            buffer_append_u64(ids, id);
    }
    return ids->size > 0 ? digest64(buffer_bytes(ids)) : 0;
}

struct announcement agreement_announcement(const struct agreement *agreement)
{
    const struct epoch *epoch = agreement->epoch;
    CLEANUP(buffer_fini) struct buffer ids = {0};
    struct announcement own = {0};

    if (!agreement->certain || agreement->removed_in)
        return own;
    own = (struct announcement){.cluster = epoch->cluster,
                                .number = epoch->number,
                                .digest = epoch->digest,
                                .wanted = agreement->wanted.digest};
    if (agreement->ended != epoch->number)
        return own;
    own.flags = ANNOUNCES_EPOCH | (agreement->all_announced ? ANNOUNCES_ALL : 0) |
                (agreement->ready == epoch->number ? ANNOUNCES_READY : 0);
    if (agreement->awaits_links)
        return own;
    if (agreement->rescues && changes_only_indexes(&agreement->wanted))
        return own;
    if (agreement->backed != own.wanted && changes_remove_any(&agreement->wanted))
        return own;
    /* This node may have started from an old copy of its data directory. So it agrees to nothing
     * while a member could still rely on an announcement from before the restart. */
    if (agreement_heard_all(agreement) && agreement->ignored == agreement_ignored(agreement, &ids))
        own.flags |= ANNOUNCES_CHANGES;
    return own;
}

/* --- changes --------------------------------------------------------------------------------- */

static void check_force(struct agreement *agreement)
{
    struct loss loss = loss_of(agreement->epoch, &agreement->wanted);

    agreement->needs_force = loss_is_unsafe(&loss) && !loss.forced;
}

void agreement_want(struct agreement *agreement, const struct changes *changes)
{
    assert(agreement->epoch);
    changes_join(&agreement->wanted, changes);
    check_force(agreement);
}

void agreement_got_changes(struct agreement *agreement, const struct changes *changes)
{
    bool offered = false;

    for (unsigned i = 0; i < agreement->heard_count; i++) {
        struct heard *peer = &agreement->heard[i];

        if (peer->said.wanted == changes->digest && is_partner(agreement, peer)) {
            peer->joined = changes->digest;
            offered = true;
        }
    }
    if (offered)
        agreement_want(agreement, changes);
}

/* --- epochs ---------------------------------------------------------------------------------- */

/* Switches to the epoch. Wanted changes that it has not applied stay pending. */
static void enter(struct agreement *agreement, struct epoch *epoch)
{
    assert(epoch != agreement->epoch && epoch_has_member(epoch, agreement->self));
    epoch_free(agreement->epoch);
    agreement->epoch = epoch_ref(epoch);
    agreement->all_announced = false;
    agreement->backed = 0;
    changes_subtract(&agreement->wanted, &epoch->changes);
    check_force(agreement);
    for (unsigned i = 0; i < agreement->heard_count; i++)
        agreement->heard[i].joined = 0;
}

/* Enters the next epoch, unless it excludes this node. A leaving node instead waits to hear that
 * the others have entered it. */
static void advance(struct agreement *agreement, const struct changes *changes)
{
    CLEANUP(epoch_freep) struct epoch *next = epoch_next(agreement->epoch, changes);

    if (epoch_has_member(next, agreement->self))
        enter(agreement, next);
}

static bool asks_to_leave(const struct agreement *agreement, uint64_t id)
{
    for (unsigned i = 0; i < agreement->wanted.count; i++)
        if (agreement->wanted.at[i].kind == CHANGE_LEAVE && agreement->wanted.at[i].id == id)
            return agreement_stays(agreement, id);
    return false;
}

/* Whether to adopt epoch `number` from a member that joined after our epoch. We may have to,
 * because all members that we know may be gone. A new member announces an epoch only once half of
 * the older members are in it. So if more than half of them stay (leaving ones do not count), at
 * least one staying member is in that epoch, and it is safe to follow. */
static bool believes_new_member(const struct agreement *agreement, uint64_t number)
{
    const struct loss loss = loss_of(agreement->epoch, &agreement->wanted);
    const struct layout *layout = agreement->epoch->from;
    unsigned leaving = 0;

    for (unsigned i = 0; i < layout->member_count; i++)
        leaving += asks_to_leave(agreement, layout->members[i].id);
    return number > agreement->epoch->number + 1 || 2 * loss.staying > loss.members + leaving;
}

static bool is_established(const struct epoch *epoch, uint64_t id)
{
    return epoch_has_member(epoch, id) &&
           epoch->from->members[layout_find(epoch->from, id)].rev < epoch->number;
}

/* Whether this node would adopt the peer's epoch, or would believe the peer's claim that this node
 * was removed. */
static bool may_follow(const struct agreement *agreement, const struct heard *peer)
{
    const struct epoch *epoch = agreement->epoch;
    bool named = peer->said.flags & ANNOUNCES_YOU;

    if (agreement->removed_in || (epoch && peer->said.cluster != epoch->cluster))
        return false;
    /* The peer's epoch predates this node's automatic removal. */
    if (peer->said.number < agreement->returns_from)
        return false;
    if (!epoch || (!agreement->certain && !named))
        return named;
    if (agreement->read_only && named && peer->said.number == epoch->number + 1)
        return false;
    if (peer->said.number < epoch->number || peer->said.digest == epoch->digest ||
        changes_remove(&agreement->wanted, peer->id))
        return false;
    /* The peer is in a rival epoch with our number. If it is established (it joined earlier), it
     * has removed all established members of our epoch. New members may be in both, and switch to
     * the peer's. */
    if (peer->said.number == epoch->number) {
        return is_established(epoch, peer->id) &&
               (!named || !agreement->certain || !is_established(epoch, agreement->self));
    }
    if (!agreement->certain || epoch_has_member(epoch, peer->id))
        return true;
    return named && layout_find(epoch->from, peer->id) < 0 &&
           believes_new_member(agreement, peer->said.number);
}

/* Whether this leaving node must keep taking part, because some members are not in the next epoch
 * yet. If the members that have entered it are lost, the rest need this node's agreement again. */
static bool is_still_needed(const struct agreement *agreement, const struct announcement *ahead)
{
    if (ahead->flags & ANNOUNCES_YOU || ahead->number != agreement->epoch->number + 1 ||
        !asks_to_leave(agreement, agreement->self))
        return false;
    for (unsigned i = 0; i < agreement->epoch->from->member_count; i++) {
        const uint64_t id = agreement->epoch->from->members[i].id;
        const struct announcement *said = agreement_heard(agreement, id);

        if ((!said || said->number < ahead->number) && agreement_stays(agreement, id) &&
            !asks_to_leave(agreement, id))
            return true;
    }
    return false;
}

/* Returns the announcement of the latest epoch that this node should adopt, or NULL. */
static const struct announcement *leading(const struct agreement *agreement)
{
    const struct announcement *best = NULL;

    for (unsigned i = 0; i < agreement->heard_count; i++) {
        const struct announcement *said = &agreement->heard[i].said;

        if ((!best || said->number > best->number) && may_follow(agreement, &agreement->heard[i]))
            best = said;
    }
    return best && is_still_needed(agreement, best) ? NULL : best;
}

/* Whether to fetch this peer's epoch. Normally only the latest, `ahead`, will do. A node unsure of
 * its own epoch takes any later one, because the nodes in the latest may be dead. */
static bool offers_epoch(const struct agreement *agreement, const struct heard *peer,
                         const struct announcement *ahead)
{
    return ahead &&
           (agreement->certain ? peer->said.digest == ahead->digest : may_follow(agreement, peer));
}

void agreement_got_epoch(struct agreement *agreement, struct epoch *epoch)
{
    const struct announcement *ahead = leading(agreement);
    bool offered = false;

    for (unsigned i = 0; i < agreement->heard_count && !offered; i++) {
        offered = agreement->heard[i].said.digest == epoch->digest &&
                  offers_epoch(agreement, &agreement->heard[i], ahead);
    }
    if (!offered || !epoch_has_member(epoch, agreement->self))
        return;
    if (!agreement->certain ||
        epoch->digest != epoch_next_digest(agreement->epoch, epoch->changes.digest)) {
        /* This epoch is not the successor of ours, although an epoch cannot end without our
         * agreement. So either our data directory is an old copy, or we are a new member that is
         * switching to a rival epoch. */
        agreement->certain = false;
        changes_fini(&agreement->wanted);
    }
    enter(agreement, epoch);
}

static void follow(struct agreement *agreement, const struct announcement *ahead)
{
    if (!(ahead->flags & ANNOUNCES_YOU))
        agreement->removed_in = ahead->number;
    else if (ahead->digest == epoch_next_digest(agreement->epoch, agreement->wanted.digest))
        advance(agreement, &agreement->wanted);
    else if (ahead->digest == epoch_next_digest(agreement->epoch, 0))
        advance(agreement, &(struct changes){0});
}

/* If an unknown member tells this node to rejoin after an automatic removal, returns that member's
 * epoch number, and otherwise 0. The unknown member is believed because all the members that this
 * node knows may have been replaced meanwhile.
 *
 * A cluster of fewer than three members removes nobody automatically. A node of such a cluster must
 * have been split off by force, so it ignores the request and keeps its data. */
static uint64_t recalled_in(const struct agreement *agreement, const struct member_counts *counts)
{
    const struct epoch *epoch = agreement->epoch;

    if (agreement->is_newcomer)
        return 0;
    for (unsigned i = 0; counts->members >= 2 && i < agreement->heard_count; i++) {
        const struct heard *peer = &agreement->heard[i];

        if (peer->said.flags & ANNOUNCES_RETURN && peer->said.cluster == epoch->cluster &&
            peer->said.number > epoch->number + 1 && layout_find(epoch->from, peer->id) < 0)
            return peer->said.number;
    }
    return 0;
}

static bool is_confirmed(const struct agreement *agreement, const struct member_counts *counts)
{
    const struct epoch *epoch = agreement->epoch;
    const struct layout_member *self =
        &epoch->from->members[layout_find(epoch->from, agreement->self)];

    /* A new member trusts its epoch once the older members that have not entered it are too few to
     * form a rival epoch. */
    if (self->rev == epoch->number && epoch->number > 1) {
        return counts->established_here > 0 &&
               (2 * counts->established_here >= counts->established ||
                !counts->established_missing);
    }
    if (counts->rival)
        return false;
    /* This node may have been one epoch further before its restart. That is harmless if some member
     * wants no change: the next epoch then has the same owners, and has purged nothing yet. */
    if (counts->quiet > 0 && epoch->stage == EPOCH_STABLE && !epoch_has_queued_changes(epoch))
        return true;
    return counts->heard == counts->staying;
}

static bool may_end(const struct agreement *agreement, const struct member_counts *counts)
{
    unsigned own = agreement_announcement(agreement).flags;

    if (!(own & ANNOUNCES_CHANGES) || counts->agreed < counts->staying)
        return false;
    if (agreement->wanted.count == 0)
        return own & ANNOUNCES_READY && counts->ready == counts->staying;
    return !agreement->needs_force && agreement_stays(agreement, agreement->self);
}

void agreement_step(struct agreement *agreement)
{
    const struct announcement *ahead = leading(agreement);
    struct member_counts counts;

    if (!agreement->epoch || agreement->removed_in)
        return;
    counts = count_members(agreement);
    agreement->removed_in = recalled_in(agreement, &counts);
    if (agreement->removed_in)
        return;
    if (!agreement->certain) {
        agreement->certain = !ahead && is_confirmed(agreement, &counts);
        return;
    }
    if (agreement->ended == agreement->epoch->number)
        agreement->all_announced |= counts.announced == counts.members || counts.told_all;
    if (counts.wanting == counts.staying && !agreement->needs_force &&
        changes_remove_any(&agreement->wanted))
        agreement->backed = agreement->wanted.digest;
    if (ahead)
        follow(agreement, ahead);
    else if (may_end(agreement, &counts))
        advance(agreement, &agreement->wanted);
}

bool agreement_need(const struct agreement *agreement, unsigned turn,
                    struct agreement_need *ret_need)
{
    const struct announcement *ahead = leading(agreement);

    for (unsigned i = 0; i < agreement->heard_count && !agreement->removed_in; i++) {
        const struct heard *peer =
            &agreement->heard[(turn % agreement->heard_count + i) % agreement->heard_count];
        uint64_t wanted = peer->said.wanted;

        /* Fetch changes even if a later epoch was announced. The only member in that epoch may be
         * dead, and the changes may remove it. */
        if (wanted != 0 && wanted != agreement->wanted.digest && wanted != peer->joined &&
            !agreement->read_only && is_partner(agreement, peer)) {
            *ret_need = (struct agreement_need){.peer = peer->id, .digest = wanted};
            return true;
        }
        if (offers_epoch(agreement, peer, ahead)) {
            *ret_need = (struct agreement_need){
                .peer = peer->id, .digest = peer->said.digest, .is_epoch = true};
            return true;
        }
    }
    return false;
}

bool agreement_notice_removal(struct agreement *agreement)
{
    if (agreement->certain || agreement->removed_in || leading(agreement))
        return false;
    for (unsigned i = 0; i < agreement->heard_count; i++) {
        const struct heard *peer = &agreement->heard[i];

        if (peer->said.cluster == agreement->epoch->cluster &&
            peer->said.number > agreement->epoch->number && !(peer->said.flags & ANNOUNCES_YOU) &&
            agreement_stays(agreement, peer->id))
            agreement->removed_in = peer->said.number;
    }
    return agreement->removed_in != 0;
}

void agreement_resume(struct agreement *agreement, struct epoch *epoch)
{
    assert(!agreement->certain);
    changes_fini(&agreement->wanted);
    enter(agreement, epoch);
    agreement->certain = true;
}

void agreement_fini(struct agreement *agreement)
{
    epoch_free(agreement->epoch);
    changes_fini(&agreement->wanted);
    mem_free(agreement->heard);
    *agreement = (struct agreement){0};
}
