/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares a peer down when it owes an answer and is silent for a second (R-slow), and keeps the
 * links to all peers dialled. Each node decides this alone and only for its own requests. Gossip
 * declares a node dead for the whole cluster (gossip/suspicion.h). */
#include "node/machine.h"

#include <inttypes.h>

enum {
    TICK_MS = 50,
    TICK_LATE_MS = 100,      /* a tick that comes later was held up */
    SILENCE_MS = 1000,       /* no byte for so long while a request is outstanding: believed down */
    LINK_SILENCE_MS = 10000, /* then it is dialled again: TCP may wait much longer to repeat */
    CALL_AGE_MS = 70000,     /* longer than any request lives */
    ALONE_MS = 3000,         /* longer than links take to come back, and news that others stop */
};

static void check_silence(struct node *node, struct peer *peer)
{
    const struct call *oldest = peer->interactive.first_call;
    uint64_t since_ms =
        oldest ? MAX(oldest->sent_awake_ms, peer->interactive.heard_awake_ms) : node->awake_ms;
    bool silent = since_ms + SILENCE_MS <= node->awake_ms;
    /* It may only wait for somebody else, who is silent: then it answers a ping. */
    bool quiet = since_ms + SILENCE_MS / 2 <= node->awake_ms;

    if (silent && !peer->interactive.down) {
        peer->interactive.down = true;
        effects_log(node->effects, LOG_WARNING,
                    "peer-silent peer=%016" PRIx64
                    " name=%s hint=\"no byte for 1 s: routed around\"",
                    peer->id, peer_name(node, peer));
        calls_tell_down(node, peer);
    }
    if (quiet || peer->interactive.down || remote_clock_due(&peer->clock, node->now_ms) ||
        survey_ping_due(node, peer))
        lane_ping(node, &peer->interactive);
    if (peer->interactive.down && peer->interactive.greeted &&
        peer->interactive.heard_awake_ms + LINK_SILENCE_MS <= node->awake_ms)
        lane_close(node, &peer->interactive);
}

static void check_age(struct node *node, struct lane *lane)
{
    while (lane->first_call && lane->first_call->sent_awake_ms + CALL_AGE_MS <= node->awake_ms)
        call_fail(node, lane->first_call, MESSAGE_OVERLOADED);
}

static void keep_dialled(struct node *node, struct lane *lane)
{
    if (!lane->link && !lane->dialling && !lane->peer->gone && node->now_ms >= lane->dial_ms &&
        node->phase < NODE_STOPPING && !node->has_twin)
        lane_dial(node, lane);
}

/* A peer that receives a large copy says nothing until it has all of it, so only the interactive
 * link shows whether it lives. If that link ended because the peer was silent, the peer may only be
 * paused: the bulk link and the copies on it wait. When the peer is back, the bulk link must answer
 * soon. After a network split TCP could wait for a minute before it sends again. */
static bool bulk_may_stay(struct node *node, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;
    const struct call *oldest = bulk->first_call;

    if (oldest && oldest->late_awake_ms + CALL_AGE_MS <= node->awake_ms)
        return false;
    if (!peer->interactive.greeted) {
        bulk->down = true; /* until its next byte */
        peer->orphaned_awake_ms = node->awake_ms;
        return peer->interactive.down && bulk->greeted &&
               node->awake_ms < peer->interactive.heard_awake_ms + CALL_AGE_MS;
    }
    if (!bulk->greeted)
        return true;
    if (bulk->incarnation != peer->interactive.incarnation)
        return false;
    if (bulk->down)
        lane_ping(node, bulk);
    return !bulk->down || node->awake_ms < peer->orphaned_awake_ms + SILENCE_MS;
}

static void check_bulk(struct node *node, struct peer *peer)
{
    struct lane *bulk = &peer->bulk;

    if (!bulk_may_stay(node, peer))
        lane_close(node, bulk);
    if (peer->interactive.greeted)
        keep_dialled(node, bulk);
}

/* That all others end at once is less likely than that this node is cut off; and where only the
 * process has ended, its machine refuses the connection. */
void membership_check_alone(struct node *node, bool heard)
{
    unsigned others = 0;

    node->others_refuse &= !heard;
    if (heard || node->others_refuse || !node->reached || node->phase != NODE_SERVING) {
        node->heard_awake_ms = node->awake_ms;
        node->alone = false;
    }
    if (node->alone || node->awake_ms < node->heard_awake_ms + ALONE_MS)
        return;
    for (unsigned i = 0; i < node->known_count; i++) {
        others += node->known[i].id != node->config.node_id &&
                  node->known[i].state <= GOSSIP_DEAD &&
                  !membership_is_stray(node, node->known[i].id);
    }
    if (others < 2)
        return;
    node->alone = true;
    effects_log(
        node->effects, LOG_ERROR,
        "alone others=%u hint=\"no machine of the others answers: probably this node is cut "
        "off; look at its network\"",
        others);
}

/* What a peer that answers others has forgotten. */
void peers_tick(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;
    bool heard = false;

    /* While this node itself is held up, answers wait unread: nobody is silent for that. */
    node->awake_ms += MIN(node->now_ms - node->ticked_ms, (uint64_t)TICK_LATE_MS);
    node->ticked_ms = node->now_ms;
    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        keep_dialled(node, &peer->interactive);
        check_silence(node, peer);
        check_age(node, &peer->interactive);
        check_bulk(node, peer);
        heard |= peer_usable(peer);
    }
    membership_check_alone(node, heard);
    links_check_hellos(node);
}

uint64_t peers_wake_ms(const struct node *node)
{
    return node->ticked_ms + TICK_MS;
}
