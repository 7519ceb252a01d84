/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/plan/fit.h"

/* Partitions of one member. */
struct share {
    unsigned owned;    /* for which reads ask it */
    unsigned fetches;  /* in this plan */
    unsigned incoming; /* that it fetches in the change under way */
    unsigned begun;    /* both */
};

/* The bytes of one partition. */
struct partition_size {
    uint64_t live, dead;
    uint64_t compressed;             /* `live` on a node that compresses */
    double live_memory, dead_memory; /* in the index */
};

/* Records travel uncompressed. A receiver that compresses does so as soon as its disk is short of
 * space, and its copying waits for that. It makes its own dictionary, which may be worse than those
 * of the members, so it is expected to need an eighth more than they do. */
static uint64_t compressed_size(uint64_t plain, const struct capacity *members)
{
    const uint64_t live = members->own_bytes - members->dead_bytes;
    uint64_t size;

    if (members->saved_bytes == 0)
        return plain;
    size = (uint64_t)((double)plain * (double)(live - members->saved_bytes) / (double)live);
    return MIN(size + size / 8 + 1, plain);
}

/* A node that is catching up lacks some of its data, so it would make partitions look small.
 * Tombstones count an eighth less than they are reported: a disk as large as those that they have
 * filled is just enough, and the caution in the members' estimates must not refuse it. */
static struct partition_size partition_bytes(const struct plan_input *input)
{
    struct capacity sum = {0}, compressing = {0}, indexed = {0};
    struct partition_size size;

    for (unsigned i = 0; i < input->node_count; i++) {
        const struct plan_node *node = &input->nodes[i];

        if (node->catching_up || !epoch_has_member(input->epoch, node->id))
            continue;
        capacity_add(&sum, &node->room);
        if (node->room.compresses)
            capacity_add(&compressing, &node->room);
        if (node->room.memory.limit_bytes > 0)
            capacity_add(&indexed, &node->room);
    }
    sum.partitions = MAX(sum.partitions, 1U);
    size = (struct partition_size){
        .live = MAX((sum.own_bytes - sum.dead_bytes) / sum.partitions, UINT64_C(1)),
        .dead = (sum.dead_bytes - sum.dead_bytes / 8) / sum.partitions};
    size.compressed = compressed_size(size.live, &compressing);
    indexed.partitions = MAX(indexed.partitions, 1U);
    size.live_memory =
        (double)(indexed.memory.own_bytes - indexed.memory.dead_bytes) / indexed.partitions;
    size.dead_memory = (double)indexed.memory.dead_bytes / indexed.partitions;
    return size;
}

static struct share share_of(const struct epoch *epoch, const struct layout *to, unsigned member)
{
    const struct layout *now = epoch_read_layout(epoch);
    const int index = layout_find(now, to->members[member].id); /* not of a new node */
    struct share share = {0};

    for (unsigned p = 0; p < to->parameters.partitions; p++) {
        const bool owned = index >= 0 && layout_owns(now, p, (unsigned)index);
        const bool incoming = index >= 0 && !owned && layout_owns(epoch->to, p, (unsigned)index);
        const bool fetches = !owned && layout_owns(to, p, member);

        share.owned += owned;
        share.fetches += fetches;
        share.incoming += incoming;
        share.begun += fetches && incoming;
    }
    return share;
}

/* Live keys must fit below the limit, and tombstones into the overdraft. An index grows by an
 * eighth at a time, so a member keeps room for one such step. An empty node need not, or it could
 * not take the place of a member of its own size. */
static void fit_memory(const struct plan_node *node, struct share share,
                       struct partition_size partition, struct fit *fit)
{
    const struct capacity_memory *memory = &node->room.memory;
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

static struct fit fit_of(const struct plan_node *node, struct share share,
                         struct partition_size partition)
{
    const struct capacity *room = &node->room;
    const uint64_t size = room->compresses ? partition.compressed : partition.live;
    const uint64_t dead = share.fetches * partition.dead;
    const uint64_t stored = room->own_bytes - room->dead_bytes - room->saved_bytes;
    /* Tombstones are copied, too. They take room from live data only if the spare space is full. */
    const uint64_t overflow = dead - MIN(dead, room->spare_bytes);
    const uint64_t fetched =
        MIN(room->moved_bytes * share.begun / MAX(share.incoming, 1U), share.begun * size);
    struct fit fit = {.need_bytes = share.fetches * size - fetched,
                      .room_bytes = room->free_bytes + room->moved_bytes - fetched};

    fit.room_bytes -= MIN(fit.room_bytes, overflow);
    if (share.fetches > 0 && node->catching_up)
        fit.need_bytes += share.owned * size - MIN(share.owned * size, stored);
    /* The sizes are estimates, so a full member may lack the last records of any partition. */
    if (share.fetches > 0)
        fit.need_bytes = MAX(fit.need_bytes, UINT64_C(1));
    fit.tight = fit.need_bytes > room->free_bytes - MIN(room->free_bytes, overflow);
    fit_memory(node, share, partition, &fit);
    return fit;
}

void fit_measure(const struct plan_input *input, const struct layout *to, struct fit *ret_fits)
{
    const struct partition_size size = partition_bytes(input);

    for (unsigned i = 0; i < to->member_count; i++) {
        const struct plan_node *node = plan_running(input, to->members[i].id);

        ret_fits[i] = (struct fit){.room_bytes = CAPACITY_UNLIMITED};
        if (node && node->room.known && !to->members[i].removed)
            ret_fits[i] = fit_of(node, share_of(input->epoch, to, i), size);
    }
}
