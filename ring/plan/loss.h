/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster risks when it gives members up without their data. */
#pragma once

#include "ring/epoch.h"

/* The members that one node cannot count on, by their index in the epoch. */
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
    unsigned emptied; /* weakened partitions that keep no owner in any region */
    int doubted;      /* a silent or unsure owner of a weakened partition, or -1 */
    bool forced;      /* an operator has accepted the risk */
    unsigned regions; /* a bit for each region with data that is given up as a whole */
};

/* All members compute the same result. */
struct loss loss_of(const struct epoch *epoch, const struct changes *changes);
/* As loss_of, but silent and unsure owners do not count as keeping the data. */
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
