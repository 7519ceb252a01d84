/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the layers of one part as a stack does (layer.h), but goes on after damage:
 *
 * - A damaged frame of a data file costs the entries in that frame. The index says which positions
 *   these had, and an older layer may know their names.
 * - A damaged index costs no entry, because each entry has the names from which its position is
 *   computed. Only the deletions that the index recorded are lost. */
#pragma once

#include "deploy/tool/backup/files/layer.h"

struct salvage_cursor {
    struct layer_cursor files;
    enum {
        SALVAGE_BY_INDEX,
        SALVAGE_BY_DATA, /* the index has failed */
        SALVAGE_ENDED,
        SALVAGE_BLIND, /* both files have failed, so any later position may have changed */
    } state;
    uint64_t position;
    bool lost;             /* the entries of that position cannot be read */
    struct buffer entries; /* otherwise they are here */
    uint64_t wanted, at; /* offsets in the unpacked data: of the next entries, and of the stream */
    uint64_t unseen;     /* the part of the layer's weight that is not accounted for */
    bool data_ended;     /* no further frame is intact */
};

struct salvage {
    const struct backup_info *info;
    unsigned part, count;
    struct salvage_cursor cursors[LAYERS_MAX];
    struct backup_doubts *doubts; /* the salvage adds its doubts to these */
};

struct salvaged {
    uint64_t position;
    enum backup_fault fault; /* none, BACKUP_KEY_LOST or BACKUP_KEY_IN_DOUBT */
};

/* False: a file cannot be opened for another cause than damage; see backup_dir_error. It needs
 * salvage_close either way. */
MUST_CHECK bool salvage_open(struct salvage *salvage, struct backup_dir *dir,
                             struct layer_span span);
/* Replaces `entries` with those of the next position. If these are lost, it gives older entries of
 * that position for the sake of their names, or none. False: the part has ended. */
MUST_CHECK bool salvage_next(struct salvage *salvage, struct buffer *entries,
                             struct salvaged *ret_salvaged);
void salvage_close(struct salvage *salvage);
