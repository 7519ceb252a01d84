/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/private.h"

uint32_t store_state_fingerprint(const struct store *store, const struct store_key *key)
{
    return key->fingerprint || key->nameless
               ? key->fingerprint
               : store_index_fingerprint(store->options.store_id, key->bucket, key->key);
}

struct entry *store_state_find(const struct store *store, const struct store_key *key)
{
    return store_index_find(&store->index, key->position, key->space == STORE_HINT,
                            store_state_fingerprint(store, key));
}

static void count_entry(struct store *store, const struct entry *entry, bool added)
{
    uint64_t one = added ? 1 : -UINT64_C(1);
    const uint32_t size = entry_disk_size(entry);
    struct segment *segment;

    if (entry->flags & ENTRY_ERASED)
        return;
    if (!(entry->flags & ENTRY_HINT))
        store->own += one;
    store->tags.counts[entry_tag(entry)] += one;
    store_merkle_count(&store->tree, entry, added);
    if (entry->flags & ENTRY_UNREADABLE)
        store->unreadable += one;
    store_candidates_count(store, entry, added);
    segment = added ? store_segments_count_live(&store->segments, entry->segment, size)
                    : store_segments_count_dead(&store->segments, entry->segment, size);
    if (entry_is_compressed(entry)) {
        segment->saved += one * (entry_plain_size(entry) - size);
        store->segments.saved += one * (entry_plain_size(entry) - size);
    } else if (entry_is_compressible(entry)) {
        segment->compressible += one * size;
    }
}

bool store_state_recount(struct store *store)
{
    struct index_cursor cursor = {0};
    const struct entry *entry;

    assert(store->recovery);
    assert(store->segments.live == 0);
    store->own = store->unreadable = 0;
    store_merkle_reset(&store->tree, store->options.partitions);
    while ((entry = store_index_next(&store->index, &cursor)) != NULL) {
        if (!store_segments_find(&store->segments, entry->segment))
            return false;
        count_entry(store, entry, true);
    }
    return tags_are_whole(&store->tags);
}

static uint8_t flags_of(const struct log_record *record)
{
    unsigned hint = record->record.key.space == STORE_HINT ? ENTRY_HINT : 0;
    unsigned unreadable = record->kind == LOG_UNREADABLE ? ENTRY_UNREADABLE : 0;

    return (uint8_t)(hint | unreadable);
}

static uint32_t sizes_of(const struct log_record *record)
{
    if (record->compressed)
        return entry_sizes(record->size, (uint32_t)log_record_size(&record->record));
    return record->size ? record->size : (uint32_t)log_record_size(&record->record);
}

void store_state_set(struct store *store, const struct log_record *record, uint64_t segment,
                     uint64_t offset)
{
    const struct store_key *key = &record->record.key;
    uint32_t fingerprint = store_state_fingerprint(store, key);
    struct entry *entry =
        store_index_find(&store->index, key->position, key->space == STORE_HINT, fingerprint);
    struct entry set = {
        .position = key->position,
        .hash = merkle_hash(key->position, record->record.object),
        .sequence = record->sequence & INDEX_SEQUENCE_MAX,
        .flags = flags_of(record),
        .fingerprint = fingerprint,
        .segment = (uint32_t)segment,
        .offset = (uint32_t)offset,
        .sizes = sizes_of(record) & INDEX_SIZE_MAX,
    };

    assert(record->sequence <= INDEX_SEQUENCE_MAX);
    assert(segment <= UINT32_MAX);
    assert(offset <= UINT32_MAX);
    assert(!log_is_removal(record->kind));
    store_candidates_describe(&set, record->record.object);
    if (store->full.state == FULL_SWEEPING)
        (void)store_full_compaction_note_object(&store->full, record->record.object);
    entry_set_tag(&set, entry && entry_tag(entry) ? entry_tag(entry)
                                                  : tags_choose(&store->tags, key, fingerprint));
    if (store->sorted.sets->count > 0 && key->space == STORE_OWN)
        store_sorted_note_write(store, &record->record, entry, &set);
    if (notices_are_used(&store->notices))
        notices_replace(store, entry, &set);
    if (entry) {
        assert(entry->sequence <= record->sequence);
        count_entry(store, entry, false);
        *entry = set;
    } else {
        store_index_add(&store->index, &set);
    }
    count_entry(store, &set, true);
    if (store->newest)
        store_newest_note(store, &set);
    if (key->space == STORE_HINT)
        store_hints_set(&store->hints, &record->record, record->sequence, entry_plain_size(&set));
}

void store_state_drop(struct store *store, struct entry *entry)
{
    assert(store->recovery || !(entry->flags & ENTRY_ERASED));
    count_entry(store, entry, false);
    if (entry->flags & ENTRY_HINT)
        store_hints_remove_sequence(&store->hints, entry->position, entry->sequence);
    notices_replace(store, entry, NULL);
    store_index_remove(&store->index, entry);
}

void store_state_mark_unreadable(struct store *store, struct entry *entry)
{
    assert(!(entry->flags & ENTRY_ERASED));
    if (entry->flags & ENTRY_UNREADABLE)
        return;
    count_entry(store, entry, false);
    entry->flags |= ENTRY_UNREADABLE;
    count_entry(store, entry, true);
}

void store_state_mark_readable(struct store *store, struct entry *entry, struct bytes object)
{
    if (!(entry->flags & ENTRY_UNREADABLE))
        return;
    count_entry(store, entry, false);
    entry->flags &= (uint8_t)~ENTRY_UNREADABLE;
    entry->hash = merkle_hash(entry->position, object);
    store_candidates_describe(entry, object);
    count_entry(store, entry, true);
    store_segments_find(&store->segments, entry->segment)->stuck = false;
}

void store_state_rehash(struct store *store, struct entry *entry, struct bytes object)
{
    assert(!store->recovery);
    store_state_mark_readable(store, entry, object);
    entry->hash = merkle_hash(entry->position, object);
    store_merkle_recount(store, entry->position);
}

void store_state_move(struct store *store, struct entry *entry, uint64_t segment, uint64_t offset,
                      uint32_t sizes)
{
    assert(segment <= UINT32_MAX && offset <= UINT32_MAX);
    count_entry(store, entry, false);
    entry->segment = (uint32_t)segment;
    entry->offset = (uint32_t)offset;
    entry->sizes = sizes & INDEX_SIZE_MAX;
    assert(entry_disk_size(entry) >= LOG_RECORD_SIZE);
    count_entry(store, entry, true);
}

void store_state_record_moved(struct store *store, const struct log_record *record,
                              struct log_location from, struct log_location to)
{
    struct entry *entry = store_state_find(store, &record->record.key);

    assert(to.segment > from.segment);
    if (record->compressed) /* only its header is at hand, which does not name the dictionary */
        store_segments_find(&store->segments, to.segment)->dictionaries = UINT32_MAX;
    if (log_is_removal(record->kind))
        store_segments_find(&store->segments, to.segment)->removals += record->size;
    else if (entry && entry->segment == from.segment && entry->offset == from.offset)
        store_state_move(store, entry, to.segment, to.offset, entry->sizes);
}
