/* SPDX-License-Identifier: Apache-2.0
 *
 * What a cluster risks when it gives members up without their data. */
#pragma once

#include "ring/epoch.h"

struct loss {
    unsigned members, staying;
    /* Partitions that lose an owner and keep no majority of their owners in some region. A region
     * that is given up as a whole does not count, if another one has the data. */
    unsigned weakened;
    unsigned emptied; /* of these: they keep none in any region */
    bool forced;      /* an operator has accepted that */
    unsigned regions; /* those that have served and are given up as a whole, by bit */
};

struct loss loss_of(const struct epoch *epoch, const struct changes *changes);

/* Without a majority of members, both sides of a split could go on as clusters of their own. */
static inline bool loss_is_unsafe(const struct loss *loss)
{
    return 2 * loss->staying <= loss->members || loss->weakened > 0;
}
