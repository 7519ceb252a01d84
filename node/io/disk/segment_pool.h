/* SPDX-License-Identifier: Apache-2.0
 *
 * Files for future segments, named `spare-<n>` in the store directory. They are recycled segments,
 * which sync faster, or new files that were allocated in advance. On a full disk they still take
 * deletes and compaction's copies. Their old contents are harmless, because a header is valid only
 * under the id of its own segment. A spare may be smaller than a segment; space.c chooses the size.
 *
 * A power loss that takes the name of a new segment frees its id, and makes its file a spare again.
 * So the directory is synced before anything in a new segment is, and a start empties the spares.
 *
 * segment_pool_keep and segment_pool_make block, so a helper thread calls them. The loop reserves
 * the slot before that, and calls segment_pool_done afterwards. */
#pragma once

#include "proto/base/base.h"

enum {
    SPARES_MAX = 6,   /* further segments that are given up are removed */
    SPARES_READY = 4, /* made in advance: the next segment and a reserve of three */
    SPARE_NAME_SIZE = 16,
};

struct segment_pool { /* private */
    int directory;    /* descriptor of the store directory, the caller's */
    uint64_t size;    /* of a segment, which no spare exceeds; 0: there are no spares */
    /* No spare is taken while this is above 0. The caller raises it while it removes the spares. */
    unsigned withheld;
    enum spare_state { SPARE_NONE, SPARE_RESERVED, SPARE_READY } at[SPARES_MAX];
};

/* Adopts the existing spares, and empties them. A power loss may have turned a new segment back
 * into a spare with its contents intact, and that segment's id will be used again. A spare that is
 * larger than a segment is removed. */
void segment_pool_init(struct segment_pool *pool, int directory, uint64_t size);
unsigned
/* Counts the spares that are ready or being made, and forgets those that have been removed. */
segment_pool_count(struct segment_pool *pool);

uint64_t segment_pool_bytes(const struct segment_pool *pool); /* the size of all spares */

/* Reserves a slot for another spare. Returns the slot, or -1. */
int segment_pool_reserve(struct segment_pool *pool);
/* Reserves the slot of a spare whose size lies outside these bounds, so that it can be replaced.
 * Returns the slot, or -1. */
int segment_pool_reserve_unfit(struct segment_pool *pool, uint64_t size_min, uint64_t size_max);
void segment_pool_done(struct segment_pool *pool, int slot, bool ready);

/* segment_pool_keep makes the file `name` the slot's spare, and syncs the directory. It returns 0,
 * -errno, or SPARES_E_UNFIT if the file is empty or larger than a segment. */
enum segment_pool_outcome { SPARES_E_UNFIT = 1 };
MUST_CHECK int segment_pool_keep(const struct segment_pool *pool, int slot, const char *name);
/* Allocates a new file for the slot: 0 or -errno. -EOPNOTSUPP: the file system reserves no space.
 */
MUST_CHECK int segment_pool_make(const struct segment_pool *pool, int slot, uint64_t size);

/* Renames the largest spare that is ready to this name. Returns its size; 0: there is none. */
uint64_t segment_pool_take(struct segment_pool *pool, const char *name);
/* These two cover the spares of all loops, but only on the file system of `directory`. `store` is a
 * descriptor of the directory `store`. Any thread may call them at any time. */
uint64_t segment_pool_node_bytes(int store, int directory);
MUST_CHECK bool segment_pool_node_drop(int store,
                                       int directory); /* removes one; false: there is none */
/* Removes one spare from this store directory, to make room on the disk. Returns false if there is
 * none. Any thread may call it at any time. */
MUST_CHECK bool segment_pool_drop(int directory);
