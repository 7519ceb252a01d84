/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether this node is slow, because its network is congested or its process keeps
 * pausing. It cannot see that itself, since all its peers then seem equally late. So each node
 * measures the others in its region, and complains to the late ones with the flag MESSAGE_SLOW in
 * its pings. A node that most peers complain to calls itself slow (README.md has the rules). */
#include "node/peers/private.h"

enum {
    LATE_US = 20000, /* a shorter delay never makes a peer slow */
    FACTOR = 3,      /* the limit is LATE_US plus this many times the quickest peer's delay */
    /* Samples are capped at this many times the limit, so that one pause causes no complaint. */
    SAMPLE_MAX = 6,
    /* A peer's distance is its shortest round trip within two periods of this length. */
    DISTANCE_MS = 300000,
    TOLD_MS = 2000,   /* how long a complaint counts; it is repeated sooner */
    BEGINS_MS = 1000, /* complaints must last this long */
    /* The node stays slow this long, because one that keeps pausing also has good moments. */
    HOLD_MS = 5000,
    BUSY_US = 50000, /* A loop that has not been idle for a tick ... */
    BUSY_MS = 300,   /* ... is overloaded if that lasts this long. */
};

static bool is_compared(const struct peer *peer)
{
    return !peer->path && peer_usable(peer);
}

/* The part of a round trip that the peer's distance does not explain. Long paths vary more. */
static uint64_t delay_us_of(const struct slowness *slowness, uint64_t took_us)
{
    return took_us - MIN(took_us, slowness->distance_us + slowness->distance_us / 2);
}

static bool owes_late_reply(const struct peers *peers, const struct peer *peer)
{
    const struct call *oldest = TAILQ_FIRST(&peer->interactive.calls);

    return oldest && delay_us_of(&peer->slowness, peers->env->now_us - oldest->sent_us) >= LATE_US;
}

static void note_distance(const struct peers *peers, struct slowness *slowness, uint64_t took_us)
{
    if (peers->awake_ms >= slowness->period_ends_ms) {
        slowness->distance_us = slowness->period_ends_ms ? slowness->least_us : took_us;
        slowness->least_us = took_us;
        slowness->period_ends_ms = peers->awake_ms + DISTANCE_MS;
    }
    slowness->least_us = MIN(slowness->least_us, took_us);
    slowness->distance_us = MIN(slowness->distance_us, took_us);
}

void slowness_sample(const struct peers *peers, struct peer *peer, uint64_t took_us)
{
    const uint64_t most_us = SAMPLE_MAX * MAX(peers->own_slowness.limit_us, LATE_US);
    struct slowness *slowness = &peer->slowness;
    uint64_t delay_us;

    note_distance(peers, slowness, took_us);
    delay_us = delay_us_of(slowness, took_us);
    slowness->mean_us = (7 * slowness->mean_us + MIN(delay_us, most_us)) / 8;
    slowness->suspected = delay_us >= LATE_US;
}

void peers_note_complaint(struct peers *peers, uint64_t link, bool complains)
{
    const uint64_t id = peers_link_node(peers, link);

    for (unsigned loop = 0; loop < LOOPS_MAX; loop++) {
        struct peer *peer = peer_find(peers, id, loop);

        if (!peer)
            continue;
        peer->slowness.complains_until_ms = complains ? peers->awake_ms + TOLD_MS : 0;
        peer->slowness.suspected |= complains;
    }
}

/* An overloaded loop answers late too, but it ignores the complaints. If requests went around it,
 * they would only overload the next node. */
static void judge_self(struct peers *peers, bool is_blamed)
{
    struct own_slowness *own = &peers->own_slowness;
    const uint64_t now_ms = peers->env->now_ms;
    const bool was_slow = own->slow;

    if (peers_lasts(peers, peers->env->busy_us >= BUSY_US, &own->idle_awake_ms, BUSY_MS))
        own->overloaded_until_ms = now_ms + HOLD_MS;
    if (!is_blamed || now_ms < own->overloaded_until_ms)
        own->blameless_ms = now_ms;
    else if (was_slow || now_ms >= own->blameless_ms + BEGINS_MS)
        own->until_ms = now_ms + HOLD_MS;
    own->slow = now_ms < own->until_ms;
    peers->env->facts_changed |= own->slow != was_slow;
}

/* A late reply only raises a suspicion, because the call may have waited for a disk or a third
 * node. Pings then decide. The first is sent while the reply is still owed, because a peer that
 * keeps pausing is quick just after it has replied. The quickest peer is pinged too: if this node
 * is the cause, all pongs are late, and no peer stands out. */
void slowness_tick(struct peers *peers)
{
    struct peer *quickest = NULL;
    unsigned compared = 0, complaints = 0, late = 0, worse = 0;
    bool measures = false;

    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        if (is_compared(peer) && (!quickest || peer->slowness.mean_us < quickest->slowness.mean_us))
            quickest = peer;
    }
    peers->own_slowness.limit_us = LATE_US + (quickest ? FACTOR * quickest->slowness.mean_us : 0);
    MAP_FOR_EACH (struct peer, peer, &peers->table) {
        struct slowness *slowness = &peer->slowness;
        const bool seems_late = slowness->mean_us > peers->own_slowness.limit_us / 2;

        slowness->late = is_compared(peer) && slowness->mean_us > peers->own_slowness.limit_us;
        if (!is_compared(peer))
            continue;
        compared++;
        complaints += peers->awake_ms < slowness->complains_until_ms;
        late += seems_late;
        worse += peer->unfit > UNFIT_SLOW;
        if (slowness->suspected || seems_late || owes_late_reply(peers, peer)) {
            (void)lane_ping(peers, &peer->interactive, 0);
            measures = true;
        }
    }
    if (measures)
        (void)lane_ping(peers, &quickest->interactive, 0);
    /* If most peers seem late from here although one is quick, the cause lies between the zones.
     * And if this node made the unfit ones a majority, clients would return to the worse ones. */
    judge_self(peers, 2 * complaints > compared && 2 * late <= compared && 2 * worse < compared);
}
