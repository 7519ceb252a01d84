/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads one slice at a quorum: decides which owners to ask, and joins their slices. A pure machine:
 * gather.c sends the questions and feeds in the answers.
 *
 * Owners end their slices at different positions. The result ends with the shortest, because behind
 * that a value could lack the tombstone that another owner has. */
#pragma once

#include "node/listing/scan_query.h"
#include "ring/layout.h"

enum merge_owner { MERGE_UNASKED, MERGE_ASKED, MERGE_LATE, MERGE_ANSWERED, MERGE_REFUSED };
enum merge_state { MERGE_WAITS, MERGE_DONE, MERGE_FAILED };

/* To begin, set the members up to `registers` and leave the rest zero. */
struct merge {
    uint64_t first;
    unsigned needed, owner_count;
    bool registers;                             /* the slices have registers, not objects */
    enum merge_owner owners[LAYOUT_OWNERS_MAX]; /* the best first */
    struct buffer slices[LAYOUT_OWNERS_MAX];
};

/* The owner to ask now; -1: none. Call it after each event until it says so. */
int merge_next_owner(struct merge *merge);
/* A slice that is empty or malformed counts as a refusal. */
void merge_answer(struct merge *merge, unsigned owner, struct bytes slice);
/* The owners that were asked are slow: others are asked too. */
void merge_hedge(struct merge *merge);

enum merge_state merge_state(const struct merge *merge);
unsigned merge_count(const struct merge *merge, enum merge_owner state);
/* Makes the merged slice: each key once, in ring order, and none behind its end. False: the copies
 * of the key in `ret_oversized` are together too large for a slice. */
MUST_CHECK bool merge_result(const struct merge *merge, struct buffer *ret_slice,
                             struct slice_record *ret_oversized);
void merge_fini(struct merge *merge);

/* --- the same for the parts of a scan; scan_gather.c decides whom to ask --- */

/* Whether the part is a well-formed answer to the query. */
bool merge_part_fits(const struct scan_query *query, const struct scan_part *part);

struct merge_parts {
    const struct scan_part *at;
    unsigned count;
    unsigned partitions; /* of the ring */
    bool reverse;
};

/* Encodes the merged part: each key once, in the order of the scan, and none behind the end of the
 * shortest part. False: as for merge_result. */
MUST_CHECK bool merge_parts(struct merge_parts parts, struct buffer *ret_part,
                            struct slice_record *ret_oversized);
