/* SPDX-License-Identifier: Apache-2.0
 *
 * How a store behaves when the disk, which all loops of a node share, is short of space.
 * deploy/manual/operate/disks.md lists the free-space limits.
 *
 * When space is short, the store closes the open segment if two thirds of it are dead, so that it
 * can be compacted. An idle store compacts every segment that is half dead, including the open one.
 *
 * If a write finds no space and the driver has no spare file to remove, the store stalls. It
 * removes an unfinished checkpoint, appends nothing, and tries the same write twice a second.
 * Private to node/store. */
#pragma once

#include "node/store/store.h"

/* What this store can still write to its log if all other loops write as much. */
uint64_t store_space_share(const struct store *store);

/* Returns whether space is too short for copying partitions to this node, so that compaction should
 * free what it can. */
bool store_space_is_short(const struct store *store);

/* Returns whether the log can grow by `bytes`, and by a pass of compaction, and still leave room
 * for copying partitions to this node. */
bool store_space_allows_growth(const struct store *store, uint64_t bytes);

/* Returns how many dead bytes make a segment of size `room` worth compacting, when the disk is
 * short of space or after store_shrink. */
uint64_t store_space_dead_min(const struct store *store, uint64_t room);

/* Stalls the store if this event is a write that failed for lack of space. Returns false if the
 * event must be handled as a disk failure instead. */
MUST_CHECK bool store_space_stall(struct store *store, const struct event *event,
                                  struct effects *effects);
void store_space_written(struct store *store, uint64_t write, struct effects *effects);
void store_space_tick(struct store *store, struct effects *effects);
