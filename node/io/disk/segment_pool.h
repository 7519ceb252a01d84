/* SPDX-License-Identifier: Apache-2.0
 *
 * A pool of files for future segments. These *spares* are named `spare-<n>`, and lie in the store
 * directory. A spare is either a recycled segment, which syncs faster than a new file, or a file
 * that was allocated in advance. On a full disk, spares still provide room for deletes and for
 * compaction. Their old contents are harmless, because a header is valid only under the id of its
 * own segment. A spare may be smaller than a segment, and space.c chooses its size.
 *
 * A power loss can undo the rename that turned a spare into a new segment. The file is then a spare
 * again, and the segment's id will be reused. So the directory is synced before the contents of a
 * new segment are, and each start empties the spares.
 *
 * segment_pool_recycle and segment_pool_make block, so a helper thread calls them. The loop
 * reserves a slot of the pool before that, and calls segment_pool_done afterwards. */
#pragma once

#include "proto/base/base.h"

enum {
    SPARES_MAX = 6,   /* with this many spares, further unused segments are deleted */
    SPARES_READY = 4, /* this many are made in advance: the next segment and three in reserve */
    SPARE_NAME_SIZE = 16,
};

struct segment_pool { /* The fields are private, except for `withheld`. */
    int directory;    /* the store directory's descriptor, owned by the caller */
    uint64_t size;    /* the size of a segment, which no spare exceeds; 0 disables the pool */
    /* No spare is taken while this is above 0. The caller raises it while it removes the spares. */
    unsigned withheld;
    enum spare_state { SPARE_NONE, SPARE_RESERVED, SPARE_READY } at[SPARES_MAX];
};

/* Adopts the existing spares, and empties them. A power loss may have turned a new segment back
 * into a spare with its contents intact, and that segment's id will be used again. A spare that is
 * larger than a segment is removed. */
void segment_pool_init(struct segment_pool *pool, int directory, uint64_t size);
/* Counts the spares that are ready or being made, and forgets those that have been removed. */
unsigned segment_pool_count(struct segment_pool *pool);

/* Returns the total size of the pool's spares. */
uint64_t segment_pool_bytes(const struct segment_pool *pool);

/* Reserves a slot for another spare. Returns the slot, or -1. */
int segment_pool_reserve(struct segment_pool *pool);
/* Reserves the slot of a spare whose size lies outside these bounds, so that it can be replaced.
 * Returns the slot, or -1. */
int segment_pool_reserve_wrong_size(struct segment_pool *pool, uint64_t size_min,
                                    uint64_t size_max);
void segment_pool_done(struct segment_pool *pool, int slot, bool ready);

/* segment_pool_recycle turns the file `name` into the spare of a reserved slot, and syncs the
 * directory. It returns 0, -errno, or SPARES_E_UNFIT if the file is empty or larger than a
 * segment. */
enum segment_pool_outcome { SPARES_E_UNFIT = 1 };
MUST_CHECK int segment_pool_recycle(const struct segment_pool *pool, int slot, const char *name);
/* Allocates a new spare for a reserved slot. Returns 0 or -errno. -EOPNOTSUPP means that the file
 * system cannot allocate space in advance. */
MUST_CHECK int segment_pool_make(const struct segment_pool *pool, int slot, uint64_t size);

/* Renames the largest spare that is ready to `name`. Returns its size, or 0 if there is none. */
uint64_t segment_pool_take(struct segment_pool *pool, const char *name);
/* Returns the total size of the spares of all loops, as far as they lie on the file system of
 * `directory`. `store` is a descriptor of the node's directory `store`. Any thread may call it at
 * any time. */
uint64_t segment_pool_node_bytes(int store, int directory);
/* Deletes one of the spares that segment_pool_node_bytes counts, or returns false if there is none.
 * Any thread may call it at any time. */
MUST_CHECK bool segment_pool_node_drop(int store, int directory);
/* Removes one spare from this store directory, to make room on the disk. Returns false if there is
 * none. Any thread may call it at any time. */
MUST_CHECK bool segment_pool_drop(int directory);
