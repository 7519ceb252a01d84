/* SPDX-License-Identifier: Apache-2.0
 *
 * Latencies, counted in buckets whose width is 1/32 of their value. */
#pragma once

#include "proto/base/base.h"

enum {
    HISTOGRAM_SUB_BITS = 5,
    HISTOGRAM_BUCKETS = (40 - HISTOGRAM_SUB_BITS + 1) << HISTOGRAM_SUB_BITS
};

/* A zeroed histogram is empty. */
struct histogram {
    uint64_t count, max_us;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *histogram, uint64_t us);
void histogram_join(struct histogram *histogram, const struct histogram *other);
/* Returns the quantile, for example the median for 500. It may be up to 3 % too high, and is 0 for
 * an empty histogram. */
uint64_t histogram_quantile(const struct histogram *histogram, unsigned per_mille);
