/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node counts for each consistency level: how much it is used, how many of its writes needed
 * a fallback, and how many of its sampled gets may have been stale (node/requests/staleness.h). */
#pragma once

#include "proto/wire/consistency.h"

/* A request with quorums of its own counts under the number of nodes that it waited for, which is
 * its `r` or `w`. So does one at `sloppy_quorum`, which the libraries send as numbers. The first
 * rows are for 1, 2, 3, and 4 or more nodes, and the levels follow. The numbers of the rows are on
 * the wire (node/io/admin/figures.h). */
enum { LEVEL_NUMBER_ROWS = 4, LEVEL_ROWS = LEVEL_NUMBER_ROWS + CONSISTENCY_EACH_QUORUM };

/* The numbers are on the wire: only append. */
enum level_count {
    LEVEL_READS, /* Gets and writes count when they succeed, at their coordinator. */
    LEVEL_WRITES,
    LEVEL_FALLBACK_WRITES, /* The owners alone had not met the quorum. */
    LEVEL_SAMPLED,
    LEVEL_STALE_AFTER_ONE,    /* Some owner had something newer than the answer. */
    LEVEL_STALE_AFTER_QUORUM, /* A majority of the owners may have had something newer. */
    LEVEL_COUNTS,
};

struct level_counts {
    uint64_t of[LEVEL_ROWS][LEVEL_COUNTS];
};

/* Returns the row of counts for a request with this level. Without a level, the row depends on
 * `nodes`, the number of nodes that the request waited for. */
static inline uint64_t *level_counts_of(struct level_counts *counts, enum consistency level,
                                        unsigned nodes)
{
    return counts->of[level ? LEVEL_NUMBER_ROWS + level - 1 : MIN(nodes, LEVEL_NUMBER_ROWS) - 1];
}

const char *level_row_name(unsigned row);
void level_counts_text(const struct level_counts *counts, struct buffer *text);
