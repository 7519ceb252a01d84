/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/scrub.h"

#include "node/store/private.h"

#include <inttypes.h>

enum {
    READ_SIZE = 256 << 10, /* the usual limit of a read; a very large log needs larger ones */
    READ_SIZE_MAX = 8 << 20,
    PASS_S_MAX = 3 * 24 * 3600,
    /* A pass is resumed *early* if the last one has ended less than this long ago. */
    EARLY_MS = 24 * 3600 * 1000,
    FIRST_MS = 2000,  /* the delay of the first pass after a start */
    REST_FACTOR = 50, /* the pause after a pass is this many times as long as the pass */
    REST_MS_MIN = 60 * 1000,
    REST_MS_MAX = 3 * 24 * 3600 * 1000,
};

/* Moves on to the next segment that has synced bytes. Returns false if the pass has none left. */
static bool next_segment(struct store *store)
{
    struct store_scrub *scrub = &store->scrub;
    const uint64_t first = MAX(scrub->place.next, scrub->scan.segment + 1);

    assert(scrub->end == 0);
    scrub->pending_bytes = 0;
    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (segment->id < first || segment->id > scrub->place.last)
            continue;
        scrub->pending_bytes += store_writer_synced_end(&store->writer, segment);
        if (scrub->end > 0)
            continue;
        scrub->end = store_writer_synced_end(&store->writer, segment);
        scrub->whole_segment = store_writer_has_closed(&store->writer, segment->id);
        scrub->dictionaries = 0;
        scrub->place.next = segment->id;
        store_scan_start(&scrub->scan, store->options.store_id, segment->id, scrub->end, READ_SIZE);
    }
    return scrub->end > 0;
}

/* A pass that was interrupted in the oldest segment has nothing to skip, and counts as a new one. A
 * pass that is resumed early is extended to the segments that were written since it began. A later
 * one is not, or restarts could keep it from ever ending. */
static void begin_pass(struct store *store, uint64_t wall_ms)
{
    struct store_scrub *scrub = &store->scrub;
    const uint64_t newest = store->writer.next_segment - 1;

    scrub->resumed = store->segments.count > 0 && scrub->place.next > store->segments.at[0].id;
    if (!scrub->resumed || wall_ms < scrub->place.ended_wall_ms + EARLY_MS ||
        scrub->place.last > newest)
        scrub->place.last = newest;
    scrub->runs = true;
    scrub->rate = store->segments.size / PASS_S_MAX;
    scrub->begin_ms = scrub->read_ms = store->now_ms;
}

static void end_pass(struct store_scrub *scrub, uint64_t now_ms, uint64_t wall_ms)
{
    const uint64_t rest_ms = MAX(REST_FACTOR * (now_ms - scrub->begin_ms), REST_MS_MIN);

    assert(scrub->tag == 0);
    assert(scrub->begin_ms <= now_ms);
    store_scan_fini(&scrub->scan);
    scrub->begin_ms = now_ms + (scrub->resumed ? 0 : MIN(rest_ms, REST_MS_MAX));
    scrub->place = (struct store_scrub_place){.ended_wall_ms = wall_ms};
    scrub->runs = false;
    scrub->passes += !scrub->resumed;
}

/* Returns the size of the next read. It grows with the time since the last read, so that a slow
 * disk gets fewer and larger reads, and the pass still ends in time. */
static uint64_t read_size(const struct store *store, uint64_t usual)
{
    const uint64_t due = store->scrub.rate * (store->now_ms - store->scrub.read_ms) / 1000;

    return MAX(MIN(usual, READ_SIZE), MIN(due, READ_SIZE_MAX));
}

void store_scrub(struct store *store, uint64_t bytes, uint64_t wall_ms, struct effects *effects)
{
    struct store_scrub *scrub = &store->scrub;
    struct effect read = {.kind = EFFECT_DISK_READ};

    assert(!store->recovery && bytes > 0);
    if (scrub->place.ended_wall_ms == 0 || scrub->place.ended_wall_ms > wall_ms)
        scrub->place.ended_wall_ms = wall_ms;
    if (scrub->begin_ms == 0)
        scrub->begin_ms = store->now_ms + FIRST_MS;
    if (scrub->tag || store->now_ms < scrub->begin_ms)
        return;
    if (!scrub->runs)
        begin_pass(store, wall_ms);
    if (scrub->end == 0 && !next_segment(store)) {
        store->checkpoint.outdated |= scrub->tagged;
        scrub->tagged = false;
        end_pass(scrub, store->now_ms, wall_ms);
        return;
    }
    scrub->scan.read_size = read_size(store, bytes);
    scrub->read_ms = store->now_ms;
    store_scan_want(&scrub->scan, &read.offset, &read.size);
    read.file = scrub->scan.segment;
    read.to = scrub->tag = STORE_TAG_OWN | ++store->next_tag;
    effects_add(effects, &read, bytes_of(NULL, 0));
    scrub->pending_bytes -= read.size;
}

static void check_record(struct store *store, struct segment *segment, struct scan_item *item,
                         struct effects *effects)
{
    const struct store_record *record = &item->record.record;
    struct entry *entry =
        store_index_find_at(&store->index, record->key.position, segment->id, item->offset);

    assert(item->kind == SCAN_RECORD);
    if (item->record.compressed && !item->object_damaged) {
        store->scrub.dictionaries |= store_dictionaries_bit(store, record->object);
        item->object_damaged = !store_decompress(store, &store->codec, &item->record);
    }
    if (item->object_damaged)
        store_mend_report_damage(store, segment, item->offset, effects);
    if (!entry || item->record.kind != LOG_PUT)
        return;
    store->scrub.tagged |= tags_improve(store, entry, &record->key);
    if (item->object_damaged) {
        store_state_mark_unreadable(store, entry);
    } else if (entry->hash != merkle_hash(entry->position, record->object) ||
               (entry->flags & ENTRY_UNREADABLE)) {
        store_state_rehash(store, entry, record->object);
    } else if (entry->due_s == UINT32_MAX && register_is_record(record->object)) {
        /* The checkpoints of nodes before 0.4 lack the expiry of a register that cannot be purged.
         */
        store_candidates_review(store, entry, record->object);
    }
}

/* Checks the records in the bytes that were read. Returns false if the segment is done. */
static bool check_bytes(struct store *store, const struct event *event, struct effects *effects)
{
    struct store_scrub *scrub = &store->scrub;
    struct segment *segment = store_segments_find(&store->segments, scrub->scan.segment);
    struct scan_item item;

    if (!segment || (segment->live == 0 && store->compaction.state == COMPACTION_VOID))
        return false; /* compaction took its file */
    if (event->error != 0) {
        effects_log(effects, LOG_WARNING,
                    "scrub-skipped segment=%" PRIu64 " offset=%" PRIu64
                    " error=\"%s\" hint=\"the next pass tries this segment again\"",
                    segment->id, scrub->scan.fed, strerror(event->error));
        return false;
    }
    store_scan_feed(&scrub->scan, event->bytes, 0);
    for (store_scan_salvage(&scrub->scan, &item); item.kind == SCAN_RECORD;
         store_scan_salvage(&scrub->scan, &item))
        check_record(store, segment, &item, effects);
    if (item.whole_to < (item.kind == SCAN_END ? scrub->end : item.offset))
        store_mend_report_damage(store, segment, item.whole_to, effects);
    if (item.kind == SCAN_END && scrub->whole_segment && !segment_has_damage(segment) &&
        !segment->doubtful)
        segment->dictionaries = scrub->dictionaries;
    return item.kind == SCAN_MORE;
}

void store_scrub_read(struct store *store, const struct event *event, struct effects *effects)
{
    assert(event->from == store->scrub.tag);
    store->scrub.tag = 0;
    if (!check_bytes(store, event, effects))
        store->scrub.end = 0;
}
