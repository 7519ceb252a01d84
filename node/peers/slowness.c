/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the peers in this region that answer far later than the others, because their network is
 * congested or their process keeps pausing. Such a peer is never silent for long, so liveness.c
 * does not notice it.
 *
 * A late reply only raises a suspicion, because the call may have waited for a disk or a third
 * node. Pings then decide. The quickest peer is pinged too: if this node's own network or process
 * is the cause, all pongs are late, and no peer stands out. Such a node learns of its state from
 * the pings of the others, which carry the flag MESSAGE_SLOW. */
#include "node/peers/private.h"

enum {
    FACTOR = 3, /* the limit is LATE_US plus this many times the quickest peer's mean */
    /* Samples are capped at this many times the limit, so that one pause does not make a peer
     * slow. */
    SAMPLE_MAX = 6,
    /* A peer stays slow this long, because one that keeps pausing also has good moments. */
    HOLD_MS = 5000,
    TOLD_MS = 2000, /* how long a peer's MESSAGE_SLOW counts; it is repeated sooner */
};

static bool is_compared(const struct peer *peer)
{
    return !peer->path && peer_usable(peer);
}

void slowness_sample(const struct peers *peers, struct peer *peer, uint64_t took_us)
{
    const uint64_t most_us = SAMPLE_MAX * MAX(peers->slow_limit_us, (uint64_t)LATE_US);

    peer->slowness.mean_us = (7 * peer->slowness.mean_us + MIN(took_us, most_us)) / 8;
    peer->slowness.suspected = took_us >= LATE_US;
}

void peers_note_called_slow(struct peers *peers, uint64_t link)
{
    struct peer *peer = peer_of(peers, peers_link_node(peers, link));

    if (peer)
        peer->slowness.complains_until_ms = peers->awake_ms + TOLD_MS;
}

void slowness_tick(struct peers *peers)
{
    struct peer *quickest = NULL;
    bool measures = false;

    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        if (is_compared(peer) && (!quickest || peer->slowness.mean_us < quickest->slowness.mean_us))
            quickest = peer;
    }
    peers->slow_limit_us = LATE_US + (quickest ? FACTOR * quickest->slowness.mean_us : 0);
    peers->is_called_slow = false;
    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        struct slowness *slowness = &peer->slowness;

        if (is_compared(peer) && slowness->mean_us > peers->slow_limit_us)
            slowness->until_ms = peers->awake_ms + HOLD_MS;
        slowness->slow = peers->awake_ms < slowness->until_ms;
        if (!slowness->slow)
            slowness->since_ms = peers->awake_ms;
        if (!is_compared(peer))
            continue;
        /* If each of two nodes finds the other slow, the cause is the link between them. */
        peers->is_called_slow |= peers->awake_ms < slowness->complains_until_ms && !slowness->slow;
        if (slowness->suspected || slowness->slow || slowness->mean_us > peers->slow_limit_us / 2) {
            (void)lane_ping(peers, &peer->interactive, 0);
            measures = true;
        }
    }
    if (!peers->is_called_slow)
        peers->called_slow_ms = peers->awake_ms;
    if (measures)
        (void)lane_ping(peers, &quickest->interactive, 0);
}
