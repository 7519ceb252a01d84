/* SPDX-License-Identifier: Apache-2.0
 *
 * The records that compaction has read and not copied yet. They are held in memory, so that they
 * can be copied in ring order. Private to node/store. */
#pragma once

#include "node/store/upkeep/compaction.h"

/* Returns how many of `wanted` bytes a pass of reordering may hold in memory. */
uint64_t store_held_reorder_max(const struct store *store, uint64_t wanted);
/* Allocates the buffer for a pass that is beginning. */
void store_held_reserve(struct store *store);
void store_held_add(struct store_compaction *compaction, const struct scan_item *item);
/* Returns whether the held records have reached their memory limit, so that they must be copied
 * before more is read. */
bool store_held_is_full(const struct store *store);
/* Forgets the held records, but keeps their memory. */
void store_held_clear(struct store_compaction *compaction);
/* Forgets the held records at the end of a pass, and frees all but the buffer `held`. */
void store_held_release(struct store_compaction *compaction);
void store_held_tick(struct store *store);
