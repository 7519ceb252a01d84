/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster risks when it removes members that cannot hand over their data. */
#pragma once

#include "ring/epoch.h"

/* The members that this node cannot rely on, by their index in the epoch. */
struct loss_doubts {
    bool silent[LAYOUT_MEMBERS_MAX]; /* it does not answer */
    bool unsure[LAYOUT_MEMBERS_MAX]; /* it may lack writes that it has acknowledged */
};

struct loss {
    unsigned members, staying;
    unsigned answering; /* staying members that answer */
    /* Partitions that lose an owner and keep no majority of their owners in some region. A region
     * that is removed entirely does not count if another one has the data. */
    unsigned weakened;
    unsigned emptied; /* weakened partitions that keep no owner in any region */
    int doubted;      /* a silent or unsure owner of a weakened partition, or -1 */
    bool forced;      /* an operator has accepted the risk */
    unsigned regions; /* a bit for each region with data that loses all its members */
};

/* Computes the risk of these changes. It ignores who is alive, so all members get the same
 * result. */
struct loss loss_of(const struct epoch *epoch, const struct changes *changes);
/* As loss_of, but silent and unsure owners do not count as keeping the data. */
struct loss loss_with_doubts(const struct epoch *epoch, const struct changes *changes,
                             const struct loss_doubts *doubts);

/* Unsafe means that writes may be lost, or that no majority stays, so the cluster could split in
 * two. */
static inline bool loss_is_unsafe(const struct loss *loss)
{
    return 2 * loss->staying <= loss->members || loss->weakened > 0;
}

/* Whether at most half of the members stay and answer, as on the small side of a network
 * partition. */
static inline bool loss_is_of_minority(const struct loss *loss)
{
    return 2 * loss->answering <= loss->members;
}
