/* SPDX-License-Identifier: Apache-2.0
 *
 * The limits that a node's loops share: the memory for keys, and the room for hints and unsynced
 * writes. Partitions and requests fall unevenly to the loops, so with equal shares one loop would
 * be full while the node has room.
 *
 * At each tick, a loop tells the others what it uses (node/status/loops.c). It adds their last
 * figures to its own, and compares the sum with the node's limit. So the loops can exceed a limit
 * by what they add in one tick, and a loop that has not heard from the others refuses nothing that
 * fits. All these functions need a store, except where they say otherwise. */
#pragma once

#include "node/metrics/shared_use.h"

struct replica;

/* What this loop uses, without the fields for the forecast. */
struct shared_use shared_use_of_loop(const struct replica *replica);
/* What all loops use together. */
struct shared_use shared_use_of_node(const struct replica *replica);
/* Returns only the `key_memory` of that. Its limit is `node_key_bytes` of struct env. */
uint64_t shared_key_memory(const struct replica *replica);
/* Applies store_purge_frees_memory to the whole node. One loop's tombstones can fill the memory of
 * a loop that has none. */
bool shared_purge_frees_memory(const struct replica *replica);
/* Returns up to which size this loop may fill its memory for keys with what can give way: sorted
 * indexes and notices of expiry. The parts of all loops add up to the node's limit. It needs no
 * store. */
uint64_t shared_part_of_loop(const struct replica *replica);
/* Returns that part, but at least the loop's equal share while the others leave it unused. A loop's
 * few keys may be long, and so need a large sorted index. */
uint64_t shared_limit_for_sorting(const struct replica *replica);
/* Gives the store its limits. Call it after env_limit_buffers. */
void shared_limit_store(struct replica *replica);
