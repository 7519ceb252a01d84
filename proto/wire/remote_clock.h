/* SPDX-License-Identifier: Apache-2.0
 *
 * Bounds on the monotonic clock at the other end of a connection. With them a sender states a
 * deadline in the receiver's own time, so no two clocks need to agree. */
#pragma once

#include "proto/base/base.h"

enum {
    REMOTE_CLOCK_REFRESH_MS = 10000, /* clocks drift apart by about 1 ms in this time */
    REMOTE_CLOCK_VAGUE_MS = 250,     /* bounds further apart are sampled again after this time */
};

/* All zeroes: the other end has not told its clock. */
struct remote_clock {
    bool known;
    int64_t ahead_min_ms, ahead_max_ms; /* its clock minus ours */
    uint64_t sampled_ms;
};

/* The other clock showed `told_ms` at some moment between `asked_ms` and `now_ms`. A sample narrows
 * the bounds. One that contradicts them replaces them: the clocks have drifted. */
static inline void remote_clock_sample(struct remote_clock *clock, uint64_t told_ms,
                                       uint64_t asked_ms, uint64_t now_ms)
{
    int64_t min_ms = (int64_t)(told_ms - now_ms), max_ms = (int64_t)(told_ms - asked_ms);

    if (clock->known && min_ms <= clock->ahead_max_ms && max_ms >= clock->ahead_min_ms) {
        min_ms = MAX(min_ms, clock->ahead_min_ms);
        max_ms = MIN(max_ms, clock->ahead_max_ms);
    }
    *clock = (struct remote_clock){true, min_ms, max_ms, now_ms};
}

/* Whether it is time for another sample. */
static inline bool remote_clock_due(const struct remote_clock *clock, uint64_t now_ms)
{
    bool vague =
        (uint64_t)clock->ahead_max_ms - (uint64_t)clock->ahead_min_ms > REMOTE_CLOCK_VAGUE_MS;

    return clock->known &&
           now_ms >= clock->sampled_ms + (vague ? REMOTE_CLOCK_VAGUE_MS : REMOTE_CLOCK_REFRESH_MS);
}

/* The least that the other clock shows when ours shows `at_ms`. Never 0. */
static inline uint64_t remote_clock_earliest(const struct remote_clock *clock, uint64_t at_ms)
{
    return (uint64_t)MAX((int64_t)(at_ms + (uint64_t)clock->ahead_min_ms), INT64_C(1));
}

/* The most that it shows then. Never 0. */
static inline uint64_t remote_clock_latest(const struct remote_clock *clock, uint64_t at_ms)
{
    /* `at_ms` and the sample were both rounded down. */
    return (uint64_t)MAX((int64_t)(at_ms + (uint64_t)clock->ahead_max_ms + 2), INT64_C(1));
}
