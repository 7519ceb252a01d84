/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/diversion.h"

#include "proto/base/memory.h"

struct diversion {
    const struct layout *from, *to;
    const bool *full;
    uint8_t *owners; /* as in `to`, with the copies that were diverted so far */
    unsigned loads[LAYOUT_MEMBERS_MAX];
    unsigned zones[LAYOUT_MEMBERS_MAX]; /* the index of the first member in the same zone */
    unsigned zone_limits[REGIONS_MAX];  /* the most owners that a partition has in one zone */
};

static uint8_t *owners_of(const struct diversion *diversion, unsigned partition)
{
    return diversion->owners + (size_t)partition * diversion->to->owner_count;
}

/* Counts the owners in the member's zone, supposing that it replaces owners[slot]. */
static unsigned count_in_zone(const struct diversion *diversion, const uint8_t *owners,
                              unsigned slot, unsigned member)
{
    unsigned count = 1;

    for (unsigned k = 0; k < diversion->to->owner_count; k++)
        count += k != slot && diversion->zones[owners[k]] == diversion->zones[member];
    return count;
}

static void survey_owners(struct diversion *diversion)
{
    const struct layout *to = diversion->to;

    layout_number_zones(to, diversion->zones);
    for (size_t i = 0; i < (size_t)to->parameters.partitions * to->owner_count; i++) {
        diversion->owners[i] = (uint8_t)to->owners[i];
        diversion->loads[to->owners[i]]++;
    }
    for (unsigned p = 0; p < to->parameters.partitions; p++) {
        const uint8_t *owners = owners_of(diversion, p);

        for (unsigned k = 0; k < to->owner_count; k++) {
            unsigned *limit = &diversion->zone_limits[to->members[owners[k]].region];

            *limit = MAX(*limit, count_in_zone(diversion, owners, k, owners[k]));
        }
    }
}

static bool is_refused(const struct diversion *diversion, unsigned partition, unsigned member)
{
    return diversion->full[member] && !layout_owns(diversion->from, partition, member);
}

static bool is_better(const struct diversion *diversion, unsigned partition, unsigned a, unsigned b)
{
    const struct layout_member *members = diversion->to->members;
    const bool a_has_it = layout_owns(diversion->from, partition, a);

    if (a_has_it != layout_owns(diversion->from, partition, b))
        return a_has_it;
    return (uint64_t)diversion->loads[a] * members[b].weight <
           (uint64_t)diversion->loads[b] * members[a].weight;
}

/* Gives the replica at owners[slot] to another member. Returns false if none can take it. */
static bool divert(struct diversion *diversion, unsigned partition, unsigned slot)
{
    const struct layout *to = diversion->to;
    uint8_t *owners = owners_of(diversion, partition);
    const unsigned refused = owners[slot];
    const unsigned region = to->members[refused].region;
    unsigned best = refused;

    for (unsigned i = 0; i < to->member_count; i++) {
        if (to->members[i].weight == 0 || to->members[i].region != region ||
            is_refused(diversion, partition, i) || memchr(owners, (int)i, to->owner_count) ||
            count_in_zone(diversion, owners, slot, i) > diversion->zone_limits[region])
            continue;
        if (best == refused || is_better(diversion, partition, i, best))
            best = i;
    }
    diversion->loads[refused]--;
    diversion->loads[best]++;
    owners[slot] = (uint8_t)best;
    return best != refused;
}

struct layout *diversion_layout(const struct layout *from, struct layout *to, const bool *full)
{
    const size_t size = (size_t)to->parameters.partitions * to->owner_count;
    CLEANUP(mem_freep) uint8_t *owners = mem_alloc(size);
    struct diversion diversion = {.from = from, .to = to, .full = full, .owners = owners};
    bool diverted = false;

    assert(from->member_count == to->member_count);
    survey_owners(&diversion);
    for (unsigned p = 0; p < to->parameters.partitions; p++) {
        for (unsigned k = 0; k < to->owner_count; k++)
            if (is_refused(&diversion, p, owners_of(&diversion, p)[k]))
                diverted |= divert(&diversion, p, k);
    }
    return diverted ? layout_with_owners(to, bytes_of(owners, size)) : layout_ref(to);
}
