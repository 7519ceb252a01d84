/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/scatter.h"

#include "node/store/memory.h"
#include "node/store/private.h"
#include "proto/base/memory.h"

enum {
    /* A zone is smaller than the shortest run that compaction writes with a full buffer. */
    ZONE_SIZE = 256 << 10,
    RECENT_ENTRIES = 16,
    ENTRIES_PER_SEGMENT = 1024, /* enough to tell a share of 1/32 from one of 1/16 */
    ENTRIES_PER_RUN = 128,      /* the first record of each run looks like a jump */
    ENTRIES_PER_TICK = 4096,
    JUMPS_MIN = 16,        /* fewer may be chance */
    JUMP_BYTES = 32 << 10, /* a disk reads about so much in the time of one jump */
    /* A survey begins when more than 1/UNSURVEYED_PART of the live bytes need one. */
    UNSURVEYED_PART = 256,
    REST_MS = 1000,
};

struct surveyed_segment {
    uint64_t id, size, fresh_bytes; /* when the survey began */
    uint64_t first_zone;
    uint64_t records, bytes, jumps;
};

/* Where the reader was last in one part of a segment. A segment may hold many runs in ring order,
 * which a reader follows side by side, each in a zone of its own. */
struct surveyed_zone {
    uint32_t offset;
    uint32_t visited; /* 0: never */
};

void store_scatter_fini(struct store_scatter *scatter)
{
    mem_free(TAKE(scatter->segments));
    mem_free(TAKE(scatter->zones));
}

static void begin_survey(struct store *store)
{
    struct store_scatter *scatter = &store->scatter;
    const struct store_segments *segments = &store->segments;
    const uint64_t runs = segments->size / store_memory_buffer(store, segments->size);
    const uint64_t wanted =
        MAX((uint64_t)ENTRIES_PER_SEGMENT * segments->count, ENTRIES_PER_RUN * runs);
    uint64_t zones = 0;

    assert(!scatter->segments);
    scatter->segment_count = segments->count;
    scatter->segments = mem_resize(NULL, segments->count, sizeof(*scatter->segments));
    for (unsigned i = 0; i < segments->count; i++) {
        const struct segment *segment = &segments->at[i];

        scatter->segments[i] =
            (struct surveyed_segment){.id = segment->id,
                                      .size = segment->size,
                                      .fresh_bytes = segment_fresh_bytes(segment),
                                      .first_zone = zones};
        zones += segment->size / ZONE_SIZE + 1;
    }
    scatter->zones = mem_alloc(zones * sizeof(*scatter->zones));
    scatter->visited = 0;
    scatter->wanted = (uint32_t)MIN(MIN(wanted, store->index.count), UINT32_MAX);
}

/* A step forward is no jump, because the records in between may be dead. Nor is a return to a zone
 * that the reader has just left: a refill writes its records only roughly in ring order. */
static void visit(struct store_scatter *scatter, const struct entry *entry)
{
    const unsigned at =
        LOWER_BOUND(i, scatter->segment_count, scatter->segments[i].id < entry->segment);
    struct surveyed_segment *segment = &scatter->segments[at];
    struct surveyed_zone *zone;

    scatter->visited++;
    if (at == scatter->segment_count || entry->offset >= segment->size)
        return; /* it was written after the survey began */
    assert(segment->id == entry->segment);
    zone = &scatter->zones[segment->first_zone + entry->offset / ZONE_SIZE];
    segment->records++;
    segment->bytes += entry_disk_size(entry);
    segment->jumps += zone->visited == 0 || (entry->offset < zone->offset &&
                                             scatter->visited - zone->visited > RECENT_ENTRIES);
    *zone = (struct surveyed_zone){.offset = entry->offset, .visited = scatter->visited};
}

/* Each survey goes on where the last one has ended, so that they see different keys. */
static void visit_some(struct store *store)
{
    struct store_scatter *scatter = &store->scatter;
    struct index_cursor cursor = store_index_from(&store->index, scatter->position);

    for (unsigned i = 0; i < ENTRIES_PER_TICK && scatter->visited < scatter->wanted; i++) {
        const struct entry *entry = store_index_next(&store->index, &cursor);

        if (!entry) {
            scatter->position = 0;
            return;
        }
        scatter->position = entry->position + 1;
        visit(scatter, entry);
    }
}

static bool shows_scatter(const struct store *store, const struct surveyed_segment *surveyed)
{
    if (store->options.reorder_eagerly)
        return surveyed->jumps > 0;
    return surveyed->jumps >= JUMPS_MIN && surveyed->jumps * SCATTER_PART > surveyed->records &&
           surveyed->jumps * JUMP_BYTES > surveyed->bytes;
}

static void end_survey(struct store *store)
{
    struct store_scatter *scatter = &store->scatter;

    for (unsigned i = 0; i < scatter->segment_count; i++) {
        const struct surveyed_segment *surveyed = &scatter->segments[i];
        struct segment *segment = store_segments_find(&store->segments, surveyed->id);

        if (!segment)
            continue;
        segment->surveyed = surveyed->fresh_bytes;
        segment->scattered = shows_scatter(store, surveyed);
        /* About half of the records in random order happen to be a step forward. */
        segment->stray_percent =
            segment->scattered
                ? (uint8_t)MIN(200 * surveyed->jumps / surveyed->records, UINT64_C(100))
                : 0;
    }
    store_scatter_fini(scatter);
    scatter->next_ms = store->now_ms + (store->options.reorder_eagerly ? 0 : REST_MS);
}

/* Returns how much memory is left for the kernel to cache the log. */
static uint64_t cache_bytes(const struct store *store)
{
    const uint64_t memory = store->options.memory_bytes;

    return memory == 0 ? UINT64_MAX : memory - MIN(memory, store_key_memory(store));
}

/* Updates the store's figures, and returns the live bytes of the segments that need a survey. A
 * stray record costs one read, unless it is in the cache. */
static uint64_t add_up(struct store *store)
{
    struct store_scatter *scatter = &store->scatter;
    const double live = (double)store->segments.live;
    const double uncached = 1 - (double)cache_bytes(store) / live;
    uint64_t unsurveyed = 0, stray = 0;

    for (unsigned i = 0; i < store->segments.count; i++) {
        const struct segment *segment = &store->segments.at[i];

        if (segment_needs_survey(segment))
            unsurveyed += segment->live;
        else if (segment_is_scattered(segment))
            stray += segment->live / 100 * segment->stray_percent;
        if (segment_may_be_scattered(segment))
            scatter->bytes += segment->live;
    }
    scatter->ring_reads =
        1 + store->segments.live / DISK_BLOCK_SIZE +
        (uint64_t)((double)store->index.count * uncached * (double)(stray + unsurveyed) / live);
    return unsurveyed;
}

void store_scatter_tick(struct store *store)
{
    struct store_scatter *scatter = &store->scatter;
    uint64_t unsurveyed;

    scatter->bytes = scatter->ring_reads = 0;
    scatter->matters = store->segments.live > cache_bytes(store);
    if (!scatter->matters) {
        store_scatter_fini(scatter);
        return;
    }
    if (scatter->segments)
        visit_some(store);
    if (scatter->segments && scatter->visited == scatter->wanted)
        end_survey(store);
    unsurveyed = add_up(store);
    if (!scatter->segments && store->now_ms >= scatter->next_ms &&
        unsurveyed > store->segments.live / UNSURVEYED_PART)
        begin_survey(store);
}
