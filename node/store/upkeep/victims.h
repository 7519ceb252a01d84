/* SPDX-License-Identifier: Apache-2.0
 *
 * Which segments the next pass of compaction gives up. Private to node/store. */
#pragma once

#include "proto/base/base.h"

enum { STORE_VICTIMS_MAX = 1024 };

struct store_victims {
    unsigned count;
    /* The bytes to copy and the disk space of these segments, at the time when they were chosen. */
    uint64_t live, room;
    unsigned waiting; /* how many more segments are worth compacting */
    uint64_t at[STORE_VICTIMS_MAX];
};

struct store;
struct segment;

/* Chooses the segments for the next pass. `debt` is the growth of the log that compaction has yet
 * to give back. The larger it is, the more segments the pass may take. */
void store_victims_choose(const struct store *store, uint64_t debt,
                          struct store_victims *ret_victims);
/* A *sweep* compacts the oldest segments, however much of them is live, so that the removal records
 * which hide their keys can be dropped. This function plans a sweep if removals take too much of
 * the log, or if some may be damaged. */
void store_victims_plan_sweep(struct store *store);
/* Whether damage or a read error keeps compaction away from the segment for now. */
bool store_victims_must_stay(const struct store *store, const struct segment *segment);
