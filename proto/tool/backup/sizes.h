/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the backups that have shrunk. A backup is marked when it is taken, but that compares it
 * only with its own directory. In a copy it may follow the backups of another directory or cluster,
 * so it is compared with those when the copy is read. */
#pragma once

#include "proto/tool/backup/reader.h"

struct size_verdict {
    bool shrunk;
    /* The index of the earlier backup that this one is compared with, plus 1. It is 0 if there is
     * none. */
    size_t baseline;
};

/* Returns an array with a verdict for each backup. The caller frees it. */
struct size_verdict *sizes_of_backups(struct backup_dir *dir);
