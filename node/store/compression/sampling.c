/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/compression/sampling.h"

#include "node/store/private.h"
#include "node/store/upkeep/pace.h"
#include "node/store/upkeep/space.h"
#include "proto/base/bits.h"

#include <inttypes.h>

enum {
    WINDOWS = 32,
    /* The bytes of live records that are sampled from each window. */
    WINDOW_BYTES = 16 << 10,
    /* The search for samples reads at most this much of a window. */
    WINDOW_READ_MAX = 256 << 10,
    TEST_STEP_BYTES = 32 << 10,
    /* A segment is probed when it has gained this many compressible bytes. */
    PLAIN_BYTES_MIN = 256 << 10,
    AGE_MS = 60 * 1000, /* younger records are likely to be overwritten anyway */
    PACED_STEP_MS = 5,  /* the pause between two steps under load */
    DICTIONARIES_MAX = 16,
};

void store_probe_fini(struct store_probe *probe)
{
    store_scan_fini(&probe->scan);
    samples_fini(&probe->training);
    samples_fini(&probe->testing);
    dictionary_fini(&probe->candidate);
    *probe = (struct store_probe){0};
}

/* --- Choosing a segment --- */

static bool is_due(const struct store *store, const struct segment *segment)
{
    const bool eager = store->options.compress_eagerly;
    const uint64_t bytes_min = eager ? 1 : MIN(store->options.segment_bytes / 8, PLAIN_BYTES_MIN);

    /* A full compaction has just made a dictionary for the next segment of its sweep, and a new one
     * would displace it. */
    if (store->full.state == FULL_SWEEPING && store->full.probed >= store->segments.at[0].id)
        return false;
    if (segment->shrinks || segment->compressible < segment->probed + bytes_min ||
        store_writer_synced_end(&store->writer, segment) == 0)
        return false;
    if (!store_writer_has_closed(&store->writer, segment->id))
        return eager || store->idle;
    return eager || store->idle || store_space_is_short(store) ||
           store->now_ms >= segment->closed_ms + AGE_MS;
}

/* Begins to sample the next window of the segment. A window may begin in the middle of a record,
 * because the scan finds the next valid header by itself, as it does behind damage. */
static void begin_window(struct store *store)
{
    struct store_probe *probe = &store->probe;
    const uint64_t width = (probe->end / WINDOWS / LOG_ALIGN + 1) * LOG_ALIGN;
    const uint64_t from = MAX(probe->window * width, probe->scan.at / LOG_ALIGN * LOG_ALIGN);

    if (probe->window == WINDOWS || from >= probe->end) {
        store_scan_fini(&probe->scan);
        probe->state = PROBE_TEST_CURRENT;
        return;
    }
    store_scan_start(&probe->scan, store->options.store_id, probe->segment, probe->end,
                     WINDOW_BYTES);
    store_scan_skip(&probe->scan, from);
    probe->window_bytes = 0;
    probe->window_end = from + MIN(width, WINDOW_READ_MAX);
    probe->state = PROBE_READ;
}

void store_probe_tick(struct store *store)
{
    struct store_probe *probe = &store->probe;

    for (unsigned i = 0; store->options.compression && i < store->segments.count; i++) {
        struct segment *segment = &store->segments.at[i];

        if (segment->closed_ms == 0 && store_writer_has_closed(&store->writer, segment->id))
            segment->closed_ms = MAX(store->now_ms, UINT64_C(1));
        if (probe->state != PROBE_IDLE || !is_due(store, segment))
            continue;
        segment->probed = segment->compressible;
        probe->segment = segment->id;
        probe->end = store_writer_synced_end(&store->writer, segment);
        begin_window(store);
    }
}

void store_resample_for_dictionary(struct store *store, const struct segment *segment)
{
    store_probe_fini(&store->probe);
    store->probe =
        (struct store_probe){.segment = segment->id, .end = segment->end, .renews = true};
    begin_window(store);
}

/* --- Collecting samples --- */

/* Neighbours in the log resemble each other. A dictionary is therefore tested on other windows than
 * those that it was made from, or it would seem better than it is. */
static void take_sample(struct store *store, const struct scan_item *item)
{
    struct store_probe *probe = &store->probe;
    struct log_record plain = item->record;
    const struct store_record *record = &plain.record;
    const struct entry *entry =
        store_index_find_at(&store->index, record->key.position, probe->segment, item->offset);

    if (!entry || item->object_damaged)
        return;
    if (probe->renews ? !plain.compressed || !store_decompress(store, &store->codec, &plain)
                      : !entry_is_compressible(entry))
        return;
    probe->old_gain += entry_plain_size(entry) - entry_disk_size(entry);
    if (probe->window_bytes == 0)
        probe->for_testing = probe->testing.bytes.size < probe->training.bytes.size;
    probe->window_bytes += probe->renews ? entry_plain_size(entry) : item->size;
    probe->record_bytes += item->size;
    if (codec_looks_random(record->object))
        return;
    probe->object_bytes += record->object.size;
    samples_add(probe->for_testing ? &probe->testing : &probe->training, record->object);
}

static void read_window(struct store *store, struct effects *effects)
{
    struct store_probe *probe = &store->probe;
    struct effect read = {.kind = EFFECT_DISK_READ, .file = probe->segment};

    store_scan_want(&probe->scan, &read.offset, &read.size);
    read.to = probe->tag = STORE_TAG_OWN | ++store->next_tag;
    effects_add(effects, &read, bytes_of(NULL, 0));
    probe->state = PROBE_WAIT;
}

static bool window_is_done(const struct store_probe *probe)
{
    return probe->window_bytes >= WINDOW_BYTES || probe->scan.at >= probe->window_end;
}

/* Damage and read errors are left to the scrub. */
void store_probe_read(struct store *store, const struct event *event)
{
    struct store_probe *probe = &store->probe;
    struct scan_item item;

    assert(probe->state == PROBE_WAIT);
    probe->tag = 0;
    if (event->error != 0) {
        store_probe_fini(probe);
        return;
    }
    store_scan_feed(&probe->scan, event->bytes, 0);
    do {
        store_scan_salvage(&probe->scan, &item);
        if (item.kind == SCAN_RECORD)
            take_sample(store, &item);
    } while (item.kind == SCAN_RECORD && !window_is_done(probe));
    probe->state = PROBE_READ;
    if (item.kind == SCAN_END || window_is_done(probe)) {
        probe->window = item.kind == SCAN_END ? WINDOWS : probe->window + 1;
        begin_window(store);
    }
}

/* --- Judging them --- */

/* Compresses some more of the test samples, and adds their sizes to `*size`. Returns true when all
 * are done. */
static bool continue_test(struct store *store, struct dictionary *dictionary, uint64_t *size)
{
    struct store_probe *probe = &store->probe;
    const uint64_t end = probe->tested_bytes + TEST_STEP_BYTES;

    while (probe->tested < probe->testing.count && probe->tested_bytes < end) {
        const struct bytes object = bytes_of(probe->testing.bytes.data + probe->tested_bytes,
                                             probe->testing.sizes[probe->tested++]);
        const size_t compressed =
            dictionary ? store_compress_object(store, dictionary, object).size : 0;

        *size += compressed > 0 ? compressed : object.size;
        probe->tested_bytes += object.size;
    }
    if (probe->tested < probe->testing.count)
        return false;
    probe->tested = 0;
    probe->tested_bytes = 0;
    return true;
}

/* Whether the segment would shrink by an eighth, if the test samples shrink to this size. */
static bool is_worth_rewriting(const struct store *store, const struct segment *segment,
                               uint64_t size)
{
    const struct store_probe *probe = &store->probe;
    const uint64_t tested = probe->testing.bytes.size;
    const uint64_t saved = (tested - size) * probe->object_bytes / tested;

    if (saved == 0 || store->options.compress_eagerly)
        return saved > 0;
    return saved * segment->compressible / probe->record_bytes >= segment->live / 8;
}

/* Retired dictionaries are not counted, because they are about to be removed. */
static unsigned count_dictionaries(const struct store *store)
{
    return store->dictionaries.count - BITS_COUNT(store_dictionaries_retired(store));
}

/* A dictionary keeps its slot for as long as any record needs it. So a new one must be an eighth
 * better than the current one, and a third better once half of the slots are taken. */
static bool is_clearly_better(const struct store *store)
{
    const uint64_t current = store->probe.current_size;
    const unsigned part = count_dictionaries(store) < DICTIONARIES_MAX / 2 ? 8 : 3;

    return store->probe.candidate_size < current - current / part;
}

/* By how much the segment's compressed records grow, if the test samples shrink to this size. */
static uint64_t estimate_growth(const struct store_probe *probe, const struct segment *segment,
                                uint64_t size)
{
    const uint64_t tested = probe->testing.bytes.size;
    const uint64_t gain = (tested - size) * probe->object_bytes / tested;

    assert(probe->old_gain > 0);
    return segment->saved * (probe->old_gain - MIN(gain, probe->old_gain)) / probe->old_gain;
}

static void conclude(struct store *store, struct segment *segment, struct effects *effects)
{
    struct store_probe *probe = &store->probe;
    const uint32_t id = probe->candidate.id;
    uint64_t size = probe->current_size;

    if (probe->candidate_size > 0 && is_clearly_better(store) &&
        (probe->renews || is_worth_rewriting(store, segment, probe->candidate_size)) &&
        store_dictionaries_add(store, &probe->candidate)) {
        size = probe->candidate_size;
        effects_log(effects, LOG_INFO, "dictionary-made id=%08" PRIx32 " ratio=%.2f", id,
                    (double)size / (double)probe->testing.bytes.size);
    }
    if (probe->renews)
        store->full.growth = estimate_growth(probe, segment, size);
    else
        segment->shrinks = is_worth_rewriting(store, segment, size);
    store->compaction.look |= segment->shrinks;
    store_probe_fini(probe);
}

static void continue_judging(struct store *store, struct segment *segment, struct effects *effects)
{
    struct store_probe *probe = &store->probe;
    struct dictionary_slot *newest = store->dictionaries.newest;

    if (probe->state == PROBE_TEST_CURRENT) {
        if (continue_test(store, newest && !newest->retired ? &newest->dictionary : NULL,
                          &probe->current_size))
            probe->state = PROBE_TRAIN;
    } else if (probe->state == PROBE_TRAIN) {
        if (count_dictionaries(store) < DICTIONARIES_MAX &&
            dictionary_train(&probe->candidate, &probe->training))
            probe->state = PROBE_TEST_CANDIDATE;
        else
            conclude(store, segment, effects);
    } else if (continue_test(store, &probe->candidate, &probe->candidate_size)) {
        conclude(store, segment, effects);
    }
}

void store_probe_turn(struct store *store, struct effects *effects)
{
    struct store_probe *probe = &store->probe;
    struct segment *segment;

    if (probe->state == PROBE_IDLE || probe->state == PROBE_WAIT ||
        (store_pace_applies(store) && store->now_ms < probe->step_ms + PACED_STEP_MS))
        return;
    probe->step_ms = store->now_ms;
    segment = store_segments_find(&store->segments, probe->segment);
    if (!segment || (segment->compressible == 0 && !probe->renews) || !store->options.compression ||
        store->stopping || (probe->state != PROBE_READ && probe->testing.bytes.size == 0))
        store_probe_fini(probe);
    else if (probe->state == PROBE_READ)
        read_window(store, effects);
    else
        continue_judging(store, segment, effects);
}

bool store_probe_has_work(const struct store *store)
{
    return store->probe.state != PROBE_IDLE && store->probe.state != PROBE_WAIT &&
           !store_pace_applies(store);
}
