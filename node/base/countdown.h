/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates when a job will end, from the rate at which its remaining work has recently shrunk. */
#pragma once

#include "proto/base/base.h"

struct countdown {
    uint64_t left, changed_ms;
    /* The work done and the time it took. In both sums, older steps count less. */
    double done, took_ms;
};

/* Records that `left` units of work remain, and returns the estimated milliseconds until the end.
 * Returns 0 if nothing is left, or if no rate is known yet. */
static inline uint64_t countdown_ms(struct countdown *countdown, uint64_t left, uint64_t now_ms)
{
    const double kept = 0.875, since_ms = (double)(now_ms - countdown->changed_ms);

    if (left == 0 || left > countdown->left) {
        *countdown = (struct countdown){.left = left, .changed_ms = now_ms};
    } else if (left < countdown->left) {
        countdown->done = countdown->done * kept + (double)(countdown->left - left);
        countdown->took_ms = countdown->took_ms * kept + since_ms;
        countdown->left = left;
        countdown->changed_ms = now_ms;
    }
    if (countdown->done <= 0)
        return 0;
    /* While the job stands still, the estimate grows. */
    return 1 + (uint64_t)((double)left * MAX(countdown->took_ms, since_ms) / countdown->done);
}
