/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/capacity.h"

enum { STEPS = 128, STEP_MIN = 4096 };

static double share_of(const struct capacity *capacity, struct large_partition partition)
{
    return MAX(1024.0 * partition.kibibytes / (double)(capacity->own_bytes + 1),
               partition.keys / (double)(capacity->own_keys + 1));
}

void capacity_add_large(struct capacity *capacity, struct large_partition partition)
{
    struct large_partition *smallest = &capacity->large[0];

    if (capacity->large_count < CAPACITY_LARGE_MAX) {
        capacity->large[capacity->large_count++] = partition;
        return;
    }
    for (unsigned i = 1; i < capacity->large_count; i++) {
        if (share_of(capacity, capacity->large[i]) < share_of(capacity, *smallest))
            smallest = &capacity->large[i];
    }
    if (share_of(capacity, partition) > share_of(capacity, *smallest))
        *smallest = partition;
}

void capacity_add(struct capacity *sum, const struct capacity *part)
{
    sum->free_bytes += part->free_bytes;
    sum->own_bytes += part->own_bytes;
    sum->moved_bytes += part->moved_bytes;
    sum->dead_bytes += part->dead_bytes;
    sum->spare_bytes += part->spare_bytes;
    sum->saved_bytes += part->saved_bytes;
    sum->compresses |= part->compresses;
    sum->partitions += part->partitions;
    sum->memory.limit_bytes += part->memory.limit_bytes;
    sum->memory.used_bytes += part->memory.used_bytes;
    sum->memory.own_bytes += part->memory.own_bytes;
    sum->memory.dead_bytes += part->memory.dead_bytes;
    sum->own_keys += part->own_keys;
    for (unsigned i = 0; i < part->large_count; i++)
        capacity_add_large(sum, part->large[i]);
}

static bool is_far(uint64_t before, uint64_t now)
{
    return (before == 0) != (now == 0) ||
           MAX(before, now) - MIN(before, now) > MAX(before / STEPS, STEP_MIN);
}

static bool memory_is_news(const struct capacity_memory *before, const struct capacity_memory *now)
{
    return is_far(before->limit_bytes, now->limit_bytes) ||
           is_far(before->own_bytes, now->own_bytes) ||
           is_far(before->dead_bytes, now->dead_bytes) ||
           capacity_memory_is_full(before) != capacity_memory_is_full(now);
}

/* Whether the size of a large partition has changed much. The totals can hide this, if one
 * partition grows while another shrinks. */
static bool large_is_news(const struct capacity *before, const struct capacity *now)
{
    if (before->large_count != now->large_count)
        return true;
    for (unsigned i = 0; i < now->large_count; i++) {
        const struct large_partition *old = &before->large[i], *large = &now->large[i];

        if (old->partition != large->partition || is_far(old->keys, large->keys) ||
            is_far(old->kibibytes, large->kibibytes))
            return true;
    }
    return false;
}

static bool is_within_overdraft(const struct capacity_memory *memory)
{
    return memory->used_bytes <=
           memory->limit_bytes + memory->limit_bytes / CAPACITY_OVERDRAFT_PART;
}

bool capacity_memory_may_overdraw(const struct capacity_memory *memory)
{
    constexpr int DEAD_PART = 16; /* tombstones must exceed 1/16, as in store_purge_frees_memory */
    const double dead = (double)memory->dead_bytes / (double)MAX(memory->own_bytes, UINT64_C(1));

    return is_within_overdraft(memory) && dead * DEAD_PART > 1 &&
           (1 - dead) * (double)memory->used_bytes < (double)memory->limit_bytes;
}

bool capacity_is_news(const struct capacity *before, const struct capacity *now)
{
    return before->known != now->known || before->partitions != now->partitions ||
           is_far(before->free_bytes, now->free_bytes) ||
           is_far(before->own_bytes, now->own_bytes) ||
           is_far(before->dead_bytes, now->dead_bytes) ||
           is_far(before->spare_bytes, now->spare_bytes) || before->compresses != now->compresses ||
           is_far(before->saved_bytes, now->saved_bytes) ||
           is_far(before->moved_bytes, now->moved_bytes) ||
           is_within_overdraft(&before->memory) != is_within_overdraft(&now->memory) ||
           memory_is_news(&before->memory, &now->memory) || large_is_news(before, now);
}

void capacity_encode(const struct capacity *capacity, struct buffer *buffer)
{
    if (!capacity->known)
        return;
    buffer_append_u64(buffer, capacity->free_bytes);
    buffer_append_u64(buffer, capacity->own_bytes);
    buffer_append_u64(buffer, capacity->moved_bytes);
    buffer_append_u32(buffer, capacity->partitions);
    buffer_append_u64(buffer, capacity->dead_bytes);
    buffer_append_u64(buffer, capacity->spare_bytes);
    buffer_append_u64(buffer, capacity->saved_bytes);
    buffer_append_u8(buffer, capacity->compresses);
}

struct capacity capacity_read(struct reader *reader)
{
    struct capacity capacity = {.known = reader->rest.size > 0};

    if (!capacity.known)
        return capacity;
    capacity.free_bytes = reader_u64(reader);
    capacity.own_bytes = reader_u64(reader);
    capacity.moved_bytes = reader_u64(reader);
    capacity.partitions = reader_u32(reader);
    if (reader->rest.size == 0) /* from a node before 0.5, which must still learn of its removal */
        return capacity;
    capacity.dead_bytes = reader_u64(reader);
    capacity.dead_bytes = MIN(capacity.dead_bytes, capacity.own_bytes);
    capacity.spare_bytes = reader_u64(reader);
    capacity.saved_bytes = reader_u64(reader);
    capacity.saved_bytes = MIN(capacity.saved_bytes, capacity.own_bytes - capacity.dead_bytes);
    capacity.compresses = reader_u8(reader) != 0;
    return capacity;
}

void capacity_encode_memory(const struct capacity_memory *memory, struct buffer *buffer)
{
    buffer_append_u64(buffer, memory->limit_bytes);
    buffer_append_u64(buffer, memory->used_bytes);
    buffer_append_u64(buffer, memory->own_bytes);
    buffer_append_u64(buffer, memory->dead_bytes);
}

struct capacity_memory capacity_read_memory(struct reader *reader)
{
    struct capacity_memory memory = {0};

    if (reader->rest.size == 0) /* from a node before 0.6, likewise */
        return memory;
    memory.limit_bytes = reader_u64(reader);
    memory.used_bytes = reader_u64(reader);
    memory.own_bytes = reader_u64(reader);
    memory.dead_bytes = reader_u64(reader);
    memory.dead_bytes = MIN(memory.dead_bytes, memory.own_bytes);
    return memory;
}

void capacity_encode_large(const struct capacity *capacity, struct buffer *buffer)
{
    if (capacity->own_keys == 0)
        return;
    buffer_append_u64(buffer, capacity->own_keys);
    buffer_append_u8(buffer, (uint8_t)capacity->large_count);
    for (unsigned i = 0; i < capacity->large_count; i++) {
        buffer_append_u32(buffer, capacity->large[i].partition);
        buffer_append_u32(buffer, capacity->large[i].keys);
        buffer_append_u32(buffer, capacity->large[i].kibibytes);
    }
}

void capacity_read_large(struct reader *reader, struct capacity *capacity)
{
    if (reader->rest.size == 0)
        return;
    capacity->own_keys = reader_u64(reader);
    for (unsigned left = reader_u8(reader); left > 0; left--) {
        struct large_partition large = {.partition = reader_u32(reader)};

        large.keys = reader_u32(reader);
        large.kibibytes = reader_u32(reader);
        capacity_add_large(capacity, large);
    }
}
