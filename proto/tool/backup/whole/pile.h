/* SPDX-License-Identifier: Apache-2.0
 *
 * A *pile* collects any number of records with positions, and gives them back in runs of ascending
 * positions, each of which fits into memory. A large pile lies in the backup's directory, and so is
 * encrypted like the backup. Adding only appends, so it never makes the caller wait for a sort. */
#pragma once

#include "proto/tool/backup/files/dir.h"

/* In a run, each record counts as larger by what a visitor may need for it. */
enum { PILE_RUN_BYTES = 8 << 20, PILE_RECORD_BYTES = 640 };

struct pile { /* all zeroes: empty */
    uint64_t count, size, lowest, highest;
    struct stream stream; /* while it has no file, all records are in its `frame` */
};

/* If one of these returns false, the reading stops. */
struct pile_visitor {
    /* Records of one position come in the order in which they were added. */
    bool (*take)(void *context, uint64_t position, struct bytes record);
    /* Ends a run. Its records came in any order of positions, and all later ones lie behind them. A
     * run is larger than PILE_RUN_BYTES only if it has a single position. */
    bool (*end_run)(void *context);
    /* Called every now and then while the pile is being sorted. */
    bool (*keep_up)(void *context);
    void *context;
};

/* If one of these fails by itself, backup_dir_error says why. The last two empty `pile`. */
MUST_CHECK bool pile_add(struct backup_dir *dir, struct pile *pile, uint64_t position,
                         struct bytes record);
MUST_CHECK bool pile_visit(struct backup_dir *dir, struct pile *pile,
                           const struct pile_visitor *visitor);
MUST_CHECK bool pile_move(struct backup_dir *dir, struct pile *pile, struct pile *to);
void pile_clear(struct backup_dir *dir, struct pile *pile);
