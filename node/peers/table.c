/* SPDX-License-Identifier: Apache-2.0
 *
 * The peers of a loop: one for each loop of another node that shares partitions with it. The table
 * follows what gossip says of the members. */
#include "gossip/gossip.h"
#include "node/machine.h"
#include "proto/memory.h"

/* Ids are digests: that two of them differ in these bits only does not happen. */
static uint64_t peer_key(uint64_t id, unsigned loop)
{
    uint64_t key = id ^ ((uint64_t)loop << 56);

    return key ? key : 1;
}

struct peer *peer_find(const struct node *node, uint64_t id, unsigned loop)
{
    return map_get(&node->peers, peer_key(id, loop));
}

struct peer *peer_of(const struct node *node, uint64_t id)
{
    struct peer *found = NULL;

    for (unsigned loop = 0; loop < LOOPS_MAX; loop++) {
        struct peer *peer = peer_find(node, id, loop);

        if (peer && peer->needed && (!found || peer_usable(peer)))
            found = peer;
    }
    return found;
}

/* Whether some partition is both this loop's here and that loop's there. */
static bool loops_meet(const struct node *node, unsigned loop, unsigned loops)
{
    unsigned a = node->config.loops, b = loops;

    while (b > 0) { /* Euclid */
        unsigned rest = a % b;

        a = b;
        b = rest;
    }
    return node->config.loop % a == loop % a;
}

static struct peer *peer_new(struct node *node, uint64_t id, unsigned loop)
{
    struct peer *peer = mem_alloc(sizeof(*peer));

    peer->id = id;
    peer->loop = loop;
    peer->interactive.peer = peer->bulk.peer = peer;
    map_set(&node->peers, peer_key(id, loop), peer);
    return peer;
}

static void follow_member(struct node *node, const struct known *known, struct peer *peer,
                          bool gone)
{
    struct address address = known->address;

    address.port = (uint16_t)(address.port + peer->loop * known->meta.port_step);
    if ((!address_equal(&peer->address, &address) || peer->loops != known->meta.loops) &&
        peer->interactive.link)
        lane_close(node, &peer->interactive);
    if (peer->loops != known->meta.loops)
        peer->interactive.dial_failures = 0;
    peer->address = address;
    peer->loops = known->meta.loops;
    peer->interactive.down |= known->state == GOSSIP_DEAD;
    if (gone && !peer->gone)
        lane_close(node, &peer->interactive);
    if (!gone && peer->gone) {
        peer->interactive.dial_ms = node->now_ms;
        peer->interactive.dial_failures = 0;
        peer->interactive.refusal[0] = '\0'; /* of its former life */
    }
    peer->gone = gone;
}

void peers_member(struct node *node, const struct known *known)
{
    bool gone = known->state == GOSSIP_DEAD || known->state == GOSSIP_LEFT ||
                known->state == GOSSIP_REMOVED;

    if (known->id == node->config.node_id || !known->has_meta)
        return;
    for (unsigned loop = 0; loop < LOOPS_MAX; loop++) {
        bool needed = loop < known->meta.loops && loops_meet(node, loop, known->meta.loops);
        struct peer *peer = peer_find(node, known->id, loop);

        if (!peer && needed)
            peer = peer_new(node, known->id, loop);
        if (!peer)
            continue;
        peer->needed = needed;
        follow_member(node, known, peer, gone || !needed);
    }
}

void peer_free(struct peer *peer)
{
    handoff_fini(peer);
    buffer_fini(&peer->survey.behind);
    mem_free(peer);
}

void peers_forget(struct node *node, uint64_t id)
{
    for (unsigned loop = 0; loop < LOOPS_MAX; loop++) {
        struct peer *peer = map_remove(&node->peers, peer_key(id, loop));

        if (!peer)
            continue;
        lane_close(node, &peer->bulk);
        lane_close(node, &peer->interactive);
        peer_free(peer);
    }
}

static struct peer *needed_peer(const struct node *node, uint64_t id, unsigned loop)
{
    struct peer *peer = peer_find(node, id, loop);

    return peer && peer->needed ? peer : NULL;
}

void membership_map_peers(struct node *node)
{
    if (!node->layout)
        return;
    if (!node->member_peers)
        node->member_peers = mem_alloc(node->layout->member_count * sizeof(*node->member_peers));
    for (unsigned i = 0; i < node->layout->member_count; i++) {
        uint64_t id = node->layout->members[i].id;
        const struct known *known = membership_find(node, id);
        struct member_peers *peers = &node->member_peers[i];

        peers->loops = known ? known->meta.loops : 1;
        for (unsigned loop = 0; loop < LOOPS_MAX; loop++)
            peers->at[loop] = needed_peer(node, id, loop);
    }
    node->self_member = layout_find(node->layout, node->config.node_id);
}
