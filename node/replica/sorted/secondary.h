/* SPDX-License-Identifier: Apache-2.0
 *
 * The secondary indexes of a loop. Each declaration in the epoch has two sorted indexes (sorted.h),
 * one for the bucket's plain keys and one for its registers. They are built, swept and counted like
 * the indexes of keys, but differ from those in three ways:
 *
 * - Only the epoch creates and removes them (secondary.c). Neither a query nor a peer does.
 * - Once built, they give way only to writes, and come back by themselves (secondary_memory.c).
 * - The node's readiness never waits for them. All nodes may have to build one at the same time,
 *   and gets and puts must go on meanwhile. */
#pragma once

#include "node/replica/sorted/sorted.h"

struct loop_status;

/* What a loop has of one declaration, for plain keys and registers together. */
struct secondary_report {
    enum sorted_state state;
    unsigned percent;
    uint64_t bytes; /* with SORTED_TOO_LARGE: the estimated need */
    struct term_counts counts;
};

/* Returns NULL if this loop's epoch does not declare the index. */
struct sorted_index *secondary_find(const struct replica *replica, struct sorted_name name);
/* Whether all loops of this node have the index ready. It must be in the loop's epoch. */
bool secondary_is_ready(const struct replica *replica, struct sorted_name name);
/* Lists those of the bucket's indexes for which that holds. The caller frees the list. */
struct indexes secondary_list_ready(const struct replica *replica, struct bytes bucket,
                                    bool registers);
/* `declared` must be in the loop's epoch. */
struct secondary_report secondary_report(const struct replica *replica,
                                         const struct declared_index *declared);
/* The loop's part of the memory, without what its secondary indexes take and a margin for them.
 * Notices of expiry must stay within it, or a follower could displace an index. */
uint64_t secondary_memory_left(const struct replica *replica);
/* Fills in the fields of `status` that concern secondary indexes. */
void secondary_observe(const struct replica *replica, struct loop_status *status);
/* `loops` has what each loop of this node has told the others last. */
void secondary_note_other_loops(struct replica *replica, const struct loop_status *loops);
