/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's part of the Merkle tree (repair/merkle.h). One level is stored: a sum for each shard
 * of the index, or for each partition if these are smaller. Higher levels are added up from it,
 * lower ones from the index, which is in ring order.
 *
 * The tree's items are all records except hints, so they include tombstones. An unreadable record
 * has the hash of an empty object, and thus differs from every intact copy. The sums are not saved
 * on disk. A start computes them from the hashes in the checkpoint and from the records that it
 * replays. They are updated together with the index, and not in replica_write, because recovery and
 * compaction change the index too. Private to node/store. */
#pragma once

#include "node/store/index/index.h"
#include "repair/merkle.h"

struct store;

struct store_merkle {
    unsigned bits;
    struct merkle_sum *leaves; /* an array of 2^bits sums */
};

void store_merkle_reset(struct store_merkle *tree, unsigned partitions);
/* Updates the sums when an entry is added to the index or removed from it. */
void store_merkle_count(struct store_merkle *tree, const struct entry *entry, bool added);
/* Returns the next entry up to position `last` that is not a hint, or NULL. Unlike
 * store_index_next, it visits no shard beyond `last`. */
struct entry *store_merkle_next(const struct store *store, struct index_cursor *cursor,
                                uint64_t last);
struct merkle_item store_merkle_item(const struct entry *entry);
/* Recomputes the stored sum that covers this position, because it may contain a wrong hash. */
void store_merkle_recount(struct store *store, uint64_t position);
