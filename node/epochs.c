/* SPDX-License-Identifier: Apache-2.0
 *
 * A loop's part in the step from one epoch to the next. It enters the epoch that the control tells
 * it, and reports when data has moved, and when the control may announce the epoch: only after
 * the requests that began in earlier epochs have ended. */
#include "node/machine.h"
#include "node/replica/votes/deferral.h"

#include <inttypes.h>
#include <stdio.h>

void epochs_enter(struct node *node, struct epoch *epoch)
{
    const bool changed = !node->cluster.epoch || epoch->changed == epoch->number;

    cluster_enter(&node->cluster, epoch);
    replica_enter_epoch(&node->replica);
    listing_note_tenants(&node->listing);
    node->epochs.ended = node->epochs.copied = node->epochs.searched = (struct sync_wait){0};
    if (changed) {
        node->requests.leaving = false;
        (void)snprintf(node->env.cluster_id, sizeof(node->env.cluster_id), "%016" PRIx64,
                       epoch->cluster);
        peers_follow_layout(&node->peers);
        peers_close_given_up(&node->peers);
        peers_redial_refused(&node->peers);
        votes_check(&node->replica);
        waiting_renew(&node->waiting);
        node->env.facts_changed = true;
    }
    background_enter_epoch(&node->background);
    if (node->env.phase == NODE_SERVING) /* a new member begins to serve with the next note */
        receive_peer_held(node);
    epochs_report(node);
}

void epochs_ignore(struct node *node, uint64_t serial, struct bytes ids)
{
    cluster_ignore(&node->cluster, ids);
    node->epochs.serial = serial;
    peers_follow_layout(&node->peers);
    /* End the calls to the ignored members before the control gets the report. */
    receive_peer(node);
    epochs_report(node);
}

/* Whether the condition holds, and all that was written until it began to hold is synced. */
static bool holds_durably(const struct replica *replica, struct sync_wait *wait, bool condition)
{
    assert(wait->write <= replica->appended);
    if (!wait->begun)
        wait->write = replica->appended;
    wait->begun = condition;
    return condition && replica->synced >= wait->write;
}

/* The members refuse a node that has left before that node learns of it. So it first sends new
 * requests elsewhere, and completes those under way. */
static bool has_drained(struct node *node)
{
    const struct epoch *epoch = node->cluster.epoch;
    const int self = node->cluster.self_member;

    assert(self >= 0);
    if (!node->background.handover.done || store_hints_count(node->replica.store, 0) > 0)
        return false;
    node->requests.leaving = epoch->stage == EPOCH_STABLE && epoch->goals[self].leaving &&
                             epoch->from->members[self].weight == 0;
    return !node->requests.leaving || node->requests.count == 0;
}

static uint32_t progress_flags(struct node *node)
{
    const struct replica *replica = &node->replica;
    const struct epoch *epoch = node->cluster.epoch;
    const struct purge_status purge = purging_status(&node->background);
    const bool copied =
        epoch->stage == EPOCH_COPYING && replica->votes.repair && votes_copied(replica);
    const enum bucket_verdict bucket = bucket_search_verdict(replica);
    uint32_t flags = 0;

    assert(replica->open);
    if (node->background.rescue.stage != RESCUE_DONE)
        return NOTE_RESCUING;
    if (holds_durably(replica, &node->epochs.copied, copied))
        flags |= NOTE_COPIED;
    if (!copied && deferral_is_stuck(replica))
        flags |= NOTE_STUCK;
    /* A crash must not bring back a record that was erased before the search. */
    if (holds_durably(replica, &node->epochs.searched, bucket == BUCKET_EMPTY))
        flags |= NOTE_BUCKET_EMPTY;
    if (bucket == BUCKET_NOT_EMPTY)
        flags |= NOTE_BUCKET_NOT_EMPTY;
    if (has_drained(node))
        flags |= NOTE_HANDED_OVER;
    /* Ask for an early epoch if a purge is urgent, or if a counter has too many subtotals after a
     * restart. Each start adds a subtotal, and makes the epoch's age count from 0 again. */
    if (purge.hurry ||
        (purge.may_hurry &&
         (replica->crowded_in == epoch->number || headroom_wants_purge(replica) ||
          compact_steps_awaits_expiry(&node->background.compact_steps))) ||
        (!node->cluster.previous && replica->unfolded_in == epoch->number))
        flags |= NOTE_PURGE_MANY;
    /* cluster_settled needs one more epoch after a change to survive restarts. */
    if (purge.waiting[PURGE_ERASE] + purge.waiting[PURGE_STRIP] == 0 &&
        replica->unfolded_in != epoch->number && replica->unshed_in != epoch->number &&
        replica->untrimmed_until <= epoch->number &&
        (epoch->number == 1 || epoch->changed < epoch->number))
        flags |= NOTE_PURGE_NONE;
    return flags;
}

static uint64_t linked_strays(const struct node *node)
{
    uint64_t linked = 0, unlinked = 0;

    MAP_FOR_EACH (const struct peer, peer, &node->peers.table)
        if (!peer->gone && cluster_is_stray(&node->cluster, peer->id))
            *(peer_usable(peer) ? &linked : &unlinked) |= UINT64_C(1) << peer->id % 64;
    return linked & ~unlinked;
}

/* Returns the id of a member that gossip shows as alive, but to which this loop has no link.
 * Returns 0 if there is none, and UINT64_MAX if there are several. */
static uint64_t unlinked_member(const struct node *node)
{
    uint64_t id = 0;

    MAP_FOR_EACH (const struct peer, peer, &node->peers.table)
        if (peer->needed && !peer->gone && !peer_usable(peer) && peer->id != id &&
            cluster_listens_to(&node->cluster, peer->id))
            id = id ? UINT64_MAX : peer->id;
    return node->env.config.give_up_after_ms == 0 ? 0 : id;
}

void epochs_report(struct node *node)
{
    const struct cluster *cluster = &node->cluster;
    struct note *told = &node->epochs.told;
    struct note facts = {
        .kind = NOTE_EPOCH_FACTS, .epoch = told->epoch, .serial = node->epochs.serial};

    if (node->env.phase != NODE_SERVING || node->replica.disk_failed || node->env.config.read_only)
        return;
    if (facts.epoch != cluster->epoch->number &&
        holds_durably(&node->replica, &node->epochs.ended,
                      !cluster->previous || cluster->previous->references == 1)) {
        facts.epoch = cluster->epoch->number;
        if (facts.epoch > 1) /* the first one was saved when the node began to serve */
            replica_save_epoch(&node->replica);
    }
    if (facts.epoch == cluster->epoch->number)
        facts.flags = progress_flags(node);
    facts.linked = linked_strays(node);
    facts.id = unlinked_member(node);
    if (facts.epoch == told->epoch && facts.serial == told->serial && facts.flags == told->flags &&
        facts.linked == told->linked && facts.id == told->id)
        return;
    assert(facts.epoch >= told->epoch);
    *told = facts;
    note_tell(node->env.effects, MACHINE_CONTROL, &facts, bytes_of(NULL, 0));
}
