/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/mend.h"

#include "node/store/private.h"

#include <inttypes.h>

void store_mend_mark_segment(struct store *store, struct segment *segment)
{
    segment->has_bad_records = store->mending = store->compaction.look = true;
}

/* The holes from a machine crash are known and are not logged. But they could hide damage, so their
 * segment is copied too. */
void store_mend_report_damage(struct store *store, struct segment *segment, uint64_t offset,
                              struct effects *effects)
{
    if (!segment_has_damage(segment) && offset + segment->loose < segment->end) {
        effects_log(effects, LOG_ERROR,
                    "store-damaged segment=%" PRIu64 " offset=%" PRIu64
                    " hint=\"the log has damaged bytes; peers' copies repair them\"",
                    segment->id, offset);
    }
    store_mend_mark_segment(store, segment);
}

static void set_unconfirmed(struct store *store, struct entry *entry, bool unconfirmed)
{
    store_candidates_count(store, entry, false);
    entry->flags = (uint8_t)(unconfirmed ? entry->flags | ENTRY_UNCONFIRMED
                                         : entry->flags & ~ENTRY_UNCONFIRMED);
    store_candidates_count(store, entry, true);
}

void store_mend_mark_unconfirmed(struct store *store)
{
    const struct store_options *options = &store->options;
    const uint64_t below = MAX(store->lost_keys ? options->purged_below : 0,
                               MIN(options->outdated_below, store->writer.next_sequence));
    struct index_cursor cursor = {0};

    assert(store->recovery);
    for (struct entry *entry; below > 0 && (entry = store_index_next(&store->index, &cursor));)
        set_unconfirmed(store, entry, entry->sequence < below);
    store->unconfirmed_hints_below = below;
}

void store_confirm_record(struct store *store, const struct merkle_item *item)
{
    struct entry *entry = store_index_find(&store->index, item->position, false, item->fingerprint);

    assert(!store->recovery);
    if (entry)
        set_unconfirmed(store, entry, false);
}

static int erase_hint(struct store *store, const struct hint *hint)
{
    const struct store_key key = {.space = STORE_HINT,
                                  .partition = hint->partition,
                                  .position = hint->position,
                                  .bucket = bytes_of(hint->name, hint->bucket_size),
                                  .key = bytes_of(hint->name + hint->bucket_size, hint->key_size)};
    uint64_t write;

    return store_erase(store, &key, &write);
}

/* Erases the unconfirmed hints. A hint of that age has been delivered, because all members have
 * been up since. */
static void erase_unconfirmed_hints(struct store *store)
{
    assert(!store->options.read_only);
    for (uint32_t i = store->hints.count; i-- > 0;) {
        const struct hint *hint = &store->hints.slots[i];

        if (hint->sequence < store->unconfirmed_hints_below && erase_hint(store, hint) != 0)
            return;
    }
    store->unconfirmed_hints_below = 0;
}

void store_forgive(struct store *store)
{
    assert(!store->recovery && !store->options.read_only);
    assert(store->candidates.waiting[PURGE_UNCONFIRMED] == 0);
    store->forgiven = store->compaction.look = true;
    for (unsigned i = 0; i < store->segments.count; i++)
        /* Compaction tries the segment once more before any entry is dropped. */
        store->segments.at[i].stuck = false;
}

static struct entry *next_stuck(const struct store *store, struct index_cursor *cursor)
{
    struct entry *entry;

    while ((entry = store_index_next(&store->index, cursor)) != NULL) {
        const struct segment *segment = store_segments_find(&store->segments, entry->segment);

        if (segment && segment->stuck)
            break;
    }
    return entry;
}

void store_mend_mark_lost(struct store *store)
{
    struct index_cursor cursor = {0};

    assert(store->mending);
    for (struct entry *entry; (entry = next_stuck(store, &cursor));)
        store_state_mark_unreadable(store, entry);
}

/* Erases a lost entry with a removal record. Otherwise the next start would find an older record of
 * the key, which the other owners may have purged by then. */
static void erase_lost(struct store *store, struct entry *entry)
{
    const struct merkle_item item = store_merkle_item(entry);
    uint64_t write;
    int r;

    if (entry->flags & ENTRY_HINT) {
        const struct hint *hint =
            store_hints_find_sequence(&store->hints, entry->position, entry->sequence);

        r = erase_hint(store, hint);
    } else {
        r = store_erase_items(store, &item, 1, &write);
    }
    assert(r == 0);
}

/* An unreadable entry is kept until the next store_forgive, so that a peer can replace it.
 * Meanwhile only that key is left out of read quorums. */
void store_drop_lost(struct store *store, void (*lost)(void *context, uint64_t position),
                     void *context)
{
    struct index_cursor cursor = {0};
    bool any = false;

    assert(!store->recovery && !store->options.read_only);
    if (store->failed || store_stalled(store))
        return; /* no removal could be written */
    if (!store->mending || (!store->forgiven && store->unreadable > 0))
        return;
    for (unsigned i = 0; i < store->segments.count; i++) {
        struct segment *segment = &store->segments.at[i];

        if (segment->stuck && segment->live > 0)
            any = segment->lost_keys = true;
    }
    if (!any)
        return;
    store->lost_keys = true;
    store->forgiven = false;
    for (struct entry *entry; (entry = next_stuck(store, &cursor));) {
        lost(context, entry->position);
        erase_lost(store, entry);
        store_index_step_back(&cursor);
    }
}

static bool has_damage(const struct store *store)
{
    for (unsigned i = 0; i < store->segments.count; i++) {
        if (segment_has_damage(&store->segments.at[i]) || store->segments.at[i].doubtful)
            return true;
    }
    return false;
}

void store_mend_tick(struct store *store, struct effects *effects)
{
    const struct segment *open;

    assert(!store->recovery && !store->failed);
    if (store->unconfirmed_hints_below > 0)
        erase_unconfirmed_hints(store);
    if (!store->mending) {
        store->forgiven = false;
        return;
    }
    /* Compaction takes only closed segments, so an open one with damage is closed.
     *
     * Each segment begins with a list of the older ones, and the newest list may still name files
     * that are lost. The next start would report that loss again. So after store_forgive, a run
     * that has not written yet begins a segment, whose list no longer names those files. */
    open = store_segments_find(&store->segments, store->writer.segment);
    if (open ? open->has_bad_records : store->forgiven) {
        if (store_space_limit(store) != SPACE_LIMIT_RESERVE)
            store_writer_close_segment(&store->writer);
        return;
    }
    if ((store->lost_keys && !store->forgiven) || has_damage(store) ||
        store->checkpoint.state != CHECKPOINT_IDLE)
        return;
    store->mending = store->forgiven = store->lost_keys = false;
    store->corrupt_bytes = 0;
    store->checkpoint.outdated = store->checkpoint.former != 0;
    effects_log(effects, LOG_INFO, "store-mended reason=\"no segment with damage is left\"");
}
