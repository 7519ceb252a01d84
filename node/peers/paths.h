/* SPDX-License-Identifier: Apache-2.0
 *
 * What a loop has measured of the network path to each other region. */
#pragma once

#include "proto/base/base.h"

struct peers;

/* Rates and bytes are this loop's own, so those of loops and nodes add up. Times do not. */
struct path_figures {
    uint64_t round_trip_ms;       /* without queues; 0: no member there answers */
    uint64_t sent_bytes_per_s;    /* of requests, which the region has confirmed */
    uint64_t fetched_bytes_per_s; /* by repair */
    uint64_t queue_ms;            /* that a write for the region waits, here and in the network */
    uint64_t queued_bytes;        /* that wait in this loop */
};

/* All zeroes for the own region. */
struct path_figures path_figures(const struct peers *peers, unsigned region);
