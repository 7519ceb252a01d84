/* SPDX-License-Identifier: Apache-2.0
 *
 * Congestion control for one kind of traffic to or from another region. The *window* is the number
 * of bytes that may be in flight. Two measurements limit it.
 *
 * - The rate at which bytes are delivered bounds what waits in the kernel.
 * - The delay in the network's queue shows the load of all loops and nodes that share the link. A
 *   flow grows below its target delay, and shrinks above it, as in LEDBAT (RFC 6817).
 *   So it takes only what flows with a higher target leave, on whichever node they are. */
#pragma once

#include "proto/base/base.h"

struct flow {
    uint64_t first, least; /* the initial window, and the smallest one (0: the default) */
    uint64_t window;
    uint64_t delivered;               /* the bytes delivered since the last tick */
    uint64_t bytes_per_s, peak_per_s; /* the smoothed rate, and its recent maximum */
    uint64_t empty_ms;                /* when a probe last met no queue at all */
    uint64_t queued_ms;               /* when the network last had a queue; 0: never */
};

/* A measurement of the network's queue. `passed_ms` is the time since the previous one. */
struct flow_sample {
    uint64_t now_ms, passed_ms, round_trip_ms, queue_ms, target_ms;
    bool may_grow; /* The window is being used, and the latest single probe shows no long queue. */
};

struct flow flow_new(uint64_t first);
void flow_tick(struct flow *flow, uint64_t passed_ms, uint64_t round_trip_ms);
void flow_adjust(struct flow *flow, struct flow_sample sample);

/* Whether the network has had no queue for some round trips, so that the window grows fast. */
bool flow_is_calm(const struct flow *flow, uint64_t now_ms, uint64_t round_trip_ms);
/* Whether the rate has risen with the window. Otherwise the window grows only slowly. */
bool flow_has_kept_up(const struct flow *flow, uint64_t round_trip_ms);
/* Returns the time that bounds the window: it never exceeds the initial window plus what the
 * measured rate delivers in this time. */
uint64_t flow_horizon_ms(uint64_t round_trip_ms);
/* Returns the pause that must follow a message of this size. It is 0 unless the message exceeds the
 * window. */
uint64_t flow_pause_ms(const struct flow *flow, uint64_t bytes, uint64_t round_trip_ms);
