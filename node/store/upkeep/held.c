/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/held.h"

#include "node/store/memory.h"
#include "node/store/private.h"
#include "proto/base/memory.h"

/* The buffer is kept for this long after a pass has begun. */
enum { KEPT_MS = 3000, KEPT_LOADED_MS = 60000 };

static void release_bytes(struct store_compaction *compaction)
{
    mem_release(compaction->held.data);
    compaction->held = (struct buffer){0};
}

/* Reordering may hold twice the usual limit. The held records become one sorted run in the log, and
 * a reader in ring order needs a block of the page cache for each run, so runs should be long. */
uint64_t store_held_reorder_max(const struct store *store, uint64_t wanted)
{
    return MIN(wanted, 2 * store_memory_buffer(store, wanted));
}

static uint64_t held_max(const struct store *store, uint64_t wanted)
{
    return store->reorder.runs ? store_held_reorder_max(store, wanted)
                               : store_memory_buffer(store, wanted);
}

/* Returns the buffer size for a pass with this many live bytes. It leaves room for the last read
 * and the record that this completes, which may exceed the limit. */
static uint64_t size_for(const struct store *store, uint64_t live)
{
    return MIN(live, held_max(store, live) + 2 * SCAN_READ_SIZE);
}

/* The buffer is allocated at once, because growing it step by step took a third of compaction's
 * time. */
void store_held_reserve(struct store *store)
{
    const uint64_t live = store->compaction.victims.live;

    if (size_for(store, live) > store->compaction.held.capacity) {
        release_bytes(&store->compaction);
        /* The next passes will be of about the same size, and should fit as well. */
        buffer_reserve(&store->compaction.held, size_for(store, live + live / 4));
    }
    store->compaction.held_ms = store->now_ms;
}

void store_held_add(struct store_compaction *compaction, const struct scan_item *item)
{
    uint64_t position = item->record.record.key.position;
    uint32_t *bucket = log_is_removal(item->record.kind)
                           ? &compaction->removals
                           : &compaction->buckets[position >> (64 - COMPACTION_BUCKET_BITS)];
    struct bytes bytes = store_scan_bytes(&compaction->scan, item);

    assert(compaction->victim < compaction->victims.count);
    if (compaction->item_count == compaction->item_capacity) {
        compaction->item_capacity = MAX(64U, 2 * compaction->item_capacity);
        compaction->items =
            mem_resize(compaction->items, compaction->item_capacity, sizeof(*compaction->items));
    }
    compaction->items[compaction->item_count++] = (struct compaction_item){
        .position = position,
        .segment = compaction->victims.at[compaction->victim],
        .offset = (uint32_t)item->offset,
        .at = (uint32_t)compaction->held.size,
        .next = *bucket,
        .damaged = item->object_damaged,
        .salvaged = item->whole_to < item->offset,
    };
    *bucket = compaction->item_count;
    buffer_append(&compaction->held, bytes.data,
                  item->object_damaged ? item->record.header_size : bytes.size);
}

bool store_held_is_full(const struct store *store)
{
    const struct store_compaction *compaction = &store->compaction;
    const uint64_t taken =
        compaction->held.size + compaction->item_count * sizeof(struct compaction_item);

    return held_max(store, taken) < taken;
}

void store_held_clear(struct store_compaction *compaction)
{
    assert(compaction->item_count <= compaction->item_capacity);
    buffer_clear(&compaction->held);
    compaction->item_count = compaction->removals = 0;
    compaction->first_staying = 0;
}

void store_held_release(struct store_compaction *compaction)
{
    store_held_clear(compaction);
    store_scan_fini(&compaction->scan);
    mem_release(TAKE(compaction->items));
    compaction->item_capacity = 0;
}

/* Frees the buffer if no pass has needed it for a while, and waits longer under load. Fresh pages
 * cost more than the copying does: on a virtual machine, the first touch of a huge page can stop
 * the loop for 4 ms. */
void store_held_tick(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;

    if (compaction->held.data && compaction->state == COMPACTION_IDLE &&
        store->now_ms >= compaction->held_ms + (store->loaded ? KEPT_LOADED_MS : KEPT_MS))
        release_bytes(compaction);
}
