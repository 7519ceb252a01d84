/* SPDX-License-Identifier: Apache-2.0
 *
 * A purge removes the evidence that a put was applied and then deleted. A late retry of that put
 * would bring the value back. Every owner must agree to a purge, so the retry is safe if one owner
 * has agreed to none since the first attempt (node/RETRIES.md). A restart or a change of members
 * removes evidence too, so this file also tells how far back an owner's memory of ids reaches. */
#include "node/replica/private.h"
#include "proto/base/memory.h"

enum { SLOTS = 1 << 16 };

/* An id that seems older than this does not really begin with a timestamp. */
constexpr uint64_t AGE_MS_MAX = UINT64_C(365) * 24 * 3600 * 1000;

static void note_unowned(struct replica *replica, const struct layout *before)
{
    const int self = layout_find(before, replica->env->config.node_id);

    for (unsigned partition = 0; partition < replica->env->config.partitions; partition++) {
        if (self < 0 || !layout_owns(before, partition, (unsigned)self))
            replica->unowned_ms[partition] = replica->env->now_ms;
    }
}

void late_retries_enter_epoch(struct replica *replica)
{
    struct purge_times *times = &replica->purge_times;
    const struct cluster *cluster = replica->cluster;

    assert(cluster->epoch);
    if (cluster->previous)
        note_unowned(replica, cluster->previous->from);
    if (cluster->previous || times->entered_wall_ms == 0)
        times->entered_wall_ms = replica->env->wall_is_known ? replica->env->wall_ms : 0;
    /* `slots_s` lacks the purges from before a restart, and those of former owners. These removed
     * only records from before this epoch. */
    if (!cluster->previous || cluster->epoch->changed == cluster->epoch->number)
        times->since_wall_ms = times->entered_wall_ms;
}

void late_retries_tick(struct replica *replica)
{
    struct purge_times *times = &replica->purge_times;

    if (!replica->cluster->epoch || !replica->env->wall_is_known)
        return;
    if (times->entered_wall_ms == 0)
        times->entered_wall_ms = replica->env->wall_ms;
    if (times->since_wall_ms == 0)
        times->since_wall_ms = times->entered_wall_ms;
}

/* Skips the lowest bits of the position, which all keys of a group share. */
static unsigned slot_of(uint64_t position)
{
    return position / GROUP_CLASSES % SLOTS;
}

void replica_note_purge(struct replica *replica, uint64_t position)
{
    struct purge_times *times = &replica->purge_times;

    if (!times->slots_s)
        times->slots_s = mem_alloc(SLOTS * sizeof(*times->slots_s));
    times->slots_s[slot_of(position)] = (uint32_t)(replica->env->now_ms / 1000 + 1);
}

bool replica_retry_is_late(const struct replica *replica, const struct request_id *id)
{
    const struct env *env = replica->env;
    const uint64_t sent_ms = request_id_unix_ms(id);

    return replica->cluster->epoch->number >= CONTEXT_EPOCH_MIN &&
           sent_ms + env->config.purge_delay_ms < env->wall_ms &&
           sent_ms + AGE_MS_MAX > env->wall_ms;
}

bool replica_missed_id(const struct replica *replica, const struct store_key *key,
                       const struct request_id *id)
{
    const struct env *env = replica->env;
    const uint64_t sent_ms = request_id_unix_ms(id);
    const uint64_t since_ms = MAX(env->started_ms, replica->unowned_ms[key->partition]);

    return recent_lost_record(replica->recent, key->position) ||
           (sent_ms + (env->now_ms - since_ms) < env->wall_ms &&
            sent_ms + AGE_MS_MAX > env->wall_ms);
}

bool replica_rules_out_purge(const struct replica *replica, const struct store_key *key,
                             const struct request_id *id)
{
    const struct purge_times *times = &replica->purge_times;
    const struct cluster *cluster = replica->cluster;
    const uint64_t sent_ms = request_id_unix_ms(id);
    const uint64_t purged_s = times->slots_s ? times->slots_s[slot_of(key->position)] : 0;

    assert(cluster->self_member >= 0);
    if (!layout_owns(cluster->layout, key->partition, (unsigned)cluster->self_member) ||
        !replica_votes(replica, key) || times->since_wall_ms == 0)
        return false;
    /* If the coordinator finds the retry late and this node does not, our clock may be behind. */
    if (!replica_retry_is_late(replica, id) || sent_ms <= times->since_wall_ms)
        return false;
    return purged_s == 0 ||
           purged_s * 1000 + (replica->env->wall_ms - sent_ms) <= replica->env->now_ms;
}
