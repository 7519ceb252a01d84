/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests, errors and latencies of the last five minutes, so that the dashboard has them when it
 * is opened. Pure. */
#pragma once

#include "node/metrics/metrics.h"

enum { TIMELINE_STEP_MS = 2000, TIMELINE_POINTS = 151 };

/* Totals since the start of the node. */
struct timeline_point {
    uint64_t at_ms, errors, timeouts, overloaded;
    struct timeline_requests {
        uint64_t count;
        struct histogram us;
    } gets, writes;
};

/* All zeroes is empty. */
struct timeline {
    uint64_t count;
    struct timeline_point points[TIMELINE_POINTS]; /* a ring */
};

void timeline_add(struct timeline *timeline, const struct counters *counters, uint64_t now_ms);

/* An array of what happened between one point and the next, the newest first. */
void timeline_pack(const struct timeline *timeline, uint64_t now_ms, struct buffer *packed);
