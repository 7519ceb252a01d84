/* SPDX-License-Identifier: Apache-2.0
 *
 * Merges the answers of several owners, which may end at different places. The result ends where
 * the shortest answer ends. Beyond that, it could show a value for which the owner with the
 * shortest answer has a tombstone. */
#pragma once

#include "node/listing/scan_query.h"
#include "ring/layout.h"

/* Both say whether the answer is well-formed, and fits the query. */
bool merge_slice_fits(const struct slice_query *query, struct bytes slice);
bool merge_part_fits(const struct scan_query *query, const struct scan_part *part);

struct merge_parts {
    const struct scan_part *at;
    unsigned count;
    unsigned partitions; /* the number of partitions in the ring */
    bool reverse;        /* the scan runs in descending order */
    bool registers;      /* the slices have registers, not objects */
    uint64_t wall_ms;    /* for registers: values that have expired by then do not count */
};

/* Merges the slices of a listing into one, which has each key once, in ring order. Returns false if
 * the copies of one key are together too large for a slice, and sets `*ret_oversized` to that
 * key. */
MUST_CHECK bool merge_slices(struct merge_parts parts, struct buffer *ret_slice,
                             struct slice_record *ret_oversized);
/* Like merge_slices, but for the parts of a scan, and in the scan's order. A record gets the flag
 * `differs` if one of its partition's owners has sent no copy of it. A register also gets it if its
 * copies are not equal. */
MUST_CHECK bool merge_parts(struct merge_parts parts, struct buffer *ret_part,
                            struct slice_record *ret_oversized);
