/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/reorder.h"

#include "node/store/private.h"
#include "node/store/upkeep/held.h"
#include "node/store/upkeep/space.h"

enum {
    /* Reordering begins when 1/BATCH_PART of the live bytes are in scattered segments. */
    BATCH_PART = 128,
    LEAD = 64,     /* bytes that a pass tries to copy for each byte that is put meanwhile */
    LEAD_MIN = 32, /* a pass that copies fewer was too slow */
    /* No pass begins if puts add more bytes a second than this, because no loop copies LEAD_MIN
     * times as fast beside its requests. */
    RATE_MAX = 8 << 20,
    RATE_MS = 1000,
    ROUNDS_MAX = 4,
    FRESH_PER_COPY = 4, /* see close_if_scattered */
    /* After a pass that was too slow, its rate limit holds for this many times the duration of the
     * pass. */
    REST_FACTOR = 64,
};

static uint64_t fresh_bytes(const struct store *store)
{
    const uint64_t appended = store->writer.appended;

    return appended - MIN(appended, store->compaction.copied);
}

static uint64_t fresh_since(const struct store *store, uint64_t before)
{
    return fresh_bytes(store) - MIN(fresh_bytes(store), before);
}

/* Damaged segments are left to the rules for damage. In the tiny segments of the simulator, the
 * headers alone would count as fresh bytes. */
static bool is_due(const struct store *store, const struct segment *segment)
{
    return segment_is_scattered(segment) && segment->live > 0 &&
           !(store->options.reorder_eagerly && segment->copied > segment->size / 2) &&
           !segment_has_damage(segment) && !segment->doubtful &&
           !store_victims_must_stay(store, segment) &&
           !store_full_compaction_defers(store, segment);
}

/* Reordering waits for a running probe (compression/sampling.h), so that one pass can both compress
 * and reorder the probed segment. */
static bool may_begin(const struct store *store)
{
    const struct store_reorder *reorder = &store->reorder;
    const uint64_t rate_max =
        store->now_ms < reorder->rate_max_until_ms ? reorder->rate_max : RATE_MAX;

    return store->options.reorder && store->scatter.matters && store->probe.state == PROBE_IDLE &&
           MAX(reorder->rate, fresh_since(store, reorder->rate_fresh_bytes)) <= rate_max;
}

static void measure_rate(struct store *store)
{
    struct store_reorder *reorder = &store->reorder;
    const uint64_t passed_ms = store->now_ms - reorder->rate_ms;

    if (passed_ms < RATE_MS)
        return;
    reorder->rate = fresh_since(store, reorder->rate_fresh_bytes) * 1000 / passed_ms;
    reorder->rate_fresh_bytes = fresh_bytes(store);
    reorder->rate_ms = store->now_ms;
}

static void close_open_segment(struct store *store, struct segment *open)
{
    open->closed_for_order = !segment_was_ordered(open);
    store_writer_close_segment(&store->writer);
}

/* Compaction takes closed segments only, and in a small store the open one is a large part. But it
 * also has the copies of the last pass, which would be written again after each burst of puts. So
 * it stays open until the puts far outweigh those copies. */
static void close_if_scattered(struct store *store)
{
    struct segment *open = store_segments_find(&store->segments, store->writer.segment);
    const uint64_t fresh = open ? open->live - MIN(open->live, open->copied) : 0;

    if (open && store->idle && is_due(store, open) && !segment_needs_survey(open) &&
        fresh >= store->segments.live / BATCH_PART && fresh >= FRESH_PER_COPY * open->copied &&
        !store->options.reorder_eagerly && store->compaction.state == COMPACTION_IDLE &&
        store_space_allows_growth(store, open->live))
        close_open_segment(store, open);
}

void store_reorder_tick(struct store *store)
{
    struct store_reorder *reorder = &store->reorder;
    uint64_t due = 0;

    measure_rate(store);
    if (!may_begin(store))
        return;
    close_if_scattered(store);
    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (store_writer_has_closed(&store->writer, segment->id) && is_due(store, segment))
            due += segment->live;
    }
    reorder->in_batch |= due > 0 && due >= store->segments.live / BATCH_PART;
    store->compaction.look |= reorder->in_batch;
}

/* Copies that share a segment with many puts would be reordered again. So the log goes on in a new
 * segment between the two. A segment of copies stays, so it must fill half of its file. One of puts
 * may be much smaller, because it is rewritten soon anyway. */
static void separate_copies_from_puts(struct store *store, bool copies)
{
    struct segment *open = store_segments_find(&store->segments, store->writer.segment);
    const unsigned part = copies || store->options.reorder_eagerly ? 2 : 2 * SCATTER_PART;

    if (open && segment_was_ordered(open) == copies &&
        open->live >= store->writer.segment_bytes / part)
        close_open_segment(store, open);
}

static void begin_pass(struct store *store, const struct store_victims *victims)
{
    struct store_reorder *reorder = &store->reorder;
    uint64_t rounds;

    assert(!reorder->runs && victims->live > 0);
    rounds = 1 + (victims->live - 1) / store_held_reorder_max(store, victims->live);
    reorder->rounds = store->options.reorder_eagerly ? 2 : (unsigned)MIN(rounds, ROUNDS_MAX);
    reorder->round = 0;
    separate_copies_from_puts(store, false);
    reorder->runs = true;
    reorder->begun_ms = store->now_ms;
    reorder->fresh_bytes = fresh_bytes(store);
    reorder->spent_bytes = store->compaction.spent;
    reorder->live_bytes = victims->live;
    reorder->lead = LEAD * (reorder->rounds * victims->room + victims->live) / victims->live;
    reorder->total_bytes += victims->live;
}

/* Ordinary compaction takes a segment that was closed early, because most of its file is unused.
 * If reordering has closed it, these copies are its cost too. */
static void count_early_victims(struct store *store, const struct store_victims *victims)
{
    for (unsigned i = 0; i < victims->count; i++) {
        const struct segment *segment = store_segments_find(&store->segments, victims->at[i]);

        store->reorder.total_bytes += segment->closed_for_order ? segment->live : 0;
    }
}

/* The oldest go first, because young records are the likeliest to be overwritten. Small segments
 * are taken together, so that their records form one long run. */
void store_reorder_choose(struct store *store, struct store_victims *victims)
{
    const uint64_t live_max = store_held_reorder_max(store, SEGMENT_SIZE_DEFAULT);

    if (!store->reorder.in_batch || !may_begin(store) ||
        (victims->count > 0 && !store->options.reorder_eagerly)) {
        count_early_victims(store, victims);
        return;
    }
    victims->count = victims->waiting = 0;
    victims->live = victims->room = 0;
    for (unsigned i = 0; i < store->segments.count && victims->count < STORE_VICTIMS_MAX; i++) {
        const struct segment *segment = &store->segments.at[i];
        const uint64_t live = victims->live + segment->live + segment->removals;

        if (!store_writer_has_closed(&store->writer, segment->id))
            break;
        if (!is_due(store, segment))
            continue;
        if ((victims->count > 0 && live > live_max) || !store_space_allows_growth(store, live))
            break;
        victims->at[victims->count++] = segment->id;
        victims->live = live;
        victims->room += segment->size;
    }
    store->reorder.in_batch = victims->count > 0;
    store->compaction.look |= store->options.reorder_eagerly;
    if (victims->count > 0)
        begin_pass(store, victims);
    else if (store_space_allows_growth(store, store->writer.segment_bytes))
        separate_copies_from_puts(store, true);
}

bool store_reorder_round_covers(const struct store_reorder *reorder, uint64_t position)
{
    return !reorder->runs || (position >> 32) * reorder->rounds >> 32 == reorder->round;
}

bool store_reorder_is_last_round(const struct store_reorder *reorder)
{
    return !reorder->runs || reorder->round + 1 == reorder->rounds;
}

bool store_reorder_is_behind(const struct store *store)
{
    const struct store_reorder *reorder = &store->reorder;

    return reorder->runs && fresh_since(store, reorder->fresh_bytes) * reorder->lead >
                                store->compaction.spent - reorder->spent_bytes;
}

/* A small pass mostly waits for its syncs, so it says nothing about the speed of the disk. */
void store_reorder_end_pass(struct store *store)
{
    struct store_reorder *reorder = &store->reorder;
    const uint64_t took_ms = store->now_ms - reorder->begun_ms + 1;

    if (reorder->runs && reorder->live_bytes >= store->options.segment_bytes / 2 &&
        fresh_since(store, reorder->fresh_bytes) * LEAD_MIN > reorder->live_bytes &&
        !store->options.reorder_eagerly) {
        reorder->rate_max = MIN(reorder->live_bytes * 1000 / took_ms / LEAD_MIN, RATE_MAX);
        reorder->rate_max_until_ms = store->now_ms + REST_FACTOR * took_ms;
    }
    reorder->runs = false;
}
