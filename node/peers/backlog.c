/* SPDX-License-Identifier: Apache-2.0
 *
 * Notices a slow link to one peer in this region. A write needs only a majority, so nothing slows
 * the clients down, and the copies for that peer would queue until all its calls time out. Pings
 * measure that queue, because they wait in it but not for a disk. While they are slow, the link
 * gets only as many copies as it can carry in a moment. Hints and repair bring the rest.
 *
 * A peer with a slow disk gets fewer copies too. Each copy that it has not acknowledged keeps a
 * request in this node's memory, and too many of those would overload a healthy node. */
#include "node/peers/private.h"

enum {
    QUEUE_BYTES = 64 << 10, /* a smaller queue is no backlog */
    BEGINS_MS = 250,  /* a backlog begins when a ping takes this much longer than usual, ... */
    LASTS_MS = 75,    /* ... is renewed by a ping that takes this much longer, ... */
    HOLD_MS = 3000,   /* ... and ends this long after the last such ping */
    ALLOWED_MS = 200, /* a slow link may queue this much traffic, plus a round trip's */
    SMOOTHING_MS = 250,
    SICK_DISK_BYTES = 256 << 10, /* the most that may wait for a peer with a slow disk */
    STUCK_TIMES = 4,             /* a link with this many times the allowed bytes is stuck */
};

static uint64_t allowed_bytes(const struct backlog *backlog)
{
    return QUEUE_BYTES / 2 + backlog->bytes_per_s * (ALLOWED_MS + backlog->round_trip_ms) / 1000;
}

/* Whether a ping is overdue although the peer sends other bytes. A peer that is wholly silent is
 * paused or cut off, and liveness.c deals with it. */
static bool ping_is_queued(const struct peers *peers, const struct peer *peer)
{
    const struct lane *lane = &peer->interactive;
    const uint64_t usual_ms = 2 * peer->backlog.round_trip_ms;

    return lane->pinging && lane->heard_awake_ms > lane->pinged_awake_ms &&
           peers->awake_ms >=
               lane->pinged_awake_ms + usual_ms + (peer->backlog.slow ? LASTS_MS : BEGINS_MS);
}

void backlog_tick(struct peers *peers, struct peer *peer, uint64_t passed_ms)
{
    struct backlog *backlog = &peer->backlog;
    struct lane *lane = &peer->interactive;
    const bool queues = lane->outstanding_bytes > QUEUE_BYTES &&
                        TAILQ_FIRST(&lane->calls)->sent_awake_ms + BEGINS_MS / 2 <= peers->awake_ms;

    backlog->bytes_per_s = (backlog->bytes_per_s * SMOOTHING_MS + lane->ended_bytes * 1000) /
                           (SMOOTHING_MS + passed_ms);
    lane->ended_bytes = 0;
    if (!backlog->slow && !queues) /* queued pings would inflate the round trip */
        backlog->round_trip_ms = peer_round_trip_ms(peer);
    if (!peer->path && (backlog->slow || queues)) {
        if (ping_is_queued(peers, peer))
            backlog->until_awake_ms = peers->awake_ms + HOLD_MS;
        (void)lane_ping(peers, lane, 0);
    }
    backlog->slow = peers->awake_ms < backlog->until_awake_ms;
    peers->some_slow |= backlog->slow || peer->unfit & UNFIT_SICK_DISK;
}

bool peer_is_backlogged(const struct peer *peer)
{
    if (peer->unfit & UNFIT_SICK_DISK && peer->interactive.outstanding_bytes > SICK_DISK_BYTES)
        return true;
    return peer->backlog.slow &&
           peer->interactive.outstanding_bytes > allowed_bytes(&peer->backlog);
}

bool peer_is_stuck(const struct peer *peer)
{
    return peer->backlog.slow &&
           peer->interactive.outstanding_bytes > STUCK_TIMES * allowed_bytes(&peer->backlog);
}
