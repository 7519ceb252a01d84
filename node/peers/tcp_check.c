/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells a dead member from one whose UDP is blocked. Gossip uses only UDP, so a firewall rule that
 * forgets UDP makes a running node look dead, and its operator would be told to start it.
 *
 * This file dials each dead member now and then, and closes the connection right after the
 * handshake. No data flows: only gossip may admit a node, because only gossip detects a cloned one
 * (gossip/gate.h). In a cluster without a key there is no handshake, so a frozen process passes
 * this check too. */
#include "node/peers/private.h"

#include <inttypes.h>

enum {
    FIRST_CHECK_MS = 10000, /* most members that are declared dead are back within this time */
    CHECK_MS = 3000,
    ANSWERS_NEEDED = 2, /* a member that has just started answers by TCP before gossip finds it */
};

static bool is_dead_member(const struct peers *peers, const struct peer *peer)
{
    const struct cluster_member *member = cluster_find(peers->cluster, peer->id);

    return peer->needed && !peer->ignored && member && member->state == GOSSIP_DEAD &&
           peers->env->phase == NODE_SERVING && !peers->cluster->is_out &&
           !cluster_is_stray(peers->cluster, peer->id);
}

void tcp_check_tick(struct peers *peers, struct peer *peer)
{
    struct tcp_check *check = &peer->tcp_check;
    const uint64_t now_ms = peers->env->now_ms;

    if (!peer->gone || !is_dead_member(peers, peer)) {
        *check = (struct tcp_check){0};
        return;
    }
    if (check->next_ms == 0)
        check->next_ms = now_ms + FIRST_CHECK_MS;
    if (check->dialling || now_ms < check->next_ms)
        return;
    check->dialling = true;
    lane_open(peers, &peer->interactive);
}

void tcp_check_ended(struct peers *peers, struct peer *peer, bool answered)
{
    struct tcp_check *check = &peer->tcp_check;
    char address[ADDRESS_TEXT_SIZE];

    if (!check->dialling)
        return;
    check->dialling = false;
    check->next_ms = peers->env->now_ms + CHECK_MS;
    check->answers = answered ? check->answers + 1 : 0;
    if (check->answers == ANSWERS_NEEDED && peers->env->config.loop == 0 && peer->loop == 0) {
        address_text(&peer->address, address);
        effects_log(peers->env->effects, LOG_ERROR,
                    "udp-blocked peer=%016" PRIx64 " name=%s address=%s hint=\"it answers by TCP "
                    "and not by UDP, so it counts as dead; let UDP pass between the node ports, in "
                    "both directions: " NODE_UDP_CAUSES "\"",
                    peer->id, peer_name(peers, peer), address);
    }
}

bool peer_lacks_udp(const struct peer *peer)
{
    return peer && peer->gone && peer->tcp_check.answers >= ANSWERS_NEEDED;
}
