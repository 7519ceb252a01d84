/* SPDX-License-Identifier: Apache-2.0
 *
 * The list of the log's segments that are in use, ordered by id. It counts the live bytes of
 * each. */
#pragma once

#include "proto/base/bytes.h"

struct segment {
    uint64_t id;
    uint64_t size; /* bytes that were written or may have been */
    /* The end of the valid bytes. Anything behind it was given up, because it was torn or was
     * written again elsewhere. */
    uint64_t end;
    uint64_t loose; /* A machine crash has left holes within this many bytes before `end`. */
    uint64_t live;  /* bytes of records that the index points to */
    /* The bytes of removal records, or an upper bound. They are needed while an older segment
     * exists. */
    uint64_t removals;
    /* The segment has damage whose keys are unknown, so it is kept until store_forgive. */
    bool lost_keys;
    /* The segment has damage whose keys are known, so compaction should copy it at once. */
    bool has_bad_records;
    /* Live records lie behind `end`, and may exist only in the page cache. Compaction should copy
     * them at once. */
    bool doubtful;
    /* The segment has damage, and compaction could not find some of its live records. */
    bool stuck;
    /* After a read error, compaction leaves the segment alone until this time. */
    uint64_t rests_until_ms;
    uint64_t kept_places; /* so many of its records are yet to be read (places.h) */
    /* For compression. */
    uint64_t compressible; /* the part of `live` that entry_is_compressible counts */
    uint64_t saved;        /* what `live` would grow by without compression */
    uint64_t probed;       /* the value of `compressible` when it was last sampled (sampling.h) */
    uint64_t closed_ms;    /* when it was first seen closed; 0: not yet */
    uint32_t dictionaries; /* a bit for each dictionary that its records may need */
    bool shrinks;          /* the samples show that compression is worth a rewrite */
    /* For reordering (upkeep/scatter.h). */
    bool scattered;        /* the last survey found many records out of ring order */
    bool closed_for_order; /* reordering has closed it early, in order to rewrite it */
    uint8_t stray_percent; /* the percentage of its records that are out of ring order */
    uint64_t copied;       /* the part of `size` that compaction has written since the start */
    uint64_t surveyed;     /* `size` minus `copied`, at the beginning of the last survey */
};

static inline bool segment_has_damage(const struct segment *segment)
{
    return segment->lost_keys || segment->has_bad_records;
}

/* Returns whether damage may have destroyed removal records in this segment. Compaction cannot copy
 * those, so the older segments, whose records they hide, must go first. */
static inline bool segment_may_lack_removals(const struct segment *segment)
{
    return segment_has_damage(segment) && segment->removals > 0;
}

struct store_segments { /* all zeroes: none */
    unsigned count, capacity;
    struct segment *at;
    uint64_t live, size, saved; /* the sums over all segments */
};

void store_segments_fini(struct store_segments *segments);
struct segment *store_segments_find(const struct store_segments *segments, uint64_t id);
/* Adds a segment, whose `id` must be higher than all others. Pointers to segments become
 * invalid. */
struct segment *store_segments_add(struct store_segments *segments, uint64_t id, uint64_t size);
void store_segments_remove(struct store_segments *segments, uint64_t id);

/* Count `size` bytes of a segment as live, or as dead again, and return the segment. It must
 * exist. */
struct segment *store_segments_count_live(struct store_segments *segments, uint64_t id,
                                          uint64_t size);
struct segment *store_segments_count_dead(struct store_segments *segments, uint64_t id,
                                          uint64_t size);
void store_segments_grow(struct store_segments *segments, struct segment *segment, uint64_t size);

/* Appends the list of segments to `buffer`, as the object of a LOG_SEGMENTS record. */
void store_segments_encode(const struct store_segments *segments, struct buffer *buffer);
