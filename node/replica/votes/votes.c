/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "node/replica/votes/deferral.h"

#include <stdio.h>

/* Whether this node has just joined a cluster with one replica per key, and so has no other owner
 * to catch up from. An added member copies its data before reads ask it, and a forced replacement
 * accepts the loss. */
static bool starts_as_only_copy(const struct epoch *epoch, const struct layout_member *self)
{
    return epoch->to->owner_count == 1 && epoch->from->owner_count == 1 && epoch->number > 1 &&
           self->rev == epoch->number;
}

/* Whether an operator has just removed all other owners by force, and so accepted the loss. */
static bool is_last_owner(const struct epoch *epoch, unsigned self)
{
    bool forced = false;

    assert(self < epoch->from->member_count);
    for (unsigned i = 0; i < epoch->changes.count; i++)
        forced |= changes_remove_at(&epoch->changes, i) && epoch->changes.at[i].forced;
    for (unsigned i = 0; i < epoch->from->member_count; i++) {
        if (i != self && !epoch->from->members[i].removed &&
            (epoch->from->members[i].weight > 0 || epoch->to->members[i].weight > 0))
            return false;
    }
    return forced;
}

void votes_check(struct replica *replica)
{
    const struct layout_member *self =
        replica->cluster->self_member >= 0
            ? &replica->cluster->layout->members[replica->cluster->self_member]
            : NULL;
    const char *why = "";

    if (self && starts_as_only_copy(replica->cluster->epoch, self))
        replica->files.recovered = true;
    if (self && is_last_owner(replica->cluster->epoch, (unsigned)replica->cluster->self_member))
        replica->files.recovered = true;
    if (replica->files.lost_history)
        why = "the store lost part of its history";
    else if (self && self->store_id != replica->env->store_id && !replica->files.recovered)
        why = "the store is new: it was wiped, or it came after the layout";
    replica->votes.catching_up = why[0] != '\0';
    if (self && self->weight == 0 && !replica->files.lost_history)
        why = ""; /* a new member: no read asks it yet, so this is no alarm */
    (void)snprintf(replica->votes.catching_up_why, sizeof(replica->votes.catching_up_why), "%s",
                   why);
}

/* A hint belongs to none of this loop's partitions, so an answer from a hint counts only when all
 * partitions vote. */
bool replica_votes(const struct replica *replica, const struct store_key *key)
{
    return !replica->votes.catching_up || (replica->votes.repair && key->space == STORE_OWN &&
                                           repair_votes(replica->votes.repair, key->partition));
}

/* With one copy of each key there is no other owner to compare with. */
bool replica_votes_on_registers(const struct replica *replica, const struct store_key *key)
{
    const struct epoch *epoch = replica->cluster->epoch;

    if (!replica_votes(replica, key))
        return false;
    if (replica->votes.repair)
        return repair_trusts(replica->votes.repair, key->partition, replica->synced);
    return replica->trust.distrust == DISTRUST_NONE ||
           (epoch && epoch->from->owner_count == 1 && epoch->to->owner_count == 1);
}

static bool has_room_to_recover(const struct replica *replica)
{
    bool has_memory = !replica_memory_is_full(replica);

    for (unsigned p = 0; !has_memory && p < replica->env->config.partitions; p++)
        has_memory =
            headroom_may_overdraw(replica, &(struct store_key){.space = STORE_OWN, .partition = p});
    return has_memory && store_may_repair(replica->store);
}

/* A loop without room to recover lost data does not delay a change of members, because the change
 * may be what makes room. Its old partitions stay without a vote, and later recover from the new
 * owners. Those have copied from all old owners, unless the number of replicas falls. */
bool votes_copied(const struct replica *replica)
{
    const struct epoch *epoch = replica->cluster->epoch;
    struct repair_status status;

    assert(epoch->stage == EPOCH_COPYING && replica->votes.repair);
    if (repair_copied(replica->votes.repair) || deferral_ends_copy(replica))
        return true;
    if (has_room_to_recover(replica) || !cluster_settled(replica->cluster) ||
        merkle_copies_fall(epoch->from, epoch->to))
        return false;
    for (unsigned p = 0; p < epoch->from->parameters.partitions; p++) {
        if (!repair_votes(replica->votes.repair, p) &&
            !layout_owns(epoch->from, p, (unsigned)replica->cluster->self_member))
            return false;
    }
    repair_status(replica->votes.repair, &status);
    return status.uncopied == 0;
}

struct merkle_owner replica_merkle_owner(const struct replica *replica)
{
    assert(replica->cluster->self_member >= 0);
    return (struct merkle_owner){(unsigned)replica->cluster->self_member, replica->env->config.loop,
                                 replica->env->config.loops};
}

void votes_note(struct replica *replica, struct repair_event event)
{
    struct repair_effects none;

    assert(event.kind > REPAIR_MERGED);
    event.now_ms = replica->env->now_ms;
    if (replica->votes.repair)
        repair_step(replica->votes.repair, &event, &none);
}

void votes_start(struct replica *replica)
{
    struct repair *former = replica->votes.repair;
    const bool forgiven = former && !replica->votes.catching_up && !repair_all_vote(former);
    const struct repair_config config = {.layout = replica->cluster->epoch->from,
                                         .next = replica->cluster->epoch->to,
                                         .copying = replica->cluster->epoch->stage == EPOCH_COPYING,
                                         .unsettled = !cluster_settled(replica->cluster),
                                         .former = forgiven ? NULL : former,
                                         .self = replica_merkle_owner(replica),
                                         .source = store_merkle_source(replica->store),
                                         .budget = &replica->env->budget,
                                         .good_copies = replica->votes.good_copies,
                                         .appended = &replica->appended,
                                         .far_bytes_per_s = replica->env->config.wan_rate,
                                         .seed = prng_next(&replica->env->prng)};

    assert(replica->open);
    if (!former)
        replica->trust.first_sequence = store_purge_source(replica->store).mark(replica->store);
    replica->votes.losses++;
    replica->votes.repair = repair_new(&config, replica->env->now_ms);
    if (former)
        repair_free(former);
    else if (replica->votes.catching_up)
        votes_note(replica, (struct repair_event){.kind = REPAIR_LOST_ALL});
    else if (replica->files.has_state)
        votes_note(replica, (struct repair_event){.kind = REPAIR_AWAY});
    if (!former && replica->trust.distrust != DISTRUST_NONE)
        votes_note(replica, (struct repair_event){.kind = REPAIR_DISTRUST});
    if (repair_untrusted_count(replica->votes.repair) > 0)
        replica->trust.distrust = MAX(replica->trust.distrust, (enum distrust)DISTRUST_EARLIER);
    if (!repair_all_vote(replica->votes.repair))
        horizon_forget(replica);
    bookmarks_void_unowned(replica);
    markers_check_partitions(replica);
    lag_start(replica);
}

static void set_lost_history(struct replica *replica, bool lost)
{
    assert(lost || replica->files.recovered);
    replica->files.lost_history = lost;
    votes_check(replica);
    replica_save_state(replica, false);
    replica->env->facts_changed = true;
}

static void lose_votes(struct replica *replica, struct repair_event event)
{
    assert(event.kind == REPAIR_LOST || event.kind == REPAIR_LOST_ALL);
    replica->votes.losses++;
    replica->votes.recovery_syncs = false;
    votes_note(replica, event);
    horizon_forget(replica);
    if (!replica->files.lost_history)
        set_lost_history(replica, true);
}

void votes_lose(struct replica *replica, unsigned partition)
{
    assert(partition < replica->env->config.partitions);
    bookmarks_void(replica, partition);
    lose_votes(replica, (struct repair_event){.kind = REPAIR_LOST, .partition = partition});
}

void votes_note_good_copies(struct replica *replica, unsigned partition, unsigned count)
{
    assert(partition < replica->env->config.partitions);
    replica->votes.good_copies[partition] = (uint8_t)count;
}

void votes_lose_all(struct replica *replica)
{
    bookmarks_void_all(replica);
    lose_votes(replica, (struct repair_event){.kind = REPAIR_LOST_ALL});
}

void votes_told_older(struct replica *replica, struct bytes peer_name)
{
    if (replica->votes.told_older)
        return;
    replica->votes.told_older = true;
    replica->env->counters.evidence++;
    effects_log(replica->env->effects, LOG_ERROR,
                "store-older peer=%.*s hint=\"this peer knew a later state of the data directory; "
                "this node compares all its partitions with their other owners\"",
                (int)peer_name.size, (const char *)peer_name.data);
    votes_lose_all(replica);
}

static void end_recovery(struct replica *replica)
{
    assert(replica->votes.catching_up);
    assert(replica->synced >= replica->votes.recovery_write);
    replica->votes.recovery_syncs = false;
    replica->files.recovered = true;
    replica->votes.recovered_ms = replica->env->now_ms;
    replica->damage.lost_unknown_keys = false;
    replica->files.outdated_below = 0;
    store_forgive(replica->store);
    set_lost_history(replica, false);
    lag_inherit(replica);
    effects_log(replica->env->effects, LOG_INFO, "caught-up loop=%u", replica->env->config.loop);
}

void votes_lose_key(struct replica *replica, uint64_t position)
{
    assert(replica->cluster->layout);
    recent_forget(replica->recent, position, replica->env->now_ms);
    votes_lose(replica, layout_partition(replica->cluster->layout, position));
}

static void note_position(void *positions, uint64_t position)
{
    buffer_append_u64(positions, position);
}

/* Stores damage markers for the records that were destroyed with their names, and of which no other
 * owner had a copy. */
static void mark_lost_keys(struct replica *replica)
{
    CLEANUP(buffer_fini) struct buffer positions = {0};

    store_drop_lost(replica->store, note_position, &positions);
    for (struct reader reader = {.rest = buffer_bytes(&positions)}; reader.rest.size > 0;) {
        const uint64_t position = reader_u64(&reader);

        votes_lose_key(replica, position);
        markers_put_nameless(replica, position);
    }
}

/* Ends a recovery once all partitions vote and the fetched records are synced. */
void votes_tick(struct replica *replica)
{
    assert(replica->votes.repair);
    mark_lost_keys(replica);
    horizon_tick(replica);
    trust_tick(replica);
    deferral_tick(replica);
    if (!replica->votes.catching_up || !repair_all_vote(replica->votes.repair) ||
        store_purge_source(replica->store).waiting(replica->store, PURGE_UNCONFIRMED) > 0)
        return;
    if (!replica->votes.recovery_syncs)
        replica->votes.recovery_write = replica->appended;
    replica->votes.recovery_syncs = true;
    if (replica->synced >= replica->votes.recovery_write)
        end_recovery(replica);
}
