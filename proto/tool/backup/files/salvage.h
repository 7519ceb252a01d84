/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the layers of one part as a stack does (layer.h), but goes on after damage:
 *
 * - A damaged frame of a data file costs the entries in that frame. The index says which positions
 *   these had, and an older layer may know their names.
 * - A damaged index costs no entry, because each entry has the names from which its position is
 *   computed. Only the deletions that the index recorded are lost. */
#pragma once

#include "proto/tool/backup/files/layer.h"

struct salvage_cursor {
    struct layer_cursor files;
    enum {
        SALVAGE_BY_INDEX,
        SALVAGE_BY_DATA, /* The index has failed, so only the data file is read. */
        SALVAGE_ENDED,
        SALVAGE_BLIND, /* both files have failed, so any later position may have changed */
    } state;
    uint64_t position;
    bool lost;             /* the entries at `position` cannot be read */
    struct buffer entries; /* the entries at `position`, unless they are lost */
    /* Offsets in the uncompressed data. The next entries begin at `wanted`, and the stream has been
     * read up to `at`. */
    uint64_t wanted, at;
    uint64_t unseen; /* The layer's weight, less that of the items that have been read. */
    bool data_ended; /* no further frame is intact */
};

struct salvage {
    const struct backup_info *info;
    unsigned part, count;
    struct salvage_cursor cursors[LAYERS_MAX];
    struct backup_doubts *doubts; /* the salvage adds its doubts to these */
};

struct salvaged {
    uint64_t position;
    enum backup_fault fault; /* BACKUP_KEY_INTACT, BACKUP_KEY_LOST or BACKUP_KEY_IN_DOUBT */
};

/* Returns false if a file cannot be opened for another reason than damage, and backup_dir_error
 * then says why. Call salvage_close even if this fails. */
MUST_CHECK bool salvage_open(struct salvage *salvage, struct backup_dir *dir,
                             struct layer_span span);
/* Replaces `entries` with those of the next position. If they are lost, it gives the entries of an
 * older layer instead, if there are any, so that the caller can name the lost keys. Returns false
 * at the end of the part. */
MUST_CHECK bool salvage_next(struct salvage *salvage, struct buffer *entries,
                             struct salvaged *ret_salvaged);
void salvage_close(struct salvage *salvage);
