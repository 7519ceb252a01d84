/* SPDX-License-Identifier: Apache-2.0
 *
 * Whom to ask first. Gets, listings, forwarding, registers and relays all choose the owner with the
 * lowest rank. README.md lists what goes into it. */
#pragma once

#include "node/peers/peers.h"

/* What each problem adds to an owner's rank. An owner without problems is ranked by its queue
 * alone. */
enum {
    RANK_LATE = 1 << 28,   /* it is slow, or the caller has waited too long for it */
    RANK_UNFIT = 1 << 29,  /* it is unfit for a reason other than being slow */
    RANK_BEHIND = 1 << 30, /* it may have missed writes */
};

/* The part of a rank that comes from gossip. A choice on which all nodes must agree uses only this
 * part. NULL or a local loop stands for this node. */
static inline uint32_t peer_shared_rank(const struct peers *peers, const struct peer *peer)
{
    return peer && !peer->local ? peer->verdict_rank : peers->verdict_rank;
}

/* Returns the owner's rank, where lower is better. `queue` is the caller's measure of the work that
 * waits at the owner. A slow node does not avoid itself, because its own delay would only be added
 * to that of another owner. */
static inline uint32_t peer_rank(const struct peers *peers, const struct peer *peer, uint64_t queue)
{
    const uint32_t trouble =
        peer && !peer->local ? peer->verdict_rank : peers->verdict_rank & RANK_UNFIT;

    return (uint32_t)MIN(queue + trouble, (uint64_t)RANK_BEHIND - 1) +
           (peer && peer->behind ? RANK_BEHIND : 0);
}

/* Returns the `queue` to pass to peer_rank for a call that a client waits for. It is roughly the
 * microseconds until the reply. */
static inline uint64_t peer_queue_us(const struct peers *peers, const struct peer *peer)
{
    return (peer_latency_us(peers, peer) + 1) * (peer->interactive.outstanding + 1);
}
