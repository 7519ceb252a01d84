/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins the answers of owners. These end at different places. The result ends with the shortest
 * answer, because behind that a value could lack the tombstone that another owner has. */
#pragma once

#include "node/listing/scan_query.h"
#include "ring/layout.h"

/* Both say whether the answer is well-formed, and fits the query. */
bool merge_slice_fits(const struct slice_query *query, struct bytes slice);
bool merge_part_fits(const struct scan_query *query, const struct scan_part *part);

struct merge_parts {
    const struct scan_part *at;
    unsigned count;
    unsigned partitions; /* of the ring */
    bool reverse;        /* the order of a scan */
    bool registers;      /* the slices have registers, not objects */
};

/* Makes the merged slice of a listing: each key once, in ring order. False: the copies of the key
 * in `ret_oversized` are together too large for a slice. */
MUST_CHECK bool merge_slices(struct merge_parts parts, struct buffer *ret_slice,
                             struct slice_record *ret_oversized);
/* The same for the merged part of a scan, in the order of the scan. There, a record `differs` if
 * an owner has sent no copy of it. */
MUST_CHECK bool merge_parts(struct merge_parts parts, struct buffer *ret_part,
                            struct slice_record *ret_oversized);
