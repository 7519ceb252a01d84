/* SPDX-License-Identifier: Apache-2.0
 *
 * A store on a disk that is short of space, which all loops of a node share.
 * deploy/manual/operate/disks.md lists the free-space limits.
 *
 * Short of space, the store closes an open segment that is two thirds dead, so that it can be
 * compacted. An idle store compacts every segment that is half dead, the open one too.
 *
 * If a write finds no space and the driver has no spare to remove, the store stalls. It removes an
 * unfinished checkpoint, appends nothing, and tries the same write twice a second. Private to
 * node/store. */
#pragma once

#include "node/store/store.h"

/* What this store can still write to its log if all other loops write as much. */
uint64_t store_space_share(const struct store *store);

/* Copying has stopped for lack of space, so compaction should free what it can. */
bool store_space_is_short(const struct store *store);

/* Whether the log can grow by so much, and by a pass of compaction, and still leave room for
 * copies. */
bool store_space_allows_growth(const struct store *store, uint64_t bytes);

/* Returns how many dead bytes make a segment of size `room` worth compacting, when the disk is
 * short of space or after store_shrink. */
uint64_t store_space_dead_min(const struct store *store, uint64_t room);

/* Takes a write that failed for lack of space. False: it is another failure. */
MUST_CHECK bool store_space_stall(struct store *store, const struct event *event,
                                  struct effects *effects);
void store_space_written(struct store *store, uint64_t write, struct effects *effects);
void store_space_tick(struct store *store, struct effects *effects);
