/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds what has changed in one part since an earlier backup, and writes that as a layer. It walks
 * the earlier indexes in windows, so its memory is fixed. In each window the nodes compare wide
 * ranges, then narrow ones where those differ, and then they read what still differs.
 *
 * The caller sends each question as the method `changes`, and hands in the answer. */
#pragma once

#include "deploy/tool/backup/files/layer.h"
#include "proto/wire/changes.h"

struct diff_question {
    struct bytes ranges;
    struct bytes sums; /* empty: the ranges are to be read */
};

/* To begin, set the members up to `rechecks`. */
struct diff {
    struct backup_dir *dir;
    unsigned number;     /* of the part */
    unsigned partitions; /* of the ring */
    bool limited;        /* the token is for some buckets only */
    /* Read all keys, and store those that differ. Before 0.5 a key that only seemed to have
     * expired, by a wrong clock, was saved without its value but under the hash of the whole
     * record. */
    bool rechecks;

    struct part part; /* the earlier one; when it has ended, the new one */
    uint64_t weight;  /* of the part's present items */
    uint64_t changed; /* how many keys have changed */
    uint64_t kept;    /* how many items of the earlier layers are still valid */
    uint64_t done;    /* the last position of the windows that are finished */
    bool ended;

    struct stack earlier;
    const struct layer_item *ahead; /* the first item behind the window */
    struct layer_writer writer;
    uint64_t last;            /* the window's last position */
    struct layer_item *known; /* the window's earlier items */
    unsigned known_count, passed;
    unsigned level;
    struct buffer ranges, sums, differing;
    size_t answered; /* how many of `ranges` the nodes have answered */
};

/* After false, see backup_dir_error. */
MUST_CHECK bool diff_begin(struct diff *diff, const struct part *earlier);
struct diff_question diff_question(const struct diff *diff);
MUST_CHECK bool diff_take_comparison(struct diff *diff, struct bytes differs);
MUST_CHECK bool diff_take_records(struct diff *diff, uint64_t last, struct bytes records);
void diff_fini(struct diff *diff);
