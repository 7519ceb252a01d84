/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/water_fill.h"

#include "proto/base/bits.h"
#include "proto/base/memory.h"

/* A water level: replicas per unit of weight, as a fraction. */
struct level {
    uint64_t slots;
    uint64_t weight; /* above 0 */
};

static bool level_below(struct level a, struct level b)
{
    return (uint128)a.slots * b.weight < (uint128)b.slots * a.weight;
}

static uint64_t level_share(struct level level, uint32_t weight)
{
    return (uint64_t)((uint128)level.slots * weight / level.weight);
}

/* Nodes and zones that have not reached their limit yet, and what is left for them. */
struct basin {
    const struct placement_input *input;
    uint64_t *shares;
    bool *full;          /* per node */
    struct level *zones; /* per zone; weight 0: full */
    struct level total;
};

static unsigned owner_count(const struct placement_input *input)
{
    return MIN(input->n_max, input->node_count);
}

unsigned water_fill_zone_limit(const struct placement_input *input)
{
    CLEANUP(mem_freep) unsigned *nodes = mem_alloc(input->zone_count * sizeof(*nodes));
    unsigned limit = 0;
    unsigned room = 0;

    for (unsigned i = 0; i < input->node_count; i++)
        nodes[input->nodes[i].zone]++;
    while (room < owner_count(input)) {
        limit++;
        room = 0;
        for (unsigned z = 0; z < input->zone_count; z++)
            room += MIN(nodes[z], limit);
    }
    return limit;
}

static void settle_node(struct basin *basin, unsigned node, uint64_t share)
{
    const struct placement_node *n = &basin->input->nodes[node];

    assert(!basin->full[node]);
    basin->full[node] = true;
    basin->shares[node] = share;
    basin->zones[n->zone].weight -= n->weight;
    basin->total.weight -= n->weight;
}

/* Returns the node that fills up first as the level rises to `below`, and lowers `below` to that
 * point. Returns node_count if none does. */
static unsigned first_full_node(const struct basin *basin, struct level *below)
{
    uint64_t limit = (uint64_t)basin->input->partitions << SHARE_BITS;
    unsigned found = basin->input->node_count;

    for (unsigned i = 0; i < basin->input->node_count; i++) {
        struct level level = {.slots = limit, .weight = basin->input->nodes[i].weight};

        if (basin->full[i] || !level_below(level, *below))
            continue;
        *below = level;
        found = i;
    }
    return found;
}

static unsigned first_full_zone(const struct basin *basin, struct level *below)
{
    unsigned found = basin->input->zone_count;

    for (unsigned z = 0; z < basin->input->zone_count; z++) {
        if (basin->zones[z].weight == 0 || !level_below(basin->zones[z], *below))
            continue;
        *below = basin->zones[z];
        found = z;
    }
    return found;
}

/* Raises the water until a zone, a node or everything is full. */
static void fill_step(struct basin *basin)
{
    const struct placement_input *input = basin->input;
    struct level level = basin->total;
    unsigned zone = first_full_zone(basin, &level);
    unsigned node = first_full_node(basin, &level);
    uint64_t limit = (uint64_t)input->partitions << SHARE_BITS;

    if (node < input->node_count) {
        settle_node(basin, node, limit);
        basin->zones[input->nodes[node].zone].slots -= limit;
        basin->total.slots -= limit;
        return;
    }
    for (unsigned i = 0; i < input->node_count; i++) {
        bool in_zone = zone == input->zone_count || input->nodes[i].zone == zone;

        if (!basin->full[i] && in_zone)
            settle_node(basin, i, level_share(level, input->nodes[i].weight));
    }
    if (zone < input->zone_count)
        basin->total.slots -= level.slots;
}

void water_fill_shares(const struct placement_input *input, unsigned zone_limit,
                       uint64_t *ret_shares)
{
    CLEANUP(mem_freep) bool *full = mem_alloc(input->node_count * sizeof(*full));
    CLEANUP(mem_freep)
    struct level *zones = mem_alloc(input->zone_count * sizeof(*zones));
    uint64_t limit = (uint64_t)input->partitions << SHARE_BITS;
    struct basin basin = {.input = input,
                          .shares = ret_shares,
                          .full = full,
                          .zones = zones,
                          .total.slots = owner_count(input) * limit};

    for (unsigned i = 0; i < input->node_count; i++) {
        assert(input->nodes[i].weight > 0);
        zones[input->nodes[i].zone].slots = zone_limit * limit;
        zones[input->nodes[i].zone].weight += input->nodes[i].weight;
        basin.total.weight += input->nodes[i].weight;
    }
    while (basin.total.weight > 0)
        fill_step(&basin);
    for (unsigned i = 0; i < input->node_count; i++)
        assert(ret_shares[i] <= limit);
}

void water_fill_targets(const struct placement_input *input, unsigned zone_limit,
                        const uint64_t *shares, uint32_t *ret_targets)
{
    CLEANUP(mem_freep) uint32_t *zones = mem_alloc(input->zone_count * sizeof(*zones));
    CLEANUP(mem_freep) uint64_t *rests = mem_alloc(input->node_count * sizeof(*rests));
    uint64_t left = (uint64_t)owner_count(input) * input->partitions;

    for (unsigned i = 0; i < input->node_count; i++) {
        ret_targets[i] = (uint32_t)(shares[i] >> SHARE_BITS);
        rests[i] = (shares[i] & ((UINT64_C(1) << SHARE_BITS) - 1)) + (UINT64_C(1) << 32);
        zones[input->nodes[i].zone] += ret_targets[i];
        left -= ret_targets[i];
    }
    /* The largest remainders get a slot first. Only rounding errors can need a second round. */
    for (; left > 0; left--) {
        unsigned best = input->node_count;

        for (unsigned i = 0; i < input->node_count; i++) {
            bool room = ret_targets[i] < input->partitions &&
                        zones[input->nodes[i].zone] < zone_limit * input->partitions;

            if (room && (best == input->node_count || rests[i] > rests[best]))
                best = i;
        }
        assert(best < input->node_count);
        ret_targets[best]++;
        zones[input->nodes[best].zone]++;
        rests[best] >>= 1;
    }
}
