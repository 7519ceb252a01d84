/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's part of the Merkle tree (repair/merkle.h). One level is stored: a sum for each shard
 * of the index, or for each partition if these are smaller. Higher levels are added up from it,
 * lower ones from the index, which is in ring order.
 *
 * The items are the own records, tombstones too. An unreadable one has the hash of an empty object,
 * so it differs from every whole copy. No sum is on disk: a start adds up the hashes of the
 * checkpoint, and hashes the records that it replays. So a checkpoint restores the tree, too. The
 * sums change with the index, not in replica_write, because recovery and compaction also change the
 * index. Private to node/store. */
#pragma once

#include "node/store/index/index.h"
#include "repair/merkle.h"

struct store;

struct store_merkle {
    unsigned bits;
    struct merkle_sum *leaves; /* 2^bits */
};

void store_merkle_reset(struct store_merkle *tree, unsigned partitions);
/* Updates the sums when an entry is added to the index or removed from it. */
void store_merkle_count(struct store_merkle *tree, const struct entry *entry, bool added);
/* The next own entry up to position `last`, or NULL. Unlike store_index_next it visits no shard
 * beyond. */
struct entry *store_merkle_next(const struct store *store, struct index_cursor *cursor,
                                uint64_t last);
struct merkle_item store_merkle_item(const struct entry *entry);
/* Recomputes the stored sum that covers this position, because it may contain a wrong hash. */
void store_merkle_recount(struct store *store, uint64_t position);
