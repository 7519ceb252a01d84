/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the control what this loop stores, and its share of the room on the disk and in memory. */
#include "node/machine.h"
#include "node/status/status.h"

constexpr int THREAT_MS = 250;
constexpr int LARGE_BYTES_MIN = 64 * 1024;
/* The most index memory to assume for a key. An index that takes more is about to shrink. */
constexpr int KEY_BYTES_MAX = 60;

/* Counts the owned partitions, and during a move the bytes in all others (`moved_bytes`). Returns
 * the number of keys in those others. */
static uint64_t count_partitions(const struct node *node, struct capacity *capacity)
{
    const struct layout *layout = node->cluster.layout;
    const struct merkle_source tree = store_merkle_source(node->replica.store);
    const bool moves = node->cluster.epoch->stage != EPOCH_STABLE ||
                       (node->cluster.epoch->changed > 1 && !node->background.handover.done);
    uint64_t moved_keys = 0;

    for (unsigned p = node->env.config.loop; p < layout->parameters.partitions;
         p += node->env.config.loops) {
        if (layout_owns(layout, p, (unsigned)node->cluster.self_member)) {
            capacity->partitions++;
        } else if (moves) {
            const struct merkle_sum sum = tree.sum(tree.context, merkle_partition(layout, p));

            capacity->moved_bytes += sum.bytes;
            moved_keys += sum.count;
        }
    }
    return moved_keys;
}

/* Lists the owned partitions that have more bytes or keys than the average. */
static void count_large_partitions(const struct node *node, uint64_t moved_keys,
                                   struct capacity *capacity)
{
    const struct layout *layout = node->cluster.layout;
    const struct merkle_source tree = store_merkle_source(node->replica.store);
    struct store_status status;

    if (capacity->partitions == 0)
        return;
    store_status(node->replica.store, &status);
    capacity->own_keys = status.keys - MIN(status.keys, moved_keys);
    for (unsigned p = node->env.config.loop; p < layout->parameters.partitions;
         p += node->env.config.loops) {
        struct merkle_sum sum;

        if (!layout_owns(layout, p, (unsigned)node->cluster.self_member))
            continue;
        sum = tree.sum(tree.context, merkle_partition(layout, p));
        if (sum.bytes >= LARGE_BYTES_MIN &&
            (sum.bytes >= capacity->own_bytes / capacity->partitions ||
             sum.count >= capacity->own_keys / capacity->partitions)) {
            capacity_add_large(capacity,
                               (struct large_partition){.partition = p,
                                                        .keys = (uint32_t)sum.count,
                                                        .kibibytes = (uint32_t)(sum.bytes / 1024)});
        }
    }
}

/* Returns the memory of the index, and its limit. Hints and dictionaries share the memory for keys
 * with the index, so their size is subtracted from the limit. The control adds up the figures of
 * all loops, so what those take beyond this loop's equal share counts as used. */
static struct capacity_memory memory_of(const struct node *node)
{
    const uint64_t index = store_index_memory(node->replica.store);
    const uint64_t others = store_key_memory(node->replica.store) - index;
    const uint64_t share = node->env.limits.key_bytes;
    const uint64_t excess = node->env.config.loops > 1 ? others - MIN(others, share) : 0;

    return (struct capacity_memory){.limit_bytes = MAX(share, others + 1) - others,
                                    .used_bytes = index + excess};
}

/* Returns 0 if the node has room for keys, 1 if it is full, and 2 if it is beyond its overdraft. A
 * change is news although no single loop's figures need show it. */
static unsigned memory_level(const struct node *node)
{
    const uint64_t used = shared_key_memory(&node->replica), limit = node->env.node_key_bytes;

    return (unsigned)(used > limit) + (used > limit + limit / CAPACITY_OVERDRAFT_PART);
}

/* Estimates the memory of the own keys and of their tombstones. That includes the sorted indexes,
 * because they move with the keys, and a plan without room for them would end all scans. Those
 * indexes are not in `used_bytes`, because they give way before a key is refused. An index that was
 * dropped already does not count: keeping the replicas from being restored would not bring it
 * back. */
static void count_keys(const struct replica *replica, uint64_t moved_keys,
                       struct capacity_memory *memory)
{
    struct store_status status;
    double each, own;

    store_status(replica->store, &status);
    if (status.keys <= moved_keys)
        return;
    each = MIN((double)memory->used_bytes / (double)status.keys, KEY_BYTES_MAX) +
           (double)replica->sorted.sets.bytes / (double)status.keys;
    own = (double)(status.keys - moved_keys) * each;
    memory->own_bytes = (uint64_t)own;
    memory->dead_bytes =
        MIN((uint64_t)(own * (double)status.dead_keys / (double)status.keys), memory->own_bytes);
}

/* Corrects the figures for compression, because they were counted uncompressed. A plan adds
 * `moved_bytes` to the free space, so it needs their size on this disk. */
static void count_compression(const struct store *store, struct capacity *capacity)
{
    struct store_status status;
    double saved;

    store_status(store, &status);
    if (status.saved_bytes == 0)
        return;
    saved = (double)status.saved_bytes / (double)store_own_bytes(store);
    capacity->saved_bytes = MIN((uint64_t)(saved * (double)capacity->own_bytes),
                                capacity->own_bytes - capacity->dead_bytes);
    capacity->moved_bytes -= (uint64_t)(saved * (double)capacity->moved_bytes);
}

void capacity_report(struct node *node)
{
    const struct store *store = node->replica.store;
    /* A returning node deletes its old store before it refills. */
    const uint64_t freed =
        node->background.rescue.stage != RESCUE_DONE ? node->env.config.old_store_bytes : 0;
    struct capacity capacity = {.known = true, .compresses = node->env.config.store.compression};

    if (!store)
        return;
    capacity.memory = memory_of(node);
    capacity.free_bytes = MIN(store_room_bytes(store, freed), CAPACITY_UNLIMITED);
    capacity.spare_bytes =
        MIN(store_spare_bytes(store, freed), CAPACITY_UNLIMITED) - capacity.free_bytes;
    if (node->replica.open && node->cluster.layout && node->cluster.self_member >= 0) {
        const uint64_t moved_keys = count_partitions(node, &capacity);

        count_keys(&node->replica, moved_keys, &capacity.memory);
        capacity.own_bytes =
            store_own_bytes(store) - MIN(store_own_bytes(store), capacity.moved_bytes);
        /* Tombstones are spread evenly over the partitions. */
        capacity.dead_bytes =
            (uint64_t)((double)store_dead_bytes(store) * (double)capacity.own_bytes /
                       (double)MAX(store_own_bytes(store), UINT64_C(1)));
        capacity.dead_bytes = MIN(capacity.dead_bytes, capacity.own_bytes);
        count_compression(store, &capacity);
        if (node->cluster.epoch->groups.count > 0)
            count_large_partitions(node, moved_keys, &capacity);
    }
    if (!capacity_is_news(&node->capacity, &capacity) && node->memory_level == memory_level(node))
        return;
    node->memory_level = memory_level(node);
    node->capacity = capacity;
    note_tell(node->env.effects, MACHINE_CONTROL, &(struct note){.kind = NOTE_CAPACITY},
              bytes_of(&capacity, sizeof(capacity)));
}

/* Tells the control how soon tombstones will fill this loop, because they cannot be purged while a
 * member is absent. The control gives that member up before then. */
void capacity_report_threat(struct node *node)
{
    struct note note = {.kind = NOTE_THREAT};
    struct store_status store;

    if (node->env.phase != NODE_SERVING || node->progress.give_up.state == GIVE_UP_NOBODY ||
        node->env.now_ms < node->threat_told_ms + THREAT_MS)
        return;
    node->threat_told_ms = node->env.now_ms;
    store_status(node->replica.store, &store);
    note.threat_ms = forecast_of(node).threat_ms;
    note.copy_ms = budget_estimate_ms(&node->env.budget, store.keys, store.live_bytes);
    note_tell(node->env.effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0));
}
