/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a store by rebuilding its index. Recovery loads the newest checkpoint and replays the log
 * behind it, in the order of the segments' ids. Without a checkpoint it replays the whole log.
 * Damage is judged only at the end, when it is known how far the log was synced and which segments
 * are in use (node/store/README.md). An intact record counts even if the rest of its chunk is
 * missing, because no caller was told whether that write took place. Private to node/store. */
#pragma once

#include "node/store/private.h"
#include "node/store/recovery/checkpoint_read.h"

/* What recovery has learned about the file of one segment. */
struct file {
    uint64_t id, size;
    /* The scan begins at this offset. UINT64_MAX means that the checkpoint covers the whole
     * file. */
    uint64_t from;
    uint64_t end;         /* the end of its last chunk */
    uint64_t damaged_to;  /* the end of its last damaged range */
    uint64_t last_chunk;  /* where its last chunk begins */
    uint64_t listed_end;  /* the end of its valid bytes, if a later segment's list names it */
    uint64_t last_record; /* where its last whole record of a key begins */
    uint64_t hole;        /* where its first hole begins, if `holed` is set */
    bool absent, has_chunk, listed, superseded, holed;
};

/* Bytes whose keys are not known, or a record whose object is damaged. */
struct bad_range {
    unsigned file;
    uint64_t offset, size;
    bool record;
    struct log_record header;
    uint8_t *name; /* owns the bucket and key that `header` points to */
};

struct store_recovery {
    struct store_load load;
    bool has_dictionaries; /* their files have been read */
    bool loaded;           /* the checkpoint was loaded, or none was usable */
    unsigned checkpoint_count;
    uint64_t *checkpoints; /* the ids of all checkpoint files */
    /* The segments, ordered by id. They include those that the checkpoint names but whose files are
     * gone. */
    struct file *files;
    unsigned file_count, file; /* `file` is the index of the one being read. */
    struct store_scan scan;
    uint64_t tag;
    uint64_t again_ms; /* when to repeat a refused read; 0: none was refused */
    uint64_t told_ms;  /* when the refusal was last logged */
    /* The set of the positions of damaged records, each with its lowest bit set. */
    struct map bad_positions;
    struct bad_range *bad_ranges;
    unsigned bad_range_count, bad_range_capacity;
    uint64_t lister; /* the newest segment whose list of older segments is known */
    /* The list of segments from `lister`, and the ids from all LOG_VOID records. */
    struct buffer listed, voided;
    uint64_t synced_segment, synced_offset; /* the log was synced up to here */
    unsigned missing_count;             /* the number of segments in use whose files are missing */
    uint64_t missing;                   /* the first of them */
    uint64_t last_segment, last_offset; /* where the last record of the log lies */
    struct log_chunk opening; /* the last chunk header read; used for the chunk that opens a file */
    uint64_t sequence_max, chunk_max, segment_max;
    bool ours; /* Some chunk is valid, which shows that the log belongs to this store. */
};

/* Sets `store->recovery` and emits the first read. If there is nothing to read, the store opens at
 * once. */
void store_recovery_start(struct store *store, const struct store_segment *segments,
                          unsigned segment_count, struct effects *effects);
/* Takes the result of a read and emits the next read. After the last one, it opens the store. */
void store_recovery_step(struct store *store, const struct event *event, struct effects *effects);
/* Repeats a read that the disk has refused, once its pause is over. */
void store_recovery_tick(struct store *store, struct effects *effects);
void store_recovery_free(struct store_recovery *recovery);

/* Ends recovery when the whole log is read (torn_or_corrupt.c). It decides which segments are in
 * use, which bytes are damaged and which were never finished, and then opens the store. */
void store_recovery_judge(struct store *store, struct effects *effects);
struct file *store_recovery_file(struct store_recovery *recovery, uint64_t id); /* NULL: none */
