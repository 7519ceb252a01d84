/* SPDX-License-Identifier: Apache-2.0
 *
 * The store that a loop had before its node was given up. It lies in the subdirectory given-up.N of
 * the loop's new store, where N is the node's last incarnation with it. The loop's thread reads and
 * deletes it in small steps, as the core asks (node/background/rescue.h). */
#pragma once

#include "node/io/disk/data_dir.h"
#include "node/io/disk/store_reader.h"
#include "node/io/loop/feed.h"
#include "node/store/recovery/copy.h"

#include <ev.h>

/* Fields are private. All zeroes: there is no old store. */
struct old_store {
    char name[48];
    int parent, directory; /* the loop's store, which is the caller's, and the old one */
    struct buffer solo_runs;

    struct store_reader reader; /* open only while there are solo runs to look for */
    struct store_copy copy;
    unsigned next_segment;
    bool in_segment, unreadable;

    ev_timer timer;
    const struct node *node;
    struct feed *feed;
};

/* Before the stores are opened. Sets each aside that is from before the node was given up, and
 * deletes the remains of earlier ones. */
MUST_CHECK int old_stores_prepare(const struct data_dir *data, const struct node_config *config,
                                  char ret_error[static NODE_ERROR_SIZE]);

/* Opens the old store beside the loop's, if there is one, and sets `old_store_bytes`. */
void old_store_open(struct old_store *old, const struct data_dir *data, struct node_config *config);

/* Before the loop runs. The loop must end before old_store_fini. */
void old_store_start(struct old_store *old, struct ev_loop *ev, const struct node *node,
                     struct feed *feed);
void old_store_fini(struct old_store *old);
