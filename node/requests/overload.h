/* SPDX-License-Identifier: Apache-2.0
 *
 * When a node refuses work, so that what it has begun is answered soon. Pure.
 *
 * A queue that only smooths a burst is good; one that stands makes everybody wait, until all
 * answers come too late and all work is in vain (Nichols, Jacobson, "Controlling Queue Delay",
 * 2012). So requests are refused only while the driver finds no rest, and only beyond what this
 * node has lately answered in OVERLOAD_DELAY_MS. Waiting for others, or for a disk, is rest: it
 * refuses nobody. */
#pragma once

#include "proto/base.h"

enum overload_limits {
    OVERLOAD_BUSY_US = 20000,    /* without rest: shorter is a burst */
    OVERLOAD_DELAY_MS = 50,      /* what requests under way may take to be answered, about */
    OVERLOAD_WINDOW_US = 100000, /* in which answers are counted */
};

/* All zeroes, but for `least`, is ready. */
struct overload {
    unsigned least;     /* so many may be under way however slow the node is */
    unsigned under_way; /* begun and not answered */
    unsigned answered;  /* in this window */
    uint64_t window_us; /* when it began */
    uint64_t per_s;     /* answers, smoothed */
};

void overload_began(struct overload *overload);
/* `done`: it was no failure, which takes less. */
void overload_answered(struct overload *overload, bool done, uint64_t now_us);

/* `busy_us`: how long the driver has had no rest. `times`: what others have begun already gets more
 * room than what is new. */
bool overload_refuses(const struct overload *overload, uint64_t busy_us, unsigned times);
/* `refused_us`: when a client was last told `overloaded`; 0: never. */
bool overload_refused_lately(uint64_t refused_us, uint64_t now_us);
