/* SPDX-License-Identifier: Apache-2.0
 *
 * Histograms with fixed buckets: an addition costs a few comparisons and touches no more than one
 * or two cache lines. What is counted is a whole number: microseconds, bytes or things. */
#pragma once

#include "proto/base/base.h"

enum { HISTOGRAM_BOUNDS_MAX = 18 };

/* A zeroed histogram is empty. Bucket i counts the values above bound i - 1, up to and including
 * bound i. One more bucket counts the values above the last bound. */
struct histogram {
    uint64_t buckets[HISTOGRAM_BOUNDS_MAX + 1];
    uint64_t sum;
};

struct histogram_scale {
    unsigned count;    /* the number of bounds, which must ascend */
    bool microseconds; /* shown as seconds */
    uint64_t bounds[HISTOGRAM_BOUNDS_MAX];
};

extern const struct histogram_scale histogram_time;  /* microseconds, 50 us to 30 s */
extern const struct histogram_scale histogram_bytes; /* 64 B to 16 MiB */
extern const struct histogram_scale histogram_count; /* 0 to 100 */

static inline void histogram_add(struct histogram *histogram, const struct histogram_scale *scale,
                                 uint64_t value)
{
    unsigned i = 0;

    while (i < scale->count && value > scale->bounds[i])
        i++;
    histogram->buckets[i]++;
    histogram->sum += value;
}
