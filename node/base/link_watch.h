/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges from a link's socket whether its bytes queue. Both drivers use it, so that the simulator
 * tests the rule that real nodes have.
 *
 * Bytes that stay unsent prove a queue. But once the node sends less, the queue may lie wholly in a
 * router, where it shows only as a longer round trip. A new route lengthens the round trip too, so
 * that counts only on a link which has lately had a queue. */
#pragma once

#include "proto/base/base.h"

enum {
    LINK_LOOK_US = 50000,     /* between two looks at a link that is in use */
    LINK_QUEUE_US = 30000,    /* A round trip that is so far above the baseline has met a queue. */
    LINK_NARROW_US = 3000000, /* for how long after a queue the round trip counts */
    /* At each look the baseline rises by this part of the difference, so that it follows a new
     * route. On a link with a queue it must not follow as fast. */
    LINK_BASELINE_LOOKS = 32,
    LINK_NARROW_BASELINE_LOOKS = 256,
    LINK_PACKET_BYTES = 1460,      /* as on Ethernet; used if the kernel hides this too */
    LINK_BACKLOG_BYTES = 64 << 10, /* Less than this may be the brief effect of a lost packet. */
    LINK_SOCKET_BYTES = 1 << 20,   /* what a socket of gVisor holds */
};

struct link_watch { /* all zeroes before the first look */
    uint64_t baseline_us, narrow_until_us;
    bool was_unsent;
};

/* `unsent` leaves out bytes that merely lack their acknowledgement, because a far link always has
 * many of those. */
static inline bool link_watch_sees_queue(struct link_watch *watch, bool unsent,
                                         uint64_t round_trip_us, uint64_t now_us)
{
    const bool is_narrow = now_us < watch->narrow_until_us;
    const uint64_t baseline_us =
        watch->baseline_us ? MIN(watch->baseline_us, round_trip_us) : round_trip_us;
    const bool queues = (watch->was_unsent && unsent) ||
                        (is_narrow && round_trip_us >= baseline_us + LINK_QUEUE_US);

    watch->was_unsent = unsent;
    watch->baseline_us =
        baseline_us + (round_trip_us - baseline_us) /
                          (is_narrow ? LINK_NARROW_BASELINE_LOOKS : LINK_BASELINE_LOOKS);
    if (queues)
        watch->narrow_until_us = now_us + LINK_NARROW_US;
    return queues;
}

/* Stands in for a socket's count of unsent bytes, if the kernel hides that, as gVisor does. */
struct link_backlog { /* all zeroes at first */
    uint64_t bytes;   /* The caller adds whatever it sends. */
    uint64_t looked_us;
    bool is_long; /* It has reached LINK_BACKLOG_BYTES, and has not been empty since. */
};

/* Returns whether a backlog waits in the socket. TCP sends at most its congestion window in each
 * round trip, so the rest must be unsent. It sends much less while it recovers from a loss, so that
 * time counts as a standstill. A loss or a longer round trip alone is no sign, because links with
 * room have them too. `packet_bytes` is 0 if the kernel does not tell it. */
static inline bool link_backlog_is_long(struct link_backlog *backlog, uint32_t window_packets,
                                        uint32_t packet_bytes, bool is_recovering,
                                        uint64_t round_trip_us, uint64_t now_us)
{
    const double round_trips =
        is_recovering ? 0 : (double)(now_us - backlog->looked_us) / (double)MAX(round_trip_us, 1U);
    const double window_bytes =
        (double)MAX(window_packets, 1U) * (packet_bytes ? packet_bytes : LINK_PACKET_BYTES);
    const double left = (double)backlog->bytes - round_trips * window_bytes;

    backlog->looked_us = now_us;
    backlog->bytes = left > 0 ? MIN((uint64_t)left, LINK_SOCKET_BYTES) : 0;
    backlog->is_long = backlog->bytes >= (backlog->is_long ? 1 : LINK_BACKLOG_BYTES);
    return backlog->is_long;
}
