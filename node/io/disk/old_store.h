/* SPDX-License-Identifier: Apache-2.0
 *
 * The store that a loop had before its node was given up. It lies in the subdirectory given-up.N of
 * the loop's new store. The loop's thread reads it in small steps, as the core asks
 * (node/background/rescue.h). Then it renames the directory: to aside.N if it may still hold a last
 * copy, and otherwise to deleted.N. Files are deleted only under that name. */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_dirs.h"
#include "node/io/disk/store_reader.h"

/* Fields are private. All zeroes: there is no old store. */
struct old_store {
    char name[STORE_NAME_SIZE];
    int parent, directory; /* the loop's store, which is the caller's, and the old one */
    struct buffer state_bytes;
    struct state_file state;

    struct store_reader reader; /* open only while there are solo runs to look for */
    struct store_copy copy;
    unsigned next_segment;
    uint64_t records_read;
    bool in_segment;
    bool all_read; /* Every solo write has been given to the loop. */
};

/* For a start, with an open directory. Deletes what an interrupted deletion has left. */
void old_store_finish_deletion(int parent);
/* Renames the directory `name`, a given-up.N, to aside.N, and updates `name`. 0 or -errno. */
MUST_CHECK int old_store_keep(int parent, char name[static STORE_NAME_SIZE], const char *reason);

/* Opens the old store in the loop's directory, if there is one, and sets `old_store_bytes`. */
void old_store_open(struct old_store *old, int parent, struct node_config *config);

enum old_store_outcome {
    OLD_STORE_E_MORE = 1, /* The next step can follow at once. */
    OLD_STORE_E_WAIT,
    OLD_STORE_E_GONE,
};

/* Does a little of the work that the node asks for. After a result of 0, the loop must get
 * `*ret_event`, whose bytes lie in `portion`. A portion ends with the record that reaches
 * `portion_bytes`. After -errno, try again later. */
MUST_CHECK int old_store_step(struct old_store *old, const struct node *node, size_t portion_bytes,
                              struct buffer *portion, struct event *ret_event);
void old_store_fini(struct old_store *old);
