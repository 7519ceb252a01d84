/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/private.h"
#include "ring/capacity.h"

enum {
    /* Anti-entropy leaves 1/6 of the keys' memory to clients, which is more than one growth step of
     * the index (1/8). */
    HEADROOM_PART = 6,
    ALLOWANCE_PART = 128, /* per epoch, 1/128 more keys may be fetched into the headroom, ... */
    GROWTH_PART = 32,     /* ... unless 1/32 more keys would make the index grow */
    NEAR_PART = 4,        /* a limit is near when less than 1/4 of the memory or disk is left */
    CLOGGED_MS = 2000,    /* how long compaction gets to make room, after purge_delay */
    PURGE_KEYS_MIN = 100, /* fewer tombstones free too little to be worth an epoch */
    /* How long headroom_has_held_back stays true. It is longer than the pause between two
     * comparisons with one partner. */
    TOLD_MS = 30000,
};

static uint64_t fetch_limit(const struct replica *replica)
{
    const uint64_t limit = replica->env->node_key_bytes;

    return limit - limit / HEADROOM_PART;
}

static bool is_dead(const struct replica *replica, const struct replica_merge *merge)
{
    struct object_outlook outlook;
    struct register_record record;

    if (store_key_is_register(merge->key))
        return register_decode(merge->object, &record) && !register_has_value(&record);
    return object_outlook(merge->object, &outlook) &&
           (outlook.deleted || outlook.end_ms <= replica->env->wall_ms);
}

static bool purge_will_free_headroom(const struct replica *replica)
{
    const struct shared_use use = shared_use_of_node(replica);
    const uint64_t bytes_each = use.key_memory / MAX(use.keys, UINT64_C(1));

    return replica->cluster->epoch->stage == EPOCH_STABLE && !replica->peers->time.some_away &&
           (use.keys - use.dead_keys) * bytes_each < fetch_limit(replica);
}

/* Records of a partition that is being refilled or copied are never held back, because the purge
 * that would make room waits for that partition. */
bool headroom_holds_back(struct replica *replica, const struct replica_merge *merge)
{
    const uint64_t used = shared_key_memory(replica);
    struct headroom *headroom = &replica->headroom;
    struct store_status store;

    if (used <= fetch_limit(replica) || replica_is_marker(merge->object) ||
        store_size(replica->store, merge->key) > 0 ||
        repair_must_fetch(replica->votes.repair, merge->key->partition))
        return false;
    store_status(replica->store, &store);
    if (used <= replica->env->node_key_bytes) {
        /* A loop with few keys must get on too, or the purge would wait for it. */
        const uint64_t mean_keys = shared_use_of_node(replica).keys / replica->env->config.loops;

        if (!is_dead(replica, merge) && !purge_will_free_headroom(replica))
            return false;
        if (headroom->taken < MAX(store.keys, mean_keys) / ALLOWANCE_PART &&
            store_keys_until_growth(replica->store) > store.keys / GROWTH_PART) {
            headroom->taken++;
            return false;
        }
    }
    headroom->held_ms = replica->env->now_ms;
    return true;
}

bool headroom_wants_purge(const struct replica *replica)
{
    const uint64_t limit = replica->env->node_key_bytes;
    struct store_status store;

    store_status(replica->store, &store);
    if (store.dead_keys < PURGE_KEYS_MIN)
        return false;
    if (store_purge_frees_memory(&store) && shared_key_memory(replica) > limit - limit / NEAR_PART)
        return true;
    return store_purge_frees_disk(&store) && store_client_room_bytes(replica->store) <
                                                 store_kept_bytes(replica->store) / (NEAR_PART - 1);
}

/* Whether this node may exceed its memory limit a little, which it may if its live keys alone would
 * fit. Owners full of tombstones are slightly over their limit, so a replacement of the same size
 * could not finish copying from them. The purge that would make room waits for that copy. */
static bool may_exceed_memory_limit(const struct replica *replica)
{
    const struct shared_use use = shared_use_of_node(replica);
    const uint64_t limit = replica->env->node_key_bytes;

    return use.key_memory <= limit + limit / CAPACITY_OVERDRAFT_PART &&
           shared_purge_frees_memory(replica) &&
           (use.keys - use.dead_keys) * (use.key_memory / use.keys) < limit;
}

bool headroom_may_overdraw(const struct replica *replica, const struct store_key *key)
{
    return key->space == STORE_OWN && replica->votes.repair &&
           repair_must_fetch(replica->votes.repair, key->partition) &&
           may_exceed_memory_limit(replica);
}

bool headroom_takes_handoff(const struct replica *replica, const struct store_key *key)
{
    return key->space == STORE_OWN && replica->cluster->epoch->stage == EPOCH_COPYING &&
           may_exceed_memory_limit(replica);
}

static bool tombstones_stop_move(const struct replica *replica)
{
    const struct epoch *epoch = replica->cluster->epoch;
    struct store_status store;

    if (epoch->stage != EPOCH_COPYING || !cluster_settled(replica->cluster))
        return false;
    store_status(replica->store, &store);
    if (shared_purge_frees_memory(replica) && replica_memory_is_full(replica) &&
        !may_exceed_memory_limit(replica))
        return true;
    return store_purge_frees_disk(&store) &&
           !(merkle_copies_fall(epoch->from, epoch->to) ? store_may_repair(replica->store)
                                                        : store_may_copy(replica->store));
}

bool headroom_is_clogged(const struct replica *replica)
{
    const uint64_t since_ms = replica->headroom.clogged_ms;

    return since_ms != 0 &&
           replica->env->now_ms >= since_ms + replica->env->config.purge_delay_ms + CLOGGED_MS &&
           tombstones_stop_move(replica);
}

void headroom_note_full_disk(struct replica *replica)
{
    replica->headroom.full_ms = replica->env->now_ms;
}

bool headroom_has_held_back(const struct replica *replica)
{
    const uint64_t last_ms = MAX(replica->headroom.held_ms, replica->headroom.full_ms);

    return last_ms != 0 && replica->env->now_ms < last_ms + TOLD_MS;
}

/* Tells anti-entropy when there is room again. After a comparison that could store nothing, it
 * would otherwise rest for up to ten minutes. */
void headroom_tick(struct replica *replica)
{
    if (!tombstones_stop_move(replica))
        replica->headroom.clogged_ms = 0;
    else if (replica->headroom.clogged_ms == 0)
        replica->headroom.clogged_ms = replica->env->now_ms;
    if (replica->headroom.held_ms == 0 || shared_key_memory(replica) > fetch_limit(replica))
        return;
    replica->headroom.held_ms = 0;
    votes_note(replica, (struct repair_event){.kind = REPAIR_ROOM});
}
