/* SPDX-License-Identifier: Apache-2.0
 *
 * Opening a store: loads the newest checkpoint of the index and reads the log behind it, or all of
 * it where there is none, in the order of the segments' ids, and rebuilds the index. What is
 * damaged is judged at the end, when it is known how far the log was synced and which segments
 * count (node/store/README.md). A whole record counts even if its chunk is not whole: no caller was
 * told that the write took place, nor that it did not. Private to node/store. */
#pragma once

#include "node/store/private.h"
#include "node/store/recovery/checkpoint_read.h"

/* What the scan says about one file. */
struct file {
    uint64_t id, size;
    /* The scan begins at this offset. UINT64_MAX means that the checkpoint covers the whole
     * file. */
    uint64_t from;
    uint64_t end;         /* behind its last chunk */
    uint64_t damaged_to;  /* behind its last damage */
    uint64_t last_chunk;  /* where its last chunk begins */
    uint64_t listed_end;  /* how far it counts, if a later segment lists it */
    uint64_t last_record; /* where its last whole record of a key begins */
    uint64_t hole;        /* if `holed`: where the first one begins */
    bool absent, has_chunk, listed, superseded, holed;
};

/* Bytes whose keys are not known, or a record whose object is damaged. */
struct bad_range {
    unsigned file;
    uint64_t offset, size;
    bool record;
    struct log_record header;
    uint8_t *name; /* of the record's key */
};

struct store_recovery {
    struct store_load load;
    bool has_dictionaries; /* their files have been read */
    bool loaded;           /* what there is of checkpoints was read */
    unsigned checkpoint_count;
    uint64_t *checkpoints; /* all that there are */
    struct file *files;    /* by id; with a checkpoint also those that it knows and that are gone */
    unsigned file_count, file; /* the one being read */
    struct store_scan scan;
    uint64_t tag;
    uint64_t again_ms;        /* when to repeat a refused read; 0: none was refused */
    uint64_t told_ms;         /* when the refusal was last logged */
    struct map bad_positions; /* of damaged records, with the lowest bit set */
    struct bad_range *bad_ranges;
    unsigned bad_range_count, bad_range_capacity;
    uint64_t lister;              /* the newest segment that says which older ones count */
    struct buffer listed, voided; /* its list; what was given up */
    uint64_t synced_segment, synced_offset; /* the log was synced up to here */
    unsigned missing_count;                 /* segments that count and are not there */
    uint64_t missing;                       /* the first of them */
    uint64_t last_segment, last_offset;     /* the last record */
    struct log_chunk opening;               /* of the current file */
    uint64_t sequence_max, chunk_max, segment_max;
    bool ours; /* some chunk is valid: this is a log of this store */
};

/* Sets store->recovery and emits the first read; with nothing to read the store is open at once. */
void store_recovery_start(struct store *store, const struct store_segment *segments,
                          unsigned segment_count, struct effects *effects);
/* The answer to a read; the last one opens the store. */
void store_recovery_step(struct store *store, const struct event *event, struct effects *effects);
/* Asks again for what the disk refused to read, when it is time. */
void store_recovery_tick(struct store *store, struct effects *effects);
void store_recovery_free(struct store_recovery *recovery);

/* When all is read (torn_or_corrupt.c): says what counts, what is damaged and what was cut off, and
 * opens the store. */
void store_recovery_judge(struct store *store, struct effects *effects);
struct file *store_recovery_file(struct store_recovery *recovery, uint64_t id); /* NULL: none */
