/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/compaction.h"

#include "node/store/memory.h"
#include "node/store/places.h"
#include "node/store/private.h"
#include "node/store/upkeep/held.h"
#include "node/store/upkeep/pace.h"
#include "proto/base/memory.h"

#include <errno.h>
#include <stdlib.h>

enum {
    /* A segment that the disk refuses to read is left alone for this long. */
    REST_MS = 60 * 1000,
    /* The index is prefetched for this many records ahead. */
    COUNT_AHEAD = 8,
    /* The value of a dead record is skipped if the record has at least this size. */
    LARGE_SIZE = 16 << 10,
    HEADER_READ_SIZE = 2 << 10, /* reaches past the next record's header */
    /* A short read costs this much of the budget, in addition to its bytes. */
    READ_COST = 8 << 10,
    /* This much of each held record is prefetched. */
    BYTES_AHEAD = 320,
};

void store_compaction_fini(struct store_compaction *compaction)
{
    store_scan_fini(&compaction->scan);
    buffer_fini(&compaction->ids);
    buffer_fini(&compaction->held);
    mem_free(compaction->items);
    mem_free(compaction->sorted);
}

/* --- Copies --- */

static void append_copy(struct store *store, struct log_record *record, uint64_t *ret_segment,
                        uint64_t *ret_offset)
{
    assert(store->checkpoint.state == CHECKPOINT_IDLE); /* a checkpoint's entries must not move */
    store->compaction.write = store_writer_append(&store->writer, record, ret_segment, ret_offset);
}

/* Copies a live record. A damaged one becomes a LOG_UNREADABLE record of its key. */
static void copy_live(struct store *store, const struct log_record *record, bool damaged,
                      struct entry *entry)
{
    struct log_record copy = *record, plain = *record;
    uint64_t segment, offset;
    uint32_t disk_size, plain_size;

    assert(!log_is_removal(record->kind));
    if (record->compressed && !damaged)
        damaged = !store_decompress(store, &store->codec, &plain);
    copy.keeps_crc = !damaged;
    if (damaged) {
        store_state_mark_unreadable(store, entry);
        copy.kind = LOG_UNREADABLE;
        copy.compressed = false;
        copy.record.object = bytes_of(NULL, 0);
    } else if (copy.kind == LOG_PUT) {
        store_state_mark_readable(store, entry, plain.record.object);
        /* In a checkpoint from before 0.6, a large map with a removed counter awaits no purge. */
        if (store->full.state == FULL_SWEEPING &&
            store_full_compaction_note_object(&store->full, plain.record.object) &&
            !(entry->flags & (ENTRY_DELETED | ENTRY_SURPLUS | ENTRY_DUE)))
            store_candidates_review(store, entry, plain.record.object);
        store_rewrite_record(store, entry, plain.record.object, &copy);
    }
    append_copy(store, &copy, &segment, &offset);
    disk_size = plain_size = (uint32_t)log_record_size(&copy.record);
    if (copy.compressed) {
        plain_size = (uint32_t)log_record_size(&plain.record);
        store_segments_find(&store->segments, segment)->dictionaries |=
            store_dictionaries_bit(store, copy.record.object);
        /* A step should take about as long as one without compression. */
        store_pace_spend(&store->compaction, plain_size - disk_size);
    }
    store_state_move(store, entry, segment, offset, entry_sizes(disk_size, plain_size));
}

static bool lies_at(const struct entry *entry, uint64_t segment, uint64_t offset)
{
    return entry && entry->segment == segment && entry->offset == offset;
}

static void append_item(struct store *store, const struct compaction_item *item)
{
    struct store_compaction *compaction = &store->compaction;
    struct bytes held = buffer_bytes(&compaction->held);
    struct bytes bytes = bytes_of(held.data + item->at, held.size - item->at);
    struct log_location location = {
        .store_id = store->options.store_id, .segment = item->segment, .offset = item->offset};
    struct log_record record;
    struct entry *entry;
    bool damaged = item->damaged;
    int r = log_measure_record(bytes, &record);

    assert(r == 0);
    r = log_decode_header(location, bytes, &record);
    assert(r == 0);
    if (!damaged) /* the scan has verified it */
        record.record.object = bytes_of(bytes.data + record.header_size, record.object_size);
    if (log_is_removal(record.kind)) {
        if (item->salvaged)
            store_state_renew_removal(store, &record);
        else
            store_state_append_removal(store, &record);
        return;
    }
    entry = store_state_find(store, &record.record.key);
    if (lies_at(entry, item->segment, item->offset))
        copy_live(store, &record, damaged, entry);
}

static void copy_item(struct store *store, const struct compaction_item *item)
{
    const uint64_t before = store_writer_unsynced(&store->writer);
    uint64_t copied;

    append_item(store, item);
    copied = store_writer_unsynced(&store->writer) - before;
    store->compaction.copied += copied;
    store->segments.at[store->segments.count - 1].copied += copied;
}

static int compare_items(const void *a, const void *b)
{
    const struct compaction_item *left = *(struct compaction_item *const *)a;
    const struct compaction_item *right = *(struct compaction_item *const *)b;

    return (left->position > right->position) - (left->position < right->position);
}

/* Prefetches a held record and its entry. The records are held in the order of the log, so the next
 * one on the ring is unlikely to be in the processor's cache. */
static void prefetch_item(const struct store *store, const struct compaction_item *item)
{
    const struct buffer *held = &store->compaction.held;

    mem_prefetch(held->data + item->at, MIN(held->size - item->at, BYTES_AHEAD));
    store_index_prefetch(&store->index, item->position);
}

static void copy_bucket(struct store *store, uint32_t first)
{
    struct store_compaction *compaction = &store->compaction;
    unsigned count = 0;

    assert(first <= compaction->item_count);
    for (uint32_t at = first; at != 0; at = compaction->items[at - 1].next) {
        if (count == compaction->sorted_capacity) {
            compaction->sorted_capacity = MAX(64U, 2 * count);
            compaction->sorted = mem_resize(compaction->sorted, compaction->sorted_capacity,
                                            sizeof(struct compaction_item *));
        }
        compaction->sorted[count++] = &compaction->items[at - 1];
    }
    if (count > 1)
        qsort(compaction->sorted, count, sizeof(struct compaction_item *), compare_items);
    for (unsigned i = 0, expected = 0; i < count; i++) {
        while (expected < count && expected < i + COUNT_AHEAD)
            prefetch_item(store, compaction->sorted[expected++]);
        copy_item(store, compaction->sorted[i]);
    }
}

static void end_compaction(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->item_count == 0);
    store_reorder_end_pass(store);
    compaction->state = COMPACTION_IDLE;
    compaction->look = true;
}

/* Marks the victims that still have live entries or damage as stuck. Compaction has not found the
 * records of those entries, so they become unreadable. */
static void mark_lost(struct store *store)
{
    const struct store_victims *victims = &store->compaction.victims;
    bool any = false;

    for (unsigned i = 0; i < victims->count; i++) {
        struct segment *segment = store_segments_find(&store->segments, victims->at[i]);

        if (segment->live == 0 && !segment_has_damage(segment))
            continue;
        store_mend_mark_segment(store, segment);
        any = segment->stuck = true;
    }
    if (any)
        store_mend_mark_lost(store);
}

static bool is_victim(const struct store_victims *victims, uint64_t id)
{
    for (unsigned i = 0; i < victims->count; i++)
        if (victims->at[i] == id)
            return true;
    return false;
}

/* Returns the oldest segment that will remain after this pass. Closed segments never gain live
 * records, so the result can only rise during a pass. */
static uint64_t find_first_staying(const struct store *store)
{
    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (segment->live > 0 || !is_victim(&store->compaction.victims, segment->id))
            return segment->id;
    }
    return UINT64_MAX;
}

/* Keeps only those victims that can be given up. A segment stays if some of its live records were
 * not copied, or if it may have lost removals while an older segment stays. */
static void settle_victims(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    struct store_victims *victims = &compaction->victims;
    unsigned kept = 0;

    assert(compaction->bucket == ARRAY_SIZE(compaction->buckets));
    mark_lost(store);
    compaction->first_staying = find_first_staying(store);
    for (unsigned i = 0; i < victims->count; i++) {
        const struct segment *segment = store_segments_find(&store->segments, victims->at[i]);

        if (segment->live == 0 &&
            (segment->id < compaction->first_staying || !segment_may_lack_removals(segment)))
            victims->at[kept++] = segment->id;
    }
    victims->count = kept;
}

/* Copies the next held removal if it is still needed. That is the case if an older segment remains,
 * which may hold a record that the removal hides. A newer segment may hold one too, if a crash has
 * interrupted the repetition of both records after a failed write. */
static void copy_removal(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    const struct compaction_item *item = &compaction->items[compaction->removals - 1];

    assert(compaction->first_staying != 0);
    compaction->removals = item->next;
    if (item->segment > compaction->first_staying ||
        store_segments_find(&store->segments, item->segment)->doubtful)
        copy_item(store, item);
}

static void end_copies(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->removals == 0);
    store_held_release(compaction);
    /* The writes that replaced the other records must be synced as well, not the copies alone. */
    compaction->write = store->writer.last_number;
    compaction->state = COMPACTION_COPIED;
    compaction->copied_ms = store->now_ms;
    compaction->copied_free_bytes = store->free_bytes;
    if (compaction->victims.count == 0)
        end_compaction(store);
    else
        store_writer_request_sync(compaction->write, effects);
}

static void continue_copying(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->state == COMPACTION_COPY);
    while (compaction->first_staying == 0 || compaction->removals != 0) {
        const uint64_t before = store_writer_unsynced(&store->writer);

        if (compaction->budget == 0 || !store_memory_allows_own_writes(store))
            return;
        if (compaction->bucket < ARRAY_SIZE(compaction->buckets)) {
            copy_bucket(store, compaction->buckets[compaction->bucket]);
            compaction->buckets[compaction->bucket++] = 0;
        } else if (compaction->first_staying == 0 && compaction->more_to_read) {
            compaction->first_staying = find_first_staying(store);
        } else if (compaction->first_staying == 0) {
            settle_victims(store);
        } else {
            copy_removal(store);
        }
        store_pace_spend(compaction, store_writer_unsynced(&store->writer) - before);
    }
    if (compaction->more_to_read) {
        store_held_clear(compaction);
        compaction->state = COMPACTION_READ;
    } else {
        end_copies(store, effects);
    }
}

/* --- Reading --- */

static struct segment *current_victim(const struct store *store)
{
    return store_segments_find(&store->segments, store->compaction.scan.segment);
}

static void hold_if_live(struct store *store, const struct scan_item *item)
{
    struct store_compaction *compaction = &store->compaction;
    const uint64_t position = item->record.record.key.position;

    if (item->object_damaged)
        compaction->damaged_at = MIN(compaction->damaged_at, item->offset);
    if (log_is_removal(item->record.kind)
            ? !item->object_damaged && store_reorder_is_last_round(&store->reorder)
            : store_reorder_round_covers(&store->reorder, position) &&
                  store_index_find_at(&store->index, position, compaction->scan.segment,
                                      item->offset) != NULL)
        store_held_add(compaction, item);
}

/* Copies a LOG_VOID record if it is still needed. A segment that the newest list still names would
 * count as missing without it. */
static void take_void(struct store *store, const struct scan_item *item)
{
    struct log_record copy = item->record;
    struct reader reader = {.rest = copy.record.object};
    uint64_t segment, offset;
    bool needed = false;

    assert(copy.kind == LOG_VOID);
    while (reader.rest.size >= 8)
        needed |= store_writer_voided(&store->writer, reader_u64(&reader));
    if (!item->object_damaged && needed && store_reorder_is_last_round(&store->reorder))
        append_copy(store, &copy, &segment, &offset);
}

static void begin_victim(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    const struct segment *segment =
        store_segments_find(&store->segments, compaction->victims.at[compaction->victim]);

    assert(segment && segment->id != store->writer.segment);
    compaction->damaged_at = UINT64_MAX;
    compaction->short_read = 0;
    store_scan_start(&compaction->scan, store->options.store_id, segment->id, segment->size,
                     SCAN_TURN_SIZE);
}

/* Holds the live records of keys, and returns the first item of another kind. It takes several
 * records at a time and prefetches their entries, which are in no cache (index.h). */
static struct scan_item take_records(struct store *store)
{
    struct scan_item items[COUNT_AHEAD];
    unsigned count = 0;

    for (;;) {
        struct scan_item *item = &items[count];
        bool is_key;

        store_scan_salvage(&store->compaction.scan, item);
        is_key = item->kind == SCAN_RECORD &&
                 (item->record.kind < LOG_SEGMENTS || item->record.kind == LOG_PURGE);
        if (is_key)
            store_index_prefetch(&store->index, item->record.record.key.position);
        if (is_key && ++count < COUNT_AHEAD)
            continue;
        for (unsigned i = 0; i < count; i++)
            hold_if_live(store, &items[i]);
        if (!is_key)
            return *item;
        count = 0;
    }
}

/* Most of a victim is dead, so among large records the reads go from header to header. That pays
 * only in the page cache, because a disk would take longer for the many reads than for all bytes.
 * Returns true if a dead record was skipped. */
static bool skip_dead_value(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    struct log_record record;
    uint64_t offset;

    if (!compaction->cached || !store_scan_peek(&compaction->scan, &record, &offset) ||
        record.kind != LOG_PUT || record.size < LARGE_SIZE)
        return false;
    compaction->short_read = HEADER_READ_SIZE;
    if (store_index_find_at(&store->index, record.record.key.position, compaction->scan.segment,
                            offset)) {
        compaction->short_read += offset + record.size - compaction->scan.fed;
        return false;
    }
    store_scan_skip_record(&compaction->scan, &record);
    return true;
}

/* Holds the live records among the bytes that were read, and moves on to the next victim at the end
 * of a segment. */
static void scan_victims(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->victim < compaction->victims.count);
    for (;;) {
        struct scan_item item = take_records(store);

        if (item.kind == SCAN_RECORD && item.record.kind == LOG_VOID) {
            take_void(store, &item);
        } else if (item.kind == SCAN_MORE) {
            if (skip_dead_value(store))
                continue;
            if (store_held_is_full(store))
                break;
            compaction->state = COMPACTION_READ;
            return;
        } else if (item.kind == SCAN_END) {
            const uint64_t whole_to = MIN(item.whole_to, compaction->damaged_at);

            if (whole_to < current_victim(store)->end)
                store_mend_report_damage(store, current_victim(store), whole_to, effects);
            if (++compaction->victim == compaction->victims.count)
                break;
            begin_victim(store);
        }
    }
    if (compaction->victim == compaction->victims.count &&
        !store_reorder_is_last_round(&store->reorder)) {
        store->reorder.round++;
        compaction->victim = 0;
        begin_victim(store);
    }
    compaction->more_to_read = compaction->victim < compaction->victims.count;
    compaction->bucket = 0;
    compaction->state = COMPACTION_COPY;
}

static void begin_compaction(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;
    struct store_victims *victims = &compaction->victims;

    assert(compaction->state == COMPACTION_IDLE);
    if (!compaction->look || store_checkpoint_wanted(store))
        return;
    compaction->look = false;
    store_victims_plan_sweep(store);
    store_victims_choose(store, store_pace_debt(store), victims);
    compaction->paid +=
        victims->waiting > 0 ? MIN(victims->room, store_pace_debt(store)) : store_pace_debt(store);
    if (compaction->first_passes > 0)
        compaction->first_passes = store_pace_debt(store) > 0 ? compaction->first_passes - 1 : 0;
    store_reorder_choose(store, victims);
    if (victims->count == 0)
        return;
    store_held_reserve(store);
    /* Choosing the victims took the rest of this turn. */
    compaction->budget = store_pace_step(store);
    compaction->expands = store_rewrite_expands(store);
    compaction->victim = 0;
    compaction->write = 0;
    begin_victim(store);
    scan_victims(store, effects);
}

static void read_victim(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;
    struct effect read = {.kind = EFFECT_DISK_READ, .file = compaction->scan.segment};

    assert(compaction->state == COMPACTION_READ);
    compaction->tag = STORE_TAG_OWN | ++store->next_tag;
    read.to = compaction->tag;
    compaction->scan.read_size =
        MIN(MAX(compaction->budget, store_pace_step(store)), SCAN_READ_SIZE);
    if (compaction->short_read > 0)
        compaction->scan.read_size = MIN(compaction->scan.read_size, compaction->short_read);
    store_scan_want(&compaction->scan, &read.offset, &read.size);
    store_pace_spend(compaction, compaction->short_read > 0
                                     ? read.size + READ_COST
                                     : MAX(read.size, store_pace_step(store)));
    compaction->short_read = 0;
    effects_add(effects, &read, bytes_of(NULL, 0));
    compaction->state = COMPACTION_WAIT;
}

static void continue_pass(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;

    if (compaction->budget == 0 || !store_pace_may_copy(store) || store_stalled(store))
        return;
    if (compaction->state == COMPACTION_COPY)
        continue_copying(store, effects);
    else if (compaction->state == COMPACTION_READ)
        read_victim(store, effects);
}

/* --- The end --- */

/* Ends the pass early, and keeps its victims. Copies that were made already remain valid, as they
 * do after a crash. */
static void abandon(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->state == COMPACTION_READ || compaction->state == COMPACTION_WAIT);
    store_held_release(compaction);
    memset(compaction->buckets, 0, sizeof(compaction->buckets));
    end_compaction(store);
}

static void void_victims(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;
    struct log_record record = {.kind = LOG_VOID};
    uint64_t segment, offset;

    assert(compaction->write <= store->writer.synced);
    assert(compaction->victims.count > 0);
    buffer_clear(&compaction->ids);
    for (unsigned i = 0; i < compaction->victims.count; i++)
        buffer_append_u64(&compaction->ids, compaction->victims.at[i]);
    record.record.object = buffer_bytes(&compaction->ids);
    append_copy(store, &record, &segment, &offset);
    for (unsigned i = 0; i < compaction->victims.count; i++) {
        effects_add(effects,
                    &(struct effect){.kind = EFFECT_DISK_UNLINK,
                                     .file = compaction->victims.at[i],
                                     .after = {.write = compaction->write, .synced = true}},
                    bytes_of(NULL, 0));
    }
    compaction->state = COMPACTION_VOID;
}

static void forget_segments(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;

    assert(compaction->write <= store->writer.synced);
    for (unsigned i = 0; i < compaction->victims.count; i++) {
        const struct segment *victim =
            store_segments_find(&store->segments, compaction->victims.at[i]);

        assert(victim->live == 0);
        compaction->place_losses += victim->kept_places > 0;
        store_segments_remove(&store->segments, compaction->victims.at[i]);
        store_writer_note_void(&store->writer, compaction->victims.at[i]);
        store->compactions++;
    }
    end_compaction(store);
}

bool store_compaction_has_work(const struct store *store)
{
    enum compaction_state state = store->compaction.state;

    if (state == COMPACTION_IDLE)
        return store->compaction.look && !store_checkpoint_wanted(store);
    if (state == COMPACTION_COPIED)
        return store->compaction.write <= store->writer.synced &&
               !store_places_delay_compaction(store);
    return (state == COMPACTION_READ || state == COMPACTION_COPY) && store_pace_may_copy(store) &&
           (!store_pace_applies(store) || store_reorder_is_behind(store));
}

void store_compaction_turn(struct store *store, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;
    bool synced = compaction->write <= store->writer.synced;

    assert(!store->recovery && !store->failed);
    store_pace_renew(store);
    if (compaction->state == COMPACTION_READ && store->stopping)
        abandon(store);
    if (compaction->state == COMPACTION_COPIED && synced && !store_places_delay_compaction(store))
        void_victims(store, effects);
    else if (compaction->state == COMPACTION_VOID && synced)
        forget_segments(store);
    if (compaction->state == COMPACTION_IDLE)
        begin_compaction(store, effects);
    continue_pass(store, effects);
}

/* A read error does not prove damage: the segment is tried again later. */
static void postpone_victim(struct store *store)
{
    assert(store->compaction.state == COMPACTION_WAIT);
    current_victim(store)->rests_until_ms = store->now_ms + REST_MS;
    abandon(store);
}

void store_compaction_read(struct store *store, const struct event *event, struct effects *effects)
{
    struct store_compaction *compaction = &store->compaction;

    assert(event->from & STORE_TAG_OWN);
    if (compaction->state != COMPACTION_WAIT || event->from != compaction->tag || store->failed)
        return;
    /* A segment that was missing when the store opened reads as an empty one. */
    if (event->error != 0 && !(event->error == ENOENT && current_victim(store)->lost_keys)) {
        postpone_victim(store);
        return;
    }
    compaction->cached = event->took_us == 0;
    store_scan_feed(&compaction->scan, event->bytes, 0);
    scan_victims(store, effects);
    continue_pass(store, effects);
}
