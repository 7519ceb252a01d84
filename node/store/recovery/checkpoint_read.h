/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the newest whole checkpoint into the index. One that is damaged, unfinished or does not fit
 * together counts for nothing: then the next older one, or none, and recovery reads the whole log.
 * Private to node/store. */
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
    unsigned file_count;         /* those that were not tried yet */
    bool rooted;                 /* the current one's root is read */
    bool closed, failed;
    /* A whole checkpoint is in the index, and the fields below are set. */
    bool found;
    uint64_t file, end;
    uint64_t newest; /* of all files */
    struct store_scan scan;
    unsigned shards; /* loaded */
    uint64_t entries, names_bytes;
    uint64_t replay_segment, replay_offset; /* where reading the log has to begin */
    uint64_t cover_segment, cover_offset;   /* the log was synced up to here */
    uint64_t next_sequence, next_chunk, next_segment, corrupt_bytes;
    uint8_t flags; /* enum checkpoint_flag */
    unsigned segment_count;
    struct load_segment *segments;
    struct load_stamp stamps[INDEX_SHARDS];
};

/* Takes the checkpoints among the files, which are in the order of their ids. */
void store_load_start(struct store_load *load, const struct store_segment *files, unsigned count);
/* True: read what *ret_read says (file, offset, size) and feed it. False: done, see `found`. */
bool store_load_next(struct store *store, struct store_load *load, struct effect *ret_read);
void store_load_feed(struct store_load *load, struct bytes bytes, int error);
/* Whether this record is in the index already. */
bool store_load_covers(const struct store_load *load, uint64_t position, uint64_t segment,
                       uint64_t offset);
/* Empties the index and forgets the checkpoint, which has turned out to be damaged or not to match
 * the log. */
void store_load_reject(struct store *store, struct store_load *load);
void store_load_fini(struct store_load *load);
