/* SPDX-License-Identifier: Apache-2.0
 *
 * What a store takes in memory, and how it keeps to `struct store_memory_limits`. Private to
 * node/store. */
#pragma once

#include "node/store/store.h"

/* Returns `wanted` bytes, capped at the memory limit for a buffer of compaction or of a
 * checkpoint. */
uint64_t store_memory_buffer(const struct store *store, uint64_t wanted);
/* Whether compaction and checkpoints may append now. */
bool store_memory_allows_own_writes(const struct store *store);
/* Asks for an early sync if unsynced writes take much memory. Call it at the end of every turn,
 * after the log's chunk was emitted. */
void store_memory_turn(struct store *store, struct effects *effects);
