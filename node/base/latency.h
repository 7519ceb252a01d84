/* SPDX-License-Identifier: Apache-2.0
 *
 * A peer's recent latency: a mean for ranking, a 95th percentile for hedging. */
#pragma once

#include "proto/base/base.h"

struct latency {
    uint64_t mean_us; /* a moving average in which each new sample weighs 1/8 */
    /* A running estimate of the 95th percentile. A higher sample raises it by 19 steps, and a lower
     * one lowers it by one step. */
    uint64_t p95_us;
};

static inline void latency_add(struct latency *latency, uint64_t sample_us)
{
    uint64_t step;

    if (latency->mean_us == 0) {
        *latency = (struct latency){.mean_us = sample_us + 1, .p95_us = 2 * sample_us + 1};
        return;
    }
    latency->mean_us = (latency->mean_us * 7 + sample_us) / 8 + 1;
    step = latency->p95_us / 128 + 1;
    if (sample_us > latency->p95_us)
        latency->p95_us += 19 * step;
    else if (latency->p95_us > step)
        latency->p95_us -= step;
}
