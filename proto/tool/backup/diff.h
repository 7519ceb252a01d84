/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds what has changed in one part since an earlier backup, and writes that as a layer. It walks
 * the earlier indexes in windows, so its memory is fixed. In each window the nodes compare wide
 * ranges, then narrow ones where those differ, and then they read what still differs.
 *
 * The caller sends each question as the method `changes`, and hands in the answer. */
#pragma once

#include "proto/tool/backup/files/layer.h"
#include "proto/wire/changes.h"

struct diff_question {
    struct bytes ranges;
    /* The expected sum of hashes for each range. If it is empty, the nodes return the ranges'
     * records instead of comparing them. */
    struct bytes sums;
    unsigned span; /* in how many partitions the ranges lie */
};

/* The caller sets the members from `dir` to `rechecks`, and zeroes the rest. */
struct diff {
    struct backup_dir *dir;
    unsigned number;     /* the number of the part */
    unsigned partitions; /* how many partitions the ring has */
    bool limited;        /* the token is for some buckets only */
    bool spans;          /* A window may span partitions, so that a comparison can, too. */
    /* If set, the diff reads all keys instead of comparing hashes, and stores those that differ.
     * This is needed after a backup by a release before 0.5. There, a key that a wrong clock made
     * seem expired was saved without its value, but under the hash of the whole record. */
    bool rechecks;

    /* Begins with the layers of the earlier backup, and is the new part once the diff has ended. */
    struct part part;
    uint64_t weight;  /* The sum of item_weight over the part's current items. */
    uint64_t changed; /* how many keys have changed */
    uint64_t kept;    /* how many items of the earlier layers are still valid */
    uint64_t done;    /* The last ring position of the last finished window. */
    bool ended;

    struct stack earlier;
    const struct layer_item *ahead; /* The first earlier item that lies beyond the window. */
    struct layer_writer writer;
    uint64_t last;            /* the window's last position */
    struct layer_item *known; /* The earlier backup's items within the window. */
    unsigned known_count, passed;
    unsigned level;
    struct buffer ranges, sums, differing;
    size_t answered;               /* how many of `ranges` the nodes have answered */
    struct diff_question question; /* the last one; points into `ranges` and `sums` */
};

/* If one of the next functions returns false, backup_dir_error says why. */
MUST_CHECK bool diff_begin(struct diff *diff, const struct part *earlier);
/* A comparison spans at most `span_max` partitions, and a read only one. */
struct diff_question diff_ask(struct diff *diff, unsigned span_max);
MUST_CHECK bool diff_take_comparison(struct diff *diff, struct bytes differs);
MUST_CHECK bool diff_take_records(struct diff *diff, uint64_t last, struct bytes records);
void diff_fini(struct diff *diff);
