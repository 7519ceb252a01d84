/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether this node is cut off from its region, or is to blame for a broken link.
 *
 * A node sees only the links that it has dialled, so it cannot notice a firewall that closes its
 * own port. Each node therefore names in its member record the running members that it cannot
 * reach. Gossip tells those members, through third nodes if necessary.
 *
 * The two ends of a broken link miss each other's writes. It is enough that clients leave one of
 * them, so only one calls itself unfit: the one with more broken links, or else with the higher id.
 * Other regions do not count, because a region serves its own clients without them. */
#include "node/peers/private.h"

enum {
    UNREACHED_MS = 1000, /* Gossip usually suspects a crashed member within this time. */
    CUT_OFF_MS = 1000,   /* A lost connection is dialled again much sooner. */
    ALONE_MS = 3000,     /* It is logged as an error, which a short stall does not deserve. */
    BLAMED_MS = 2000,    /* All members have reported their broken links within this time. */
    STARTING_MS = 2000,  /* A node that has just started is still finding the members. */
    LATE_MS = 250,       /* A member that owes a reply for this long may be out of reach. */
    QUIET_MS = 500,      /* Half of the silence after which a fallback takes a peer's place. */
    DOUBT_MS = 2000,     /* A node that is cut off has reached that verdict within this time. */
};

/* Whether the member is another node of this region, and has not been removed. */
static bool is_neighbour(const struct cluster *cluster, unsigned index)
{
    const struct layout_member *member = &cluster->layout->members[index];

    return (int)index != cluster->self_member && member->region == cluster->region &&
           !member->removed;
}

/* NULL: the member does not serve, or gossip does not say that it is alive. */
static const struct cluster_member *serving(const struct cluster *cluster, uint64_t id)
{
    const struct cluster_member *member = cluster_find(cluster, id);

    return member && member->state == GOSSIP_ALIVE &&
                   (member->meta.flags & (MEMBER_SERVING | MEMBER_STOPPING)) == MEMBER_SERVING
               ? member
               : NULL;
}

bool connectivity_link_is_broken(const struct cluster *cluster, uint64_t one_id, uint64_t other_id)
{
    const struct cluster_member *one = serving(cluster, one_id),
                                *other = serving(cluster, other_id);

    return one && other &&
           (unreached_has(&one->meta.unreached, other_id) ||
            unreached_has(&other->meta.unreached, one_id));
}

static unsigned count_broken_links(const struct cluster *cluster, uint64_t id)
{
    unsigned count = 0;

    for (unsigned i = 0; i < cluster->layout->member_count; i++)
        count += connectivity_link_is_broken(cluster, id, cluster->layout->members[i].id);
    return count;
}

static bool is_to_blame(const struct cluster *cluster, uint64_t self_id, uint64_t other_id)
{
    unsigned own, others;

    if (!connectivity_link_is_broken(cluster, self_id, other_id))
        return false;
    own = count_broken_links(cluster, self_id);
    others = count_broken_links(cluster, other_id);
    return own > others || (own == others && self_id > other_id);
}

/* Whether this member's silence suggests that this node's network is broken. It does not if the
 * member stopped cleanly, or crashed on a machine that still refuses connections. */
static bool is_beyond_reach(const struct peers *peers, uint64_t id)
{
    const struct cluster_member *member = cluster_find(peers->cluster, id);
    const struct peer *peer = peer_of(peers, id);

    if (!member || !peer)
        return true;
    if (member->state == GOSSIP_ALIVE) {
        return serving(peers->cluster, id) &&
               (!peer_usable(peer) ||
                unreached_has(&member->meta.unreached, peers->env->config.node_id));
    }
    return member->state <= GOSSIP_DEAD && !peer->interactive.port_closed;
}

static uint64_t owes_for_ms(const struct peers *peers, const struct peer *peer)
{
    return peers->awake_ms - peer_silent_since_ms(peers, peer);
}

/* The same with less patience. A running member would have answered ping_if_several_are_late. */
static bool seems_beyond_reach(const struct peers *peers, uint64_t id)
{
    const struct peer *peer = peer_of(peers, id);

    if (!peer)
        return true;
    if (peer->interactive.port_closed) /* It has crashed, and gossip will soon say so. */
        return false;
    return is_beyond_reach(peers, id) ||
           (owes_for_ms(peers, peer) >= LATE_MS &&
            peers->awake_ms >= peer->interactive.heard_awake_ms + QUIET_MS);
}

/* Whether this holds for more than half of the region's members. */
static bool holds_for_most(const struct peers *peers,
                           bool (*holds)(const struct peers *peers, uint64_t id))
{
    const struct cluster *cluster = peers->cluster;
    unsigned members = 1, count = 0;

    if (peers->awake_ms < peers->connectivity.serves_awake_ms + STARTING_MS - CUT_OFF_MS)
        return false;
    for (unsigned i = 0; i < cluster->layout->member_count; i++) {
        if (!is_neighbour(cluster, i))
            continue;
        members++;
        count += holds(peers, cluster->layout->members[i].id);
    }
    return 2 * count > members;
}

void connectivity_hold_doubt(struct peers *peers)
{
    peers->env->doubts_until_ms = peers->env->now_ms + DOUBT_MS;
}

/* Silent owners alone would prove nothing, because two failed nodes look the same to every healthy
 * one. If all of those said `cut_off`, clients could not tell them from the nodes that are. */
bool connectivity_doubt(struct peers *peers)
{
    const bool doubts = holds_for_most(peers, seems_beyond_reach);

    if (doubts)
        connectivity_hold_doubt(peers);
    return doubts;
}

/* An idle link does not show that it is broken. So when a second peer has just become late, this
 * asks the others too. By the time that a fallback counts, connectivity_doubt knows who answers. */
static void ping_if_several_are_late(struct peers *peers)
{
    unsigned late = 0, newly_late = 0;

    MAP_FOR_EACH (const struct peer, peer, &peers->table) {
        const uint64_t owed_ms = peer->path ? 0 : owes_for_ms(peers, peer);

        late += owed_ms >= LATE_MS;
        newly_late += owed_ms >= LATE_MS && owed_ms < QUIET_MS;
    }
    if (late < 2 || newly_late == 0)
        return;
    MAP_FOR_EACH (struct peer, peer, &peers->table)
        if (peer_usable(peer) && !peer->path &&
            peers->awake_ms >= peer->interactive.heard_awake_ms + LATE_MS)
            (void)lane_ping(peers, &peer->interactive, 0);
}

/* Pings the members that another one cannot reach, because an idle link would take ten seconds to
 * show that it is broken. */
static void ping_reported(struct peers *peers, const struct unreached *unreached)
{
    for (unsigned i = 0; i < UNREACHED_MAX && unreached->ids[i]; i++) {
        struct peer *peer = peer_of(peers, unreached->ids[i]);

        if (peer_usable(peer))
            (void)lane_ping(peers, &peer->interactive, 0);
    }
}

static void list_unreached(struct peers *peers)
{
    peers->connectivity.unreached = (struct unreached){0};
    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        if (peer_usable(peer) || peer->path || peer->ignored || !peer->needed ||
            !serving(peers->cluster, peer->id) || cluster_is_stray(peers->cluster, peer->id))
            peer->reached_awake_ms = peers->awake_ms;
        if (peers->awake_ms >= peer->reached_awake_ms + UNREACHED_MS)
            unreached_add(&peers->connectivity.unreached, peer->id);
    }
}

/* A node that stays cut off and reaches nobody tells its clients to use another one. */
static void note_alone(struct peers *peers)
{
    const bool alone = peers->awake_ms >= peers->connectivity.connected_awake_ms + ALONE_MS &&
                       peers->reached && !peers_reach_member(peers);

    if (alone && !peers->alone) {
        effects_log(peers->env->effects, LOG_ERROR,
                    "alone others=%u hint=\"no machine of the others answers: probably this node "
                    "is cut off; look at its network\"",
                    peers->cluster->layout->member_count - 1);
    }
    peers->alone = alone;
}

void connectivity_tick(struct peers *peers)
{
    const struct cluster *cluster = peers->cluster;
    const struct env *env = peers->env;
    struct connectivity *found = &peers->connectivity;
    bool blamed = false;

    if (env->phase != NODE_SERVING || cluster->self_member < 0) {
        *found = (struct connectivity){.serves_awake_ms = peers->awake_ms};
        peers->alone = false;
        MAP_FOR_EACH (struct peer, peer, &peers->table)
            peer->reached_awake_ms = peers->awake_ms;
        return;
    }
    list_unreached(peers);
    ping_if_several_are_late(peers);
    for (unsigned i = 0; i < cluster->layout->member_count; i++) {
        const uint64_t id = cluster->layout->members[i].id;
        const struct cluster_member *member = serving(cluster, id);

        if (!is_neighbour(cluster, i))
            continue;
        blamed = blamed || is_to_blame(cluster, env->config.node_id, id);
        if (member)
            ping_reported(peers, &member->meta.unreached);
    }
    found->unfit =
        peers_lasts(peers, blamed, &found->blameless_awake_ms, BLAMED_MS) ? UNFIT_BROKEN_LINK : 0;
    if (peers_lasts(peers, holds_for_most(peers, is_beyond_reach), &found->connected_awake_ms,
                    CUT_OFF_MS))
        found->unfit = UNFIT_CUT_OFF;
    note_alone(peers);
}
