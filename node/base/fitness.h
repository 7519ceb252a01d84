/* SPDX-License-Identifier: Apache-2.0
 *
 * Whether a node is fit for its share of the work, and why not. A node that runs but misses writes
 * would do more harm than a dead one, because clients and peers would go on using it.
 *
 * Each loop judges its own share (node/fitness.c). The control joins these findings into one
 * verdict, a set of reasons that is empty for a fit node (node/control/verdict.c). The verdict
 * returns to the loops, goes to the peers in the member record, and to the clients in every answer.
 * It is only a preference: an unfit node serves whatever it is asked, as well as it can. */
#pragma once

#include "proto/base/base.h"
#include "proto/base/bits.h"

/* The reasons for being unfit, from the mildest to the gravest. The member record has these bits in
 * another order. */
enum unfit {
    UNFIT_SLOW = 1 << 0,
    UNFIT_DISK_SLOW = 1 << 1,
    UNFIT_BROKEN_LINK = 1 << 2,
    UNFIT_MEMORY_FULL = 1 << 3,
    UNFIT_DISK_FULL = 1 << 4,
    UNFIT_READ_ONLY = 1 << 5,
    UNFIT_DISK_FAILED = 1 << 6,
    UNFIT_CUT_OFF = 1 << 7,
};

enum {
    UNFIT_REASONS = 8,
    UNFIT_ALL = (1 << UNFIT_REASONS) - 1,
    /* For these reasons a node misses writes, so the loss of another one would fail requests. */
    UNFIT_MISSES_WRITES = UNFIT_ALL & ~(UNFIT_SLOW | UNFIT_DISK_SLOW),
    /* For these reasons a node may take long to acknowledge a write. */
    UNFIT_SICK_DISK = UNFIT_DISK_SLOW | UNFIT_READ_ONLY | UNFIT_DISK_FAILED,
    UNREACHED_MAX = 4,
};

/* The running members of a node's region to which it has no working link. The list holds only the
 * first UNREACHED_MAX of them. */
struct unreached {
    uint64_t ids[UNREACHED_MAX]; /* The unused ones are 0, and come last. */
};

/* The texts for one reason. `before_name`, the node's name and `after_name` together form a clause
 * that gives the cause. */
struct unfit_text {
    const char *word;  /* the reason's name, for programs */
    const char *about; /* the field `about` of the advice in `status` */
    const char *before_name, *after_name, *cure;
};

/* Returns the index of the gravest reason's bit. `reasons` must not be 0. */
static inline unsigned unfit_gravest_bit(unsigned reasons)
{
    return BITS_LAST(reasons);
}

/* The texts of the gravest reason in a set that is not empty. */
const struct unfit_text *unfit_text_of(unsigned reasons);

static inline bool unreached_has(const struct unreached *unreached, uint64_t id)
{
    for (unsigned i = 0; i < UNREACHED_MAX && unreached->ids[i]; i++) {
        if (unreached->ids[i] == id)
            return true;
    }
    return false;
}

/* Does nothing if the list has the id already, or is full. */
void unreached_add(struct unreached *unreached, uint64_t id);
