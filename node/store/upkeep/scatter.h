/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the segments that are scattered: a reader who walks the ring would have to jump from place
 * to place in them. A survey plays such a reader on a stretch of the index, a few entries in each
 * tick. It reads nothing from the disk and stores nothing there, so it also judges the segments
 * that an earlier run or release has written. Only a store that is larger than its memory is
 * surveyed. Private to node/store. */
#pragma once

#include "node/store/log/segments.h"

/* A segment is scattered if more than one in this many records is out of order. */
enum { SCATTER_PART = 16 };

struct store_scatter {
    /* The survey that is under way. */
    struct surveyed_segment *segments; /* NULL if no survey is under way */
    struct surveyed_zone *zones;
    unsigned segment_count;
    uint32_t visited, wanted; /* the entries that it has visited, and is to visit in all */
    uint64_t position;        /* the position of the next entry to visit */

    uint64_t next_ms;           /* the next survey does not begin earlier */
    bool matters;               /* the store is larger than its memory */
    uint64_t bytes, ring_reads; /* as `scattered_bytes` and `ring_reads` in struct store_status */
};

/* Returns the segment's bytes that compaction did not write, and that are therefore in the order of
 * their writes. */
static inline uint64_t segment_fresh_bytes(const struct segment *segment)
{
    return segment->size - MIN(segment->size, segment->copied);
}

/* Returns whether compaction has written nearly all of the segment, so that another pass could not
 * improve its order. */
static inline bool segment_was_ordered(const struct segment *segment)
{
    return segment_fresh_bytes(segment) <= segment->size / SCATTER_PART;
}

static inline bool segment_needs_survey(const struct segment *segment)
{
    return segment_fresh_bytes(segment) > segment->surveyed + segment->size / SCATTER_PART;
}

static inline bool segment_is_scattered(const struct segment *segment)
{
    return segment->scattered && !segment_was_ordered(segment);
}

static inline bool segment_may_be_scattered(const struct segment *segment)
{
    return segment_is_scattered(segment) || segment_needs_survey(segment);
}

struct store;

void store_scatter_fini(struct store_scatter *scatter);
void store_scatter_tick(struct store *store);
