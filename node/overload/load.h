/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells which clients are *light*. A *load* is the weight of the work that waits in the queue or is
 * in the window, averaged over about a second. So quick requests add little, even if they are many.
 *
 * Loads form a tree: that of a loop has a part for each token, and that of a token has a part for
 * each of its connections. */
#pragma once

#include "proto/base/map.h"

struct load {
    struct load *whole; /* NULL for the loop's */
    struct map parts;   /* struct load, by name */
    uint64_t name, weight, changed_us;
    double mean;         /* of `weight` over time, until `changed_us` */
    unsigned busy_parts; /* those whose `weight` is not 0 */
    unsigned tickets;    /* for a token: how many of them wait in the queue */
};

/* Finds or creates a part. It lasts until the next load_forget_idle, and while it has a weight. */
struct load *load_part(struct load *whole, uint64_t name);
/* Also adds to the loads above. `weight` is negative for work that leaves. `load` may be NULL. */
void load_add(struct load *load, int64_t weight, uint64_t now_us);
/* Whether this part, with a further request of this weight, is small beside the other parts. */
bool load_is_light(const struct load *part, uint64_t weight, uint64_t now_us);
void load_forget_idle(struct load *loop, uint64_t now_us);
void load_fini(struct load *loop);
