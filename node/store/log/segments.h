/* SPDX-License-Identifier: Apache-2.0
 *
 * The segments of the log that are in use, in the order of their ids, with what is live in each. */
#pragma once

#include "proto/base/bytes.h"

struct segment {
    uint64_t id;
    uint64_t size; /* bytes that were written or may have been */
    uint64_t
        end; /* valid bytes: what lies behind was given up (torn, or written again elsewhere) */
    uint64_t loose; /* the last of the valid bytes: a machine crash left holes among them */
    uint64_t live;  /* bytes of records that the index points to */
    /* The bytes of removal records, or an upper bound. They are needed while an older segment
     * exists. */
    uint64_t removals;
    bool lost_keys;       /* holds damage whose keys are unknown: kept until store_forgive */
    bool has_bad_records; /* holds damage whose keys are known: to be copied at once */
    bool doubtful; /* there are chunks behind `end`, which may not last: to be copied at once */
    bool stuck;    /* it has bad records, and compaction could not find some live ones */
    uint64_t rests_until_ms; /* the disk refused to read it: compaction leaves it alone */
    /* For compression. */
    uint64_t compressible; /* the part of `live` that entry_is_compressible counts */
    uint64_t saved;        /* what `live` would grow by without compression */
    uint64_t probed;       /* `compressible` at the last probe */
    uint64_t closed_ms;    /* when it was first seen closed; 0: not yet */
    uint32_t dictionaries; /* a bit for each dictionary that its records may need */
    bool shrinks;          /* a probe has found it worth rewriting */
    /* For reordering (upkeep/scatter.h). */
    bool scattered;        /* as the last survey has found */
    uint8_t stray_percent; /* of its records, that are not in ring order */
    uint64_t copied;       /* the part of `size` that compaction has written since the start */
    uint64_t surveyed;     /* the rest of `size`, when the last survey began */
};

static inline bool segment_has_damage(const struct segment *segment)
{
    return segment->lost_keys || segment->has_bad_records;
}

/* A removal that cannot be read cannot be copied. The older segments must go first. */
static inline bool segment_may_lack_removals(const struct segment *segment)
{
    return segment_has_damage(segment) && segment->removals > 0;
}

struct store_segments { /* all zeroes: none */
    unsigned count, capacity;
    struct segment *at;
    uint64_t live, size, saved; /* sums */
};

void store_segments_fini(struct store_segments *segments);
struct segment *store_segments_find(const struct store_segments *segments, uint64_t id);
/* `id` is above all others. Invalidates pointers to segments. */
struct segment *store_segments_add(struct store_segments *segments, uint64_t id, uint64_t size);
void store_segments_remove(struct store_segments *segments, uint64_t id);

/* Count `size` bytes of a segment as live, or as dead again, and return the segment. It must
 * exist. */
struct segment *store_segments_live(struct store_segments *segments, uint64_t id, uint64_t size);
struct segment *store_segments_dead(struct store_segments *segments, uint64_t id, uint64_t size);
void store_segments_grow(struct store_segments *segments, struct segment *segment, uint64_t size);

/* The object of a LOG_SEGMENTS record. */
void store_segments_encode(const struct store_segments *segments, struct buffer *buffer);
