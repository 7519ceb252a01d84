/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/plan/fit.h"

#include "proto/base/memory.h"

/* The data of one member, counted in partitions of average size. */
struct share {
    double owned;    /* partitions that it serves reads for */
    double fetches;  /* partitions that it fetches in this plan */
    double incoming; /* partitions that it fetches in the change under way */
    double begun;    /* partitions in both `fetches` and `incoming` */
};

enum measure { BY_BYTES, BY_KEYS };

/* Every partition has at least this weight, so that a member needs some room even to fetch an empty
 * one. */
constexpr double WEIGHT_MIN = 1e-6;

/* The bytes of a partition of average size. */
struct partition_size {
    uint64_t live, dead;
    uint64_t compressed;             /* `live` on a node that compresses */
    double live_memory, dead_memory; /* in the index */
    double bytes, keys; /* including tombstones, for comparison with large partitions */
};

/* Estimates the size of `plain` bytes on a receiver that compresses. It uses the members' ratio
 * plus an eighth, because the receiver's own dictionary may be worse. Records arrive uncompressed,
 * but a receiver that runs short of space compresses them before it copies more. */
static uint64_t compressed_size(uint64_t plain, const struct capacity *members)
{
    const uint64_t live = members->own_bytes - members->dead_bytes;
    uint64_t size;

    if (members->saved_bytes == 0)
        return plain;
    size = (uint64_t)((double)plain * (double)(live - members->saved_bytes) / (double)live);
    return MIN(size + size / 8 + 1, plain);
}

/* Whether the node's figures count toward the average size of a partition. A node that is still
 * catching up lacks data, and would lower the average. */
static bool has_its_data(const struct plan_input *input, const struct plan_node *node)
{
    return !node->catching_up && epoch_has_member(input->epoch, node->id);
}

/* Computes the size of an average partition. Members overestimate the size of their tombstones, so
 * that figure is reduced by an eighth. Otherwise, when the members' disks are full, a new disk of
 * the same size would be refused. */
static struct partition_size partition_bytes(const struct plan_input *input)
{
    struct capacity sum = {0}, compressing = {0}, indexed = {0};
    struct partition_size size;

    for (unsigned i = 0; i < input->node_count; i++) {
        const struct plan_node *node = &input->nodes[i];

        if (!has_its_data(input, node))
            continue;
        capacity_add(&sum, &node->capacity);
        if (node->capacity.compresses)
            capacity_add(&compressing, &node->capacity);
        if (node->capacity.memory.limit_bytes > 0)
            capacity_add(&indexed, &node->capacity);
    }
    sum.partitions = MAX(sum.partitions, 1U);
    size = (struct partition_size){
        .live = MAX((sum.own_bytes - sum.dead_bytes) / sum.partitions, UINT64_C(1)),
        .dead = (sum.dead_bytes - sum.dead_bytes / 8) / sum.partitions};
    size.bytes = MAX((double)sum.own_bytes / sum.partitions, 1.0);
    size.keys = (double)MAX(sum.own_keys, UINT64_C(1)) / sum.partitions;
    size.compressed = compressed_size(size.live, &compressing);
    indexed.partitions = MAX(indexed.partitions, 1U);
    size.live_memory =
        (double)(indexed.memory.own_bytes - indexed.memory.dead_bytes) / indexed.partitions;
    size.dead_memory = (double)indexed.memory.dead_bytes / indexed.partitions;
    return size;
}

/* Returns the size of each partition relative to the average. The partitions that no member reports
 * as large share what remains, so without groups all weights are 1. The caller frees the array. */
static double *weigh_partitions(const struct plan_input *input, enum measure measure,
                                struct partition_size average)
{
    const unsigned partitions = input->epoch->to->parameters.partitions;
    double *weights = mem_alloc(partitions * sizeof(*weights));
    double rest = 0, rest_partitions = 0;
    bool any_large = false;

    for (unsigned i = 0; i < input->node_count; i++) {
        const struct capacity *capacity = &input->nodes[i].capacity;

        if (!has_its_data(input, &input->nodes[i]))
            continue;
        any_large |= capacity->large_count > 0;
        rest += measure == BY_KEYS ? (double)capacity->own_keys / average.keys
                                   : (double)capacity->own_bytes / average.bytes;
        rest_partitions += (double)capacity->partitions - capacity->large_count;
        for (unsigned k = 0; k < capacity->large_count; k++) {
            const struct large_partition *large = &capacity->large[k];
            const double weight = measure == BY_KEYS ? large->keys / average.keys
                                                     : 1024.0 * large->kibibytes / average.bytes;

            rest -= weight;
            if (large->partition < partitions)
                weights[large->partition] = MAX(weights[large->partition], weight);
        }
    }
    for (unsigned p = 0; p < partitions; p++) {
        if (weights[p] == 0)
            weights[p] = any_large ? MAX(rest / MAX(rest_partitions, 1.0), WEIGHT_MIN) : 1;
    }
    return weights;
}

static uint64_t times(double partitions, uint64_t bytes)
{
    return (uint64_t)(partitions * (double)bytes);
}

static struct share share_of(const struct epoch *epoch, const struct layout *to, unsigned member,
                             const double *weights)
{
    const struct layout *now = epoch_read_layout(epoch);
    const int index = layout_find(now, to->members[member].id); /* -1 for a new node */
    struct share share = {0};

    for (unsigned p = 0; p < to->parameters.partitions; p++) {
        const bool owned = index >= 0 && layout_owns(now, p, (unsigned)index);
        const bool incoming = index >= 0 && !owned && layout_owns(epoch->to, p, (unsigned)index);
        const bool fetches = !owned && layout_owns(to, p, member);

        share.owned += owned ? weights[p] : 0;
        share.fetches += fetches ? weights[p] : 0;
        share.incoming += incoming ? weights[p] : 0;
        share.begun += fetches && incoming ? weights[p] : 0;
    }
    return share;
}

/* Computes the index memory that the node needs and has. Live keys must fit below the limit;
 * tombstones may exceed it by a quarter. An index grows by an eighth at a time, so room for one
 * step is reserved. An empty node reserves none, so that it can replace a member of equal size. */
static void fit_memory(const struct plan_node *node, struct share share,
                       struct partition_size partition, struct fit *fit)
{
    const struct capacity_memory *memory = &node->capacity.memory;
    const uint64_t limit = memory->limit_bytes;
    const uint64_t overdrawn = limit + limit / CAPACITY_OVERDRAFT_PART;
    const uint64_t dead = memory->dead_bytes + (uint64_t)(share.fetches * partition.dead_memory);
    const uint64_t for_live =
        MIN(share.owned > 0 ? limit - limit / 9 : limit, overdrawn - MIN(overdrawn, dead));
    uint64_t live = memory->own_bytes - memory->dead_bytes;

    if (limit == 0 || share.fetches == 0)
        return;
    if (node->catching_up)
        live = MAX(live, (uint64_t)(share.owned * partition.live_memory));
    fit->memory_need_bytes = MAX((uint64_t)(share.fetches * partition.live_memory), UINT64_C(1));
    fit->memory_room_bytes = for_live - MIN(for_live, live);
    fit->tight |= fit->memory_need_bytes > fit->memory_room_bytes;
}

static struct fit fit_disk(const struct plan_node *node, struct share share,
                           struct partition_size partition)
{
    const struct capacity *capacity = &node->capacity;
    const uint64_t size = capacity->compresses ? partition.compressed : partition.live;
    const uint64_t dead = times(share.fetches, partition.dead);
    const uint64_t stored = capacity->own_bytes - capacity->dead_bytes - capacity->saved_bytes;
    /* Tombstones are copied, too. They take room from live data only if the spare space is full. */
    const uint64_t overflow = dead - MIN(dead, capacity->spare_bytes);
    const uint64_t fetched = MIN(
        (uint64_t)((double)capacity->moved_bytes * share.begun / MAX(share.incoming, WEIGHT_MIN)),
        times(share.begun, size));
    struct fit fit = {.need_bytes = times(share.fetches, size) - fetched,
                      .room_bytes = capacity->free_bytes + capacity->moved_bytes - fetched};

    fit.room_bytes -= MIN(fit.room_bytes, overflow);
    if (share.fetches > 0 && node->catching_up)
        fit.need_bytes += times(share.owned, size) - MIN(times(share.owned, size), stored);
    /* The sizes are only estimates, so a member that fetches anything always needs some room. */
    if (share.fetches > 0)
        fit.need_bytes = MAX(fit.need_bytes, UINT64_C(1));
    fit.tight = fit.need_bytes > capacity->free_bytes - MIN(capacity->free_bytes, overflow);
    return fit;
}

void fit_measure(const struct plan_input *input, const struct layout *to, struct fit *ret_fits)
{
    const struct partition_size size = partition_bytes(input);
    double *by_bytes = weigh_partitions(input, BY_BYTES, size);
    double *by_keys = weigh_partitions(input, BY_KEYS, size);

    for (unsigned i = 0; i < to->member_count; i++) {
        const struct plan_node *node = plan_running(input, to->members[i].id);

        ret_fits[i] = (struct fit){.room_bytes = CAPACITY_UNLIMITED};
        if (node && node->capacity.known && !to->members[i].removed) {
            ret_fits[i] = fit_disk(node, share_of(input->epoch, to, i, by_bytes), size);
            fit_memory(node, share_of(input->epoch, to, i, by_keys), size, &ret_fits[i]);
        }
    }
    mem_free(by_bytes);
    mem_free(by_keys);
}
