/* SPDX-License-Identifier: Apache-2.0 */
#include "node/replica/votes/deferral.h"

#include "node/replica/private.h"

static bool is_new(const struct replica *replica, unsigned partition)
{
    return !layout_owns(replica->cluster->epoch->from, partition,
                        (unsigned)replica->cluster->self_member);
}

/* Counts the partition's old owners that were not removed. Returns 0 if one of those stops being an
 * owner. */
static unsigned count_staying(const struct epoch *epoch, unsigned partition)
{
    const struct layout *from = epoch->from;
    unsigned count = 0;

    for (unsigned k = 0; k < from->owner_count; k++) {
        const unsigned owner = from->owners[(size_t)partition * from->owner_count + k];

        if (from->members[owner].removed)
            continue;
        if (!layout_owns(epoch->to, partition, owner))
            return 0;
        count++;
    }
    return count;
}

/* Whether reads still find every acknowledged write if this loop fetches the partition only after
 * the move.
 *
 * When the number of replicas falls, the owners normally compare their copies first, because a
 * smaller quorum could miss the owner that has a write. If two owners remain, a majority is both of
 * them. A read then sees all that either has, so the comparison can wait.
 *
 * If that number does not fall, only a partition that is new here lacks writes. It can wait if this
 * node is its only new owner among three or more, because the others form a majority. */
static bool can_wait(const struct replica *replica, unsigned partition)
{
    const struct epoch *epoch = replica->cluster->epoch;
    const struct layout *to = epoch->to;
    const unsigned staying = count_staying(epoch, partition);

    if (merkle_copies_fall(epoch->from, to))
        return to->region_count == 1 && to->owner_count == 2 && staying == 2;
    return !is_new(replica, partition) || (staying + 1 == to->owner_count &&
                                           to->regions[replica->cluster->region].owner_count >= 3);
}

static bool is_due(const struct replica *replica)
{
    if (!headroom_is_clogged(replica))
        return false;
    for (unsigned p = 0; p < replica->env->config.partitions; p++)
        if (repair_must_fetch(replica->votes.repair, p) && !can_wait(replica, p))
            return false;
    return true;
}

bool deferral_is_stuck(const struct replica *replica)
{
    return headroom_is_clogged(replica) && !is_due(replica);
}

static bool votes_without_data(const struct replica *replica, unsigned partition)
{
    return repair_must_fetch(replica->votes.repair, partition) && is_new(replica, partition) &&
           replica_votes(replica, &(struct store_key){.space = STORE_OWN, .partition = partition});
}

void deferral_tick(struct replica *replica)
{
    unsigned count = 0;

    if (!is_due(replica))
        return;
    for (unsigned p = 0; p < replica->env->config.partitions; p++) {
        if (votes_without_data(replica, p)) {
            votes_lose(replica, p);
            count++;
        }
    }
    if (count > 0) {
        effects_log(replica->env->effects, LOG_WARNING,
                    "copying-deferred loop=%u partitions=%u hint=\"tombstones have filled this "
                    "node; it catches up when they are purged\"",
                    replica->env->config.loop, count);
    }
}

bool deferral_ends_copy(const struct replica *replica)
{
    if (!is_due(replica))
        return false;
    for (unsigned p = 0; p < replica->env->config.partitions; p++)
        if (votes_without_data(replica, p))
            return false;
    return true;
}
