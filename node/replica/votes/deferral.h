/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a move of partitions end although tombstones have left a loop no room to finish copying.
 * Nothing is purged while data moves, so the move and the purge would otherwise wait for each
 * other.
 *
 * The loop gives up its vote in the new partitions that it lacks, as if it had lost them, and
 * reports that it is ready. A purge then frees room, and the loop fetches the missing partitions.
 * It does this only if their other owners all stay owners, so that reads count the same replicas as
 * before. */
#pragma once

struct replica;

void deferral_tick(struct replica *replica);
/* Whether all partitions that this loop still has to fetch can wait until after the move. */
bool deferral_ends_copy(const struct replica *replica);
/* Whether the loop has no room, and must fetch something that cannot wait
 * (node/control/stuck_move.c). */
bool deferral_is_stuck(const struct replica *replica);
