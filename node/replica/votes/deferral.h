/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a move end although tombstones have left a loop no room to finish its copy. Nothing is
 * purged while data moves, so the move and the purge would otherwise wait for each other.
 *
 * The loop gives up its vote in the new partitions that it lacks, as if it had lost them, and
 * reports that it is ready. The other partitions are then purged, and it recovers the rest into the
 * room that this frees. It does so only if all remaining owners of those partitions stay owners.
 * Reads then count the same replicas as before. */
#pragma once

#include <stdbool.h>

struct replica;

void deferral_tick(struct replica *replica);
/* Whether all that this loop has still to fetch can wait until after the move. */
bool deferral_ends_copy(const struct replica *replica);
/* Whether the loop has no room, and must fetch something that cannot wait
 * (node/control/stuck_move.c). */
bool deferral_is_stuck(const struct replica *replica);
