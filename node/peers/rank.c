/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which of the members' verdicts count, so that avoiding unfit nodes never leaves too few
 * to carry the load. It uses only the layout and gossip, so all nodes come to the same result. */
#include "node/peers/rank.h"

#include "node/peers/private.h"

/* Returns the mildest reason that is avoided in the region. The graver ones are avoided too, and
 * together they affect at most half of the running members. A failed disk or a node that is cut off
 * can carry no load, so these are always avoided. */
static unsigned mildest_avoided(const struct cluster *cluster, unsigned region)
{
    unsigned with_gravest[UNFIT_REASONS] = {0}, running = 0, avoided = 0, bit = 0;

    for (unsigned i = 0; i < cluster->layout->member_count; i++) {
        const struct layout_member *member = &cluster->layout->members[i];
        const struct cluster_member *seen = cluster_find(cluster, member->id);

        if (member->region != region || member->removed || !seen || seen->state >= GOSSIP_DEAD)
            continue;
        running++;
        if (seen->meta.unfit) {
            with_gravest[unfit_gravest_bit(seen->meta.unfit)]++;
            avoided++;
        }
    }
    while (2 * avoided > running && 1U << bit < UNFIT_DISK_FAILED)
        avoided -= with_gravest[bit++];
    return 1U << bit;
}

static uint32_t rank_of(unsigned unfit, unsigned mildest)
{
    if (unfit < mildest)
        return 0;
    return unfit == UNFIT_SLOW ? RANK_LATE : RANK_UNFIT;
}

void ranks_update(struct peers *peers)
{
    const struct cluster *cluster = peers->cluster;
    unsigned mildest[REGIONS_MAX];

    for (unsigned i = 0; i < cluster->layout->region_count; i++)
        mildest[i] = mildest_avoided(cluster, i);
    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        peer->verdict_rank =
            rank_of(peer->unfit, mildest[peer->path ? peer->path - peers->paths : cluster->region]);
    }
    peers->mildest_avoided = mildest[cluster->region];
    peers->verdict_rank = rank_of(peers->env->unfit, peers->mildest_avoided);
}
