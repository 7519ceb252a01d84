/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells a node that advertises a wrong address from one that is down. Its gossip keeps arriving
 * from another address, while no dial finds it at the advertised one. Neither sign is enough alone:
 * a working node behind NAT gives the first, and a stopped node the second. A firewall in front of
 * a node with several addresses gives both, so the advice must allow for that. */
#include "node/peers/private.h"

enum {
    UNANSWERED_MS = 6000, /* A node that has just returned is dialled again much sooner. */
    DIALS_NEEDED = 3,     /* The last of them may still be under way. */
    HEARD_MS = 15000,     /* Gossip contacts a seed every ten seconds. */
};

/* Whether the node would accept a link that reached it. */
static bool takes_links(const struct cluster_member *member)
{
    return member && member->state <= GOSSIP_DEAD && !member->meta.opening.stage &&
           !(member->meta.flags & (MEMBER_STOPPING | MEMBER_REMOVED)) &&
           !(member->meta.unfit & UNFIT_DISK_FAILED);
}

void peers_heard_elsewhere(struct peers *peers, uint64_t id, const struct address *source)
{
    const struct cluster_member *member = cluster_find(peers->cluster, id);
    struct peer *peer = peer_of(peers, id);

    if (!peer || !member)
        return;
    if (peer->address_check.source.port == 0) {
        peer->address_check = (struct address_check){.run = member->incarnation / INCARNATION_STEP,
                                                     .first_awake_ms = peers->awake_ms};
    }
    peer->address_check.source = *source;
    peer->address_check.last_awake_ms = peers->awake_ms;
}

void address_check_tick(const struct peers *peers, struct peer *peer)
{
    struct address_check *check = &peer->address_check;
    const struct cluster_member *member;

    if (check->source.port == 0)
        return;
    member = cluster_find(peers->cluster, peer->id);
    if (peer->interactive.greeted || peers->awake_ms > check->last_awake_ms + HEARD_MS ||
        !takes_links(member) || member->incarnation / INCARNATION_STEP != check->run)
        *check = (struct address_check){0};
}

bool peer_has_wrong_address(const struct peer *peer)
{
    return peer && peer->address_check.dials >= DIALS_NEEDED &&
           peer->address_check.last_awake_ms >= peer->address_check.first_awake_ms + UNANSWERED_MS;
}
