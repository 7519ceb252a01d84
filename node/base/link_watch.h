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
    LINK_LOSS_US = 1000000,   /* for how long a lost packet counts, if unsent bytes are hidden */
    /* At each look the baseline rises by this part of the difference, so that it follows a new
     * route. On a link with a queue it must not follow as fast. */
    LINK_BASELINE_LOOKS = 32,
    LINK_NARROW_BASELINE_LOOKS = 256,
};

struct link_watch { /* all zeroes before the first look */
    uint64_t baseline_us, narrow_until_us, lossy_until_us;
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

/* The same for a kernel that cannot tell a socket's unsent bytes, such as gVisor. A full socket
 * proves a queue too, but it may hold a megabyte by then, which is seconds of a narrow link. So the
 * signs of a router count on every link: a long round trip if its buffer is large, and lost packets
 * if it is small. `is_recovering` says that TCP is slowing down for such a loss. */
static inline bool link_watch_infers_queue(struct link_watch *watch, bool is_full,
                                           bool is_recovering, uint64_t round_trip_us,
                                           uint64_t now_us)
{
    watch->narrow_until_us = now_us + LINK_NARROW_US;
    if (is_recovering)
        watch->lossy_until_us = now_us + LINK_LOSS_US;
    return link_watch_sees_queue(watch, is_full, round_trip_us, now_us) ||
           now_us < watch->lossy_until_us;
}
