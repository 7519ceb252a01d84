/* SPDX-License-Identifier: Apache-2.0
 *
 * Which regions count for a wide quorum, and how many of them are enough (node/REGIONS.md). Each
 * set of regions is a bit mask. */
#pragma once

#include "proto/base/bits.h"
#include "proto/wire/rpc.h"
#include "ring/epoch.h"

static inline unsigned regions_with_owners(const struct layout *layout)
{
    unsigned regions = 0;

    for (unsigned i = 0; i < layout->region_count; i++)
        regions |= (unsigned)(layout->regions[i].owner_count > 0) << i;
    return regions;
}

/* Returns the regions that may count toward the quorum `word`. For `each_quorum`, a region whose
 * members were all given up is left out. */
static inline unsigned regions_counted(const struct epoch *epoch, int32_t word)
{
    const struct layout *layout = epoch->from;
    unsigned regions = 0;

    if (word != RPC_QUORUM_EACH)
        return ~0U;
    for (unsigned i = 0; i < layout->member_count; i++)
        regions |= (unsigned)!layout->members[i].removed << layout->members[i].region;
    return regions;
}

/* Whether `regions` has as many of the `voters` as the quorum `word` needs. */
static inline bool regions_suffice(int32_t word, unsigned voters, unsigned regions)
{
    const unsigned all = BITS_COUNT(voters), some = BITS_COUNT(voters & regions);

    return !(word == RPC_QUORUM_EACH ? some < all : 2 * some <= all);
}
