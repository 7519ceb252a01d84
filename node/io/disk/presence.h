/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices that the files of a running node were deleted, moved or mounted over. The node would not
 * notice by itself, because it goes on with its open descriptors until a restart loses everything.
 *
 * It compares what the paths lead to with what the node has opened. Counting a file's links would
 * not do: the count stays the same after a move, and in some sandboxes after a deletion too. */
#pragma once

#include "node/base/loop_message.h"
#include "node/env/setup_facts.h"
#include "node/io/disk/data_dir.h"

#include <limits.h>

/* What a loop has done to the files that hold its data, which are segments and dictionaries. It
 * counts a file after making it, and before removing it. So the directory never has fewer files
 * than these numbers say. */
struct file_tally {
    uint64_t made, removed;
    uint64_t newest, newest_inode; /* the segment that was made last; `newest` is 0 if it is gone */
};

/* Only the loop's thread calls the first two. Any thread may take a copy. */
void file_tally_made(struct file_tally *tally, uint64_t id, int fd);
void file_tally_removed(struct file_tally *tally, uint64_t id);
struct file_tally file_tally_copy(const struct file_tally *tally);

struct presence_directory {
    char path[PATH_MAX];
    uint64_t device, inode; /* of the directory that the node has open */
    unsigned seen;          /* a bit for each of its small files that has ever existed */
    /* These two are only for the directory of a loop. */
    uint64_t first_files;    /* how many files held data at the start */
    struct file_tally tally; /* the caller renews it before each check */
};

enum { PRESENCE_DATA_DIR, PRESENCE_LOOP };

struct presence {
    unsigned count;
    struct presence_directory at[PRESENCE_LOOP + LOOPS_MAX];
};

/* Adds the directory of the loop with this configuration. The first loop also adds data_dir. */
void presence_add_loop(struct presence *presence, const struct data_dir *data,
                       const struct node_config *config);
/* Blocks if the disk hangs. A failure proves nothing if a tally has changed meanwhile. */
struct check_result presence_check(struct presence *presence);
