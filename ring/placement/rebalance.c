/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/rebalance.h"

#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "ring/layout.h"

enum { DETOURS_MAX = 16, NOBODY = PLACEMENT_NOBODY };

/* The reasons to move a copy, the cheapest first. */
enum move {
    MOVE_FILL,   /* the partition lacks an owner */
    MOVE_DIVERT, /* its new owner is above its cap, and has not fetched it yet */
    MOVE_GROW,   /* a new or changed node is below its share */
    MOVE_SHED,   /* a node is above its cap */
    MOVE_DETOUR, /* as SHED, but the receiver may exceed its own cap */
};

struct rebalance {
    const struct matching *limits;
    const struct placement_input *input;
    const uint64_t *shares;
    uint16_t *owners;
    uint32_t loads[LAYOUT_MEMBERS_MAX];
    struct prng prng;
};

/* Returns how many partitions the node owns beyond its share. The result is negative if it owns
 * fewer. */
static int64_t surplus(const struct rebalance *r, unsigned node)
{
    return (int64_t)r->loads[node] - (int64_t)(r->shares[node] >> SHARE_BITS);
}

/* Whether `node` may replace owners[slot]. */
static bool fits(const struct rebalance *r, const uint16_t *owners, unsigned slot, unsigned node)
{
    unsigned in_zone = 0;

    for (unsigned k = 0; k < r->limits->owner_count; k++) {
        if (owners[k] == node)
            return false;
        if (k != slot && owners[k] != NOBODY)
            in_zone += r->input->nodes[owners[k]].zone == r->input->nodes[node].zone;
    }
    return in_zone < r->limits->zone_limit;
}

static bool owned_before(const struct rebalance *r, unsigned partition, unsigned node)
{
    for (unsigned k = 0; k < r->input->before_count; k++)
        if (r->input->before[(size_t)partition * r->input->before_count + k] == node)
            return true;
    return false;
}

static bool may_give(const struct rebalance *r, enum move move, unsigned partition, unsigned node)
{
    if (move == MOVE_FILL || node == NOBODY)
        return node == NOBODY;
    if (move == MOVE_GROW)
        return surplus(r, node) > 0;
    return r->loads[node] > r->limits->caps[node] &&
           (move != MOVE_DIVERT || !owned_before(r, partition, node));
}

static bool may_take(const struct rebalance *r, enum move move, unsigned node)
{
    if (move == MOVE_GROW)
        return r->input->nodes[node].changed && surplus(r, node) < 0;
    return move == MOVE_FILL || move == MOVE_DETOUR || r->loads[node] < r->limits->caps[node];
}

/* Moves one copy of the partition from an owner to another node. Of the pairs that are allowed, it
 * picks the one whose surpluses differ the most. */
static bool move_one(struct rebalance *r, enum move move, unsigned partition)
{
    uint16_t *owners = r->owners + (size_t)partition * r->limits->owner_count;
    unsigned count = r->input->node_count, first = (unsigned)prng_below(&r->prng, count);
    unsigned slot = 0, taker = NOBODY;
    int64_t best = INT64_MIN;

    for (unsigned k = 0; k < r->limits->owner_count; k++) {
        if (!may_give(r, move, partition, owners[k]))
            continue;
        for (unsigned i = 0; i < count; i++) {
            unsigned node = (first + i) % count;
            int64_t gain = (owners[k] == NOBODY ? 0 : surplus(r, owners[k])) - surplus(r, node);

            if (gain <= best || !may_take(r, move, node) || !fits(r, owners, k, node))
                continue;
            best = gain;
            slot = k;
            taker = node;
        }
    }
    if (taker == NOBODY)
        return false;
    if (owners[slot] != NOBODY)
        r->loads[owners[slot]]--;
    owners[slot] = (uint16_t)taker;
    r->loads[taker]++;
    return true;
}

/* Visits the partitions in random order, and moves at most one copy of each, so that new nodes get
 * different partitions. An odd stride reaches every partition, because the number of partitions is
 * a power of two. */
static bool sweep(struct rebalance *r, enum move move)
{
    uint64_t at = prng_next(&r->prng), stride = prng_next(&r->prng) | 1;
    bool moved = false;

    for (unsigned i = 0; i < r->input->partitions; i++, at += stride)
        moved |= move_one(r, move, (unsigned)(at % r->input->partitions));
    return moved;
}

static void exhaust(struct rebalance *r, enum move move)
{
    assert(move != MOVE_DETOUR); /* detours could go on for ever */
    while (sweep(r, move)) {
    }
}

/* Keeps the partition's previous owners. If a zone has too many, the least loaded ones stay. */
static void keep_owners(struct rebalance *r, unsigned partition)
{
    const uint16_t *before = r->input->before + (size_t)partition * r->input->before_count;
    uint16_t *owners = r->owners + (size_t)partition * r->limits->owner_count;

    for (unsigned k = 0; k < r->limits->owner_count; k++)
        owners[k] = NOBODY;
    for (unsigned k = 0; k < r->limits->owner_count; k++) {
        for (unsigned i = 0; i < r->input->before_count; i++) {
            if (before[i] != NOBODY && fits(r, owners, k, before[i]) &&
                (owners[k] == NOBODY || surplus(r, before[i]) < surplus(r, owners[k])))
                owners[k] = before[i];
        }
        if (owners[k] != NOBODY)
            r->loads[owners[k]]++;
    }
}

static bool within_caps(const struct rebalance *r)
{
    uint64_t sum = 0;
    bool within = true;

    for (unsigned i = 0; i < r->input->node_count; i++) {
        within &= r->loads[i] <= r->limits->caps[i];
        sum += r->loads[i];
    }
    assert(sum == (uint64_t)r->input->partitions * r->limits->owner_count);
    return within;
}

void rebalance(struct matching *matching, const uint64_t *shares)
{
    const struct placement_input *input = matching->input;
    const size_t size = (size_t)input->partitions * matching->owner_count * sizeof(uint16_t);
    CLEANUP(mem_freep) uint16_t *owners = mem_alloc(size);
    struct rebalance r = {.limits = matching, .input = input, .shares = shares, .owners = owners};

    assert(input->before && input->node_count <= LAYOUT_MEMBERS_MAX);
    for (unsigned i = 0; i < input->node_count; i++)
        r.prng.state += input->nodes[i].id * input->nodes[i].weight;
    for (unsigned p = 0; p < input->partitions; p++)
        keep_owners(&r, p);
    for (enum move move = MOVE_FILL; move < MOVE_DETOUR; move++)
        exhaust(&r, move);
    for (unsigned i = 0; i < DETOURS_MAX && !within_caps(&r); i++) {
        (void)sweep(&r, MOVE_DETOUR);
        exhaust(&r, MOVE_DIVERT);
        exhaust(&r, MOVE_SHED);
    }
    memcpy(matching->owners, owners, size);
    memcpy(matching->loads, r.loads, input->node_count * sizeof(*r.loads));
}
