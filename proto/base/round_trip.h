/* SPDX-License-Identifier: Apache-2.0
 *
 * An estimate of the network's round trip to one node, for timeouts that must grow with distance.
 * A busy or paused node answers late, but no answer is faster than the network. So the estimate
 * falls to a lower sample at once, and rises slowly. */
#pragma once

#include "proto/base/base.h"

enum {
    ROUND_TRIP_NEAR_MS = 10, /* a node at the same site answers sooner */
    ROUND_TRIP_MS_MAX = 500,
    ROUND_TRIP_SAMPLES_MIN = 3,
};

/* All zeroes: no sample yet. */
struct round_trip {
    uint16_t ms;
    uint8_t samples; /* counted up to ROUND_TRIP_SAMPLES_MIN */
};

static inline void round_trip_add(struct round_trip *trip, uint64_t took_ms)
{
    uint64_t most_ms = trip->samples ? trip->ms + trip->ms / 8U + 1 : ROUND_TRIP_MS_MAX;

    trip->ms = (uint16_t)MIN(took_ms, MIN(most_ms, ROUND_TRIP_MS_MAX));
    if (trip->samples < ROUND_TRIP_SAMPLES_MIN)
        trip->samples++;
}

/* What timeouts add for distance: the estimate for a node at another site, or else 0. */
static inline uint32_t round_trip_far_ms(const struct round_trip *trip)
{
    return trip->ms >= ROUND_TRIP_NEAR_MS ? trip->ms : 0;
}

/* The first answers were slow. More samples will show whether the node is far or was only busy. */
static inline bool round_trip_unconfirmed(const struct round_trip *trip)
{
    return round_trip_far_ms(trip) > 0 && trip->samples < ROUND_TRIP_SAMPLES_MIN;
}
