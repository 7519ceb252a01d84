/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"
#include "proto/base/memory.h"
#include "proto/base/partition.h"

#include <stdlib.h>

/* A new summary has at most this many entries in a range, on average. */
enum { RANGE_ENTRIES = 64 };

uint64_t store_next_sequence(const struct store *store)
{
    return store->writer.next_sequence;
}

void store_skip_sequences(struct store *store, uint64_t next)
{
    assert(!store->recovery);
    store->writer.next_sequence = MAX(store->writer.next_sequence, next);
}

static struct merkle_range partition_range(const struct store *store, unsigned partition)
{
    return merkle_part((struct merkle_range){0}, partition_bits(store->options.partitions),
                       partition);
}

struct merkle_sum store_partition_sum(const struct store *store, unsigned partition)
{
    return store_merkle_source(store).sum(store, partition_range(store, partition));
}

void store_newest_note(struct store *store, const struct entry *entry)
{
    const unsigned shift = 64 - partition_bits(store->options.partitions);
    struct store_newest *newest = &store->newest[entry->position >> shift];
    const uint64_t range = entry->position >> (shift - newest->bits) & ((1U << newest->bits) - 1);
    uint64_t sequence;

    if (!newest->ends)
        return;
    sequence = notices_sequence(store, entry);
    newest->ends[range] = MAX(newest->ends[range], sequence + 1);
    newest->end = MAX(newest->end, sequence + 1);
}

void store_newest_fini(struct store *store)
{
    for (unsigned p = 0; store->newest && p < store->options.partitions; p++)
        mem_free(store->newest[p].ends);
    mem_free(store->newest);
}

static struct store_newest *summary_of(struct store *store, unsigned partition)
{
    if (!store->newest)
        store->newest = mem_alloc(store->options.partitions * sizeof(*store->newest));
    return &store->newest[partition];
}

static void make_ranges(struct store_newest *newest, uint64_t entries)
{
    while (entries >> newest->bits > RANGE_ENTRIES)
        newest->bits++;
    mem_free(newest->ends);
    newest->ends = mem_alloc(sizeof(*newest->ends) << newest->bits);
}

void store_begin_summary(struct store *store, unsigned partition)
{
    struct store_newest *newest = summary_of(store, partition);

    if (newest->ends)
        return;
    make_ranges(newest, store_partition_sum(store, partition).count);
    newest->end = store_next_sequence(store);
    for (uint64_t i = 0; i >> newest->bits == 0; i++)
        newest->ends[i] = newest->end;
}

/* Makes the summary if it is missing, or if the partition has outgrown it. */
static void summarize(struct store *store, struct change_search *search, unsigned partition)
{
    const struct merkle_range range = partition_range(store, partition);
    const uint64_t count = store_partition_sum(store, partition).count;
    struct store_newest *newest = summary_of(store, partition);
    struct index_cursor cursor;

    if (newest->ends && count >> newest->bits < UINT64_C(2) * RANGE_ENTRIES)
        return;
    make_ranges(newest, count);
    cursor = store_index_from(&store->index, range.first);
    for (const struct entry *entry;
         (entry = store_merkle_next(store, &cursor, merkle_last(range)));)
        store_newest_note(store, entry);
    search->visited += count;
}

bool store_may_have_changes(const struct store *store, unsigned partition, uint64_t since)
{
    if (store->newest && store->newest[partition].ends)
        return store->newest[partition].end > since;
    return store_partition_sum(store, partition).count > 0;
}

static int compare_ages(const void *left, const void *right)
{
    const struct store_change *a = left, *b = right;

    return (a->sequence > b->sequence) - (a->sequence < b->sequence);
}

/* Sorts the changes and keeps the `max` oldest. Returns the sequence number from which on no
 * further change can be among these. */
static uint64_t keep_oldest(struct buffer *changes, unsigned max)
{
    struct store_change *all = (struct store_change *)changes->data;
    const size_t count = changes->size / sizeof(*all);

    if (count > 1)
        qsort(all, count, sizeof(*all), compare_ages);
    if (count <= max)
        return UINT64_MAX;
    changes->size = max * sizeof(*all);
    return all[max].sequence;
}

static bool ends_one_day(const struct entry *entry)
{
    return entry->flags & ENTRY_DELETED || entry->due_s != UINT32_MAX;
}

/* An entry without a tag may be of any bucket, or a damage marker for its whole partition. */
static bool is_sought(const struct store *store, const struct change_search *search,
                      const struct entry *entry)
{
    if (search->only_ending && !ends_one_day(entry) && !(entry->flags & ENTRY_UNREADABLE))
        return false;
    return entry_tag(entry) == 0 ||
           (tags_may_be(&store->tags, entry_tag(entry), search->bucket_id) &&
            (entry->position & search->mask) == search->bits);
}

void store_find_changes(struct store *store, struct change_search *search, unsigned partition,
                        uint64_t since, unsigned max, struct buffer *ret_changes)
{
    const struct store_newest *newest;
    uint64_t too_new = UINT64_MAX;

    assert(!store->recovery && max > 0);
    summarize(store, search, partition);
    newest = &store->newest[partition];
    buffer_clear(ret_changes);
    for (uint64_t i = 0; i >> newest->bits == 0; i++) {
        if (newest->ends[i] <= since)
            continue;
        const struct merkle_range range = merkle_part(
            (struct merkle_range){0}, partition_bits(store->options.partitions) + newest->bits,
            (uint64_t)partition << newest->bits | i);
        struct index_cursor cursor = store_index_from(&store->index, range.first);

        for (const struct entry *entry;
             (entry = store_merkle_next(store, &cursor, merkle_last(range))); search->visited++) {
            if (!is_sought(store, search, entry))
                continue;
            struct store_change change = {.item = store_merkle_item(entry)};

            if (unchanged_find(store, entry, since, &change.sequence) && change.sequence < too_new)
                buffer_append(ret_changes, &change, sizeof(change));
        }
        if (ret_changes->size > sizeof(struct store_change) * 2 * max)
            too_new = keep_oldest(ret_changes, max);
    }
    (void)keep_oldest(ret_changes, max);
}

bool store_item_ends(const struct store *store, const struct merkle_item *item,
                     uint64_t *ret_sequence, uint64_t *ret_bucket_id)
{
    const struct entry *entry =
        store_index_find(&store->index, item->position, false, item->fingerprint);

    if (!entry || entry->flags & (ENTRY_UNREADABLE | ENTRY_UNCONFIRMED))
        return false;
    *ret_sequence = notices_are_pending(store, entry) ? UINT64_MAX : notices_sequence(store, entry);
    *ret_bucket_id = tags_bucket_id(&store->tags, entry_tag(entry));
    return ends_one_day(entry);
}
