/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares a peer down when it owes an answer and is silent for a second, or longer if it is
 * distant. Keeps the links to all peers dialled. Each node decides this alone and only for its own
 * requests. Gossip declares a node dead for the whole cluster (gossip/suspicion.h). */
#include "node/peers/private.h"

#include <inttypes.h>

enum {
    TICK_MS = 50,
    SILENCE_MS = 1000, /* a peer that owes a reply and is silent this long is believed down */
    /* A link that is silent this long is redialled, because TCP may be slow to retransmit. */
    LINK_SILENCE_MS = 10000,
    CALL_AGE_MS = 70000,   /* a call is dropped at this age, which exceeds any request's timeout */
    DIALS_MAX = 8,         /* the most first dials under way at once */
    DIAL_COUNTS_MS = 1000, /* a dial that takes longer no longer counts toward DIALS_MAX */
};

uint64_t peer_silent_since_ms(const struct peers *peers, const struct peer *peer)
{
    const struct call *oldest = TAILQ_FIRST(&peer->interactive.calls);

    return oldest ? MAX(oldest->sent_awake_ms, peer->interactive.heard_awake_ms) : peers->awake_ms;
}

static uint32_t silence_ms(const struct peer *peer)
{
    return SILENCE_MS + peer_slack_ms(peer);
}

/* Pings idle links, to learn quickly whether this node itself is cut off. If the others remove it,
 * it can later deliver only the writes that it took after noticing that (replica_go_solo). */
static void probe_idle_links(struct peers *peers)
{
    if (peers->env->config.give_up_after_ms == 0)
        return;
    MAP_FOR_EACH (struct peer, peer, &peers->table)
        if (peer_usable(peer) && TAILQ_EMPTY(&peer->interactive.calls))
            (void)lane_ping(peers, &peer->interactive, 0);
}

static void check_silence(struct peers *peers, struct peer *peer)
{
    uint64_t since_ms = peer_silent_since_ms(peers, peer);
    bool silent = since_ms + silence_ms(peer) <= peers->awake_ms;
    /* A quiet peer may only be waiting for a silent third node. A ping shows that, because the peer
     * still answers it. */
    bool quiet = since_ms + SILENCE_MS / 2 <= peers->awake_ms;

    assert(!peer->local);
    assert(since_ms <= peers->awake_ms);
    if (silent && !peer->interactive.down) {
        peer->interactive.down = true;
        effects_log(peers->env->effects, LOG_WARNING,
                    "peer-silent peer=%016" PRIx64
                    " name=%s hint=\"no byte for %.2g s: routed around\"",
                    peer->id, peer_name(peers, peer), silence_ms(peer) / 1000.);
        calls_report(peers, &peer->interactive, ARRIVAL_DOWN);
        probe_idle_links(peers);
    }
    if (quiet || peer->interactive.down || peer_clock_due(peers, peer) ||
        round_trip_unconfirmed(&peer->round_trip))
        (void)lane_ping(peers, &peer->interactive, 0);
    if (peer->interactive.down && peer->interactive.greeted &&
        peer->interactive.heard_awake_ms + LINK_SILENCE_MS <= peers->awake_ms) {
        stalls_note_timeout(peers, &peer->interactive);
        lane_close(peers, &peer->interactive);
    }
}

/* Gives up very old calls, because a peer may have dropped some calls while it answers others. */
static void check_age(struct peers *peers, const struct lane *lane)
{
    assert(TAILQ_EMPTY(&lane->calls) == (lane->outstanding == 0));
    assert(lane->outstanding <= peers->calls_open);
    assert(lane->unawaited_bytes <= lane->outstanding_bytes);
    for (const struct call *call = TAILQ_FIRST(&lane->calls);
         call && call->sent_awake_ms + CALL_AGE_MS <= peers->awake_ms;
         call = TAILQ_NEXT(call, in_lane)) {
        peers_queue(peers, (struct arrival){.kind = ARRIVAL_LOST,
                                            .call_id = call->id,
                                            .outcome = MESSAGE_OVERLOADED});
    }
}

static bool is_dialling(const struct peers *peers, const struct lane *lane)
{
    return (lane->dialling || lane->link) && !lane->greeted && lane->dial_failures == 0 &&
           peers->env->now_ms < lane->dialled_ms + DIAL_COUNTS_MS;
}

/* When a large cluster starts, hundreds of handshakes at once would make each other time out. So
 * first dials take turns. Redials have their own backoff. */
static unsigned room_for_dials(const struct peers *peers)
{
    unsigned count = 0;

    MAP_FOR_EACH (const struct peer, peer, &peers->table)
        count += is_dialling(peers, &peer->interactive) + is_dialling(peers, &peer->bulk);
    return DIALS_MAX - MIN(count, DIALS_MAX);
}

static void keep_dialled(struct peers *peers, struct lane *lane, unsigned *room)
{
    assert(!(lane->link && lane->dialling));
    if (lane->link || lane->dialling || lane->peer->gone || peers->env->now_ms < lane->dial_ms ||
        peers->env->phase >= NODE_STOPPING || peers->cluster->is_out)
        return;
    if (lane->dial_failures == 0 && *room == 0)
        return;
    *room -= lane->dial_failures == 0;
    lane_dial(peers, lane);
}

/* Whether a ping on the bulk link has timed out, although the peer has answered on the other link
 * since. A slow disk never delays pings. The peer may have closed the link during a network split,
 * and its TCP reset may have been lost. */
static bool bulk_is_stuck(struct peers *peers, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;

    assert(bulk->greeted);
    if (TAILQ_EMPTY(&bulk->calls) || peers->awake_ms < MAX(TAILQ_FIRST(&bulk->calls)->late_awake_ms,
                                                           bulk->heard_awake_ms + silence_ms(peer)))
        return false;
    (void)lane_ping(peers, bulk, 0);
    (void)lane_ping(peers, &peer->interactive, 0);
    return bulk->pinging &&
           TAILQ_LAST(&bulk->calls, call_queue)->late_awake_ms <= peer->interactive.heard_awake_ms;
}

/* Whether to keep the bulk link open. Its silence alone proves nothing, because a peer answers a
 * large copy only when it has all of it. The link even outlasts a silent interactive link, because
 * the peer may only be paused. Once the peer is back, the bulk link must answer soon: after a
 * network split, TCP could wait a minute to retransmit. */
static bool bulk_may_stay(struct peers *peers, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;
    const struct call *oldest = TAILQ_FIRST(&bulk->calls);

    assert(oldest || bulk->outstanding_bytes == 0);
    if (oldest && oldest->late_awake_ms + CALL_AGE_MS <= peers->awake_ms)
        return false;
    if (!peer->interactive.greeted) {
        bulk->down = true; /* cleared by its next byte */
        peer->orphaned_awake_ms = peers->awake_ms;
        return peer->interactive.down && bulk->greeted &&
               peers->awake_ms < peer->interactive.heard_awake_ms + CALL_AGE_MS;
    }
    if (!bulk->greeted)
        return true;
    if (bulk->incarnation != peer->interactive.incarnation)
        return false;
    if (bulk_is_stuck(peers, peer)) {
        stalls_note_timeout(peers, bulk);
        return false;
    }
    if (bulk->down)
        (void)lane_ping(peers, bulk, 0);
    return !bulk->down || peers->awake_ms < peer->orphaned_awake_ms + silence_ms(peer);
}

static void check_bulk(struct peers *peers, struct peer *peer, unsigned *room)
{
    struct lane *bulk = &peer->bulk;

    if (!bulk_may_stay(peers, peer))
        lane_close(peers, bulk);
    if (peer->interactive.greeted)
        keep_dialled(peers, bulk, room);
}

bool peers_reach_member(const struct peers *peers)
{
    MAP_FOR_EACH (const struct peer, peer, &peers->table)
        if (peer_usable(peer) && cluster_listens_to(peers->cluster, peer->id))
            return true;
    return false;
}

void peers_tick(struct peers *peers)
{
    const uint64_t passed_ms = peers->env->now_ms - peers->ticked_ms;
    unsigned room = room_for_dials(peers);

    /* While this loop is stalled, replies wait unread. That time does not count as silence. */
    peers->awake_ms += MIN(passed_ms, TICK_LATE_MS);
    peers->ticked_ms = peers->env->now_ms;
    peers->some_slow = false;
    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        if (!peer->gone && !peer_usable(peer))
            peer_check_gone(peers, peer);
        keep_dialled(peers, &peer->interactive, &room);
        check_silence(peers, peer);
        check_age(peers, &peer->interactive);
        check_bulk(peers, peer, &room);
        backlog_tick(peers, peer, passed_ms);
        tcp_check_tick(peers, peer);
        address_check_tick(peers, peer);
    }
    connectivity_tick(peers);
    slowness_tick(peers);
    paths_tick(peers, passed_ms);
    if (peers->env->now_ms >= peers->time.update_ms)
        cluster_time_update(peers);
    links_check_hellos(peers);
}

uint64_t peers_wake_ms(const struct peers *peers)
{
    return peers->ticked_ms + TICK_MS;
}
