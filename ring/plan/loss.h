/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster risks when it gives members up without their data. */
#pragma once

#include "ring/epoch.h"

/* What one node knows against the members, by their index in the epoch. */
struct loss_doubts {
    bool silent[LAYOUT_MEMBERS_MAX]; /* it does not answer */
    bool unsure[LAYOUT_MEMBERS_MAX]; /* it may lack writes that it has acknowledged */
};

struct loss {
    unsigned members, staying;
    unsigned answering; /* of those that stay */
    /* Partitions that lose an owner and keep no majority of their owners in some region. A region
     * that is given up as a whole does not count, if another one has the data. */
    unsigned weakened;
    unsigned emptied; /* of these: they keep none in any region */
    int doubted;      /* a silent or unsure owner of one of them; -1: there is none */
    bool forced;      /* an operator has accepted that */
    unsigned regions; /* those that have served and are given up as a whole, by bit */
};

/* All members compute the same result. */
struct loss loss_of(const struct epoch *epoch, const struct changes *changes);
/* The same, but silent and unsure owners keep no writes. */
struct loss loss_with_doubts(const struct epoch *epoch, const struct changes *changes,
                             const struct loss_doubts *doubts);

/* Without a majority of members, both sides of a split could go on as clusters of their own. */
static inline bool loss_is_unsafe(const struct loss *loss)
{
    return 2 * loss->staying <= loss->members || loss->weakened > 0;
}

/* A side that is cut off must not decide for members that it cannot hear. */
static inline bool loss_is_of_minority(const struct loss *loss)
{
    return 2 * loss->answering <= loss->members;
}
