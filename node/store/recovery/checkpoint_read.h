/* SPDX-License-Identifier: Apache-2.0
 *
 * Loads the newest intact checkpoint into the index. If a checkpoint is damaged, unfinished or
 * inconsistent, the next older one is tried. If none is left, recovery reads the whole log. Private
 * to node/store. */
#pragma once

#include "node/store/private.h"
#include "node/store/recovery/checkpoint.h"

struct load_segment {
    uint64_t id, size;
    uint32_t end, loose, removals;
    uint8_t flags; /* enum checkpoint_segment_flag */
};

/* A shard's entries reflect the log up to this position. */
struct load_stamp {
    uint32_t segment, offset;
};

struct store_load {              /* all zeroes: nothing to read */
    struct store_segment *files; /* checkpoints, oldest first */
    unsigned file_count;         /* how many of them have not been rejected yet */
    bool rooted;                 /* the root of the current checkpoint has been read */
    bool closed, failed;
    /* A whole checkpoint is in the index, and the fields below are set. */
    bool found;
    uint64_t file, end;
    uint64_t newest; /* the highest id among the checkpoint files */
    struct store_scan scan;
    unsigned shards; /* the number of shards loaded so far */
    uint64_t entries, names_bytes;
    uint64_t replay_segment, replay_offset; /* where reading the log has to begin */
    uint64_t cover_segment, cover_offset;   /* the log was synced up to here */
    uint64_t next_sequence, next_chunk, next_segment, corrupt_bytes;
    uint8_t flags; /* enum checkpoint_flag */
    unsigned segment_count;
    struct load_segment *segments;
    struct load_stamp stamps[INDEX_SHARDS];
};

/* Prepares to load one of the checkpoints among `files`, which must be ordered by id. */
void store_load_start(struct store_load *load, const struct store_segment *files, unsigned count);
/* Returns true if the caller must do the read in `*ret_read`, and pass its result to
 * store_load_feed. Returns false when loading has ended, and `load->found` then says whether it
 * succeeded. */
bool store_load_next(struct store *store, struct store_load *load, struct effect *ret_read);
void store_load_feed(struct store_load *load, struct bytes bytes, int error);
/* Returns whether the loaded checkpoint already reflects the record at this place in the log. */
bool store_load_covers(const struct store_load *load, uint64_t position, uint64_t segment,
                       uint64_t offset);
/* Empties the index and forgets the checkpoint, which has turned out to be damaged or not to match
 * the log. */
void store_load_reject(struct store *store, struct store_load *load);
void store_load_fini(struct store_load *load);
