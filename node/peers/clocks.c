/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures a peer's clocks from its hellos and pongs. Its monotonic clock is used for deadlines.
 * Its wall clock counts toward the cluster's time, and is reported if it differs from this
 * node's. */
#include "node/peers/private.h"

#include <inttypes.h>

enum {
    DIFFERS_MS = 500, /* higher than AGREES_MS, so that the warning does not flap */
    AGREES_MS = 250,
    UNSETTLED_ASK_MS = 1000,
};

static void compare_wall(struct peers *peers, struct peer *peer)
{
    const struct cluster_member *member = cluster_find(peers->cluster, peer->id);
    const struct remote_clock *bounds = &peer->wall.bounds;
    const int64_t own_ms = peers->time.own_offset_us / 1000;
    /* The smallest offset that fits the measured bounds, so that a slow answer raises no alarm. */
    const int64_t offset_ms = MIN(MAX(own_ms, bounds->ahead_min_ms), bounds->ahead_max_ms) - own_ms;
    const bool differs = MAX(offset_ms, -offset_ms) > (peer->wall.differs ? AGREES_MS : DIFFERS_MS);

    assert(member); /* a peer is forgotten together with its member */
    if (differs != peer->wall.differs && peers->env->config.loop == 0 && peer->loop == 0) {
        effects_log(peers->env->effects, differs ? LOG_WARNING : LOG_INFO,
                    "%s peer=%016" PRIx64 " name=%s offset_ms=%" PRId64 "%s",
                    differs ? "clock-differs" : "clock-agrees", peer->id, member->meta.name,
                    offset_ms,
                    differs ? " hint=\"most members need a right clock: check NTP on both\"" : "");
    }
    peer->wall.offset_ms = offset_ms;
    peer->wall.differs = differs;
}

bool peer_wall_is_fresh(const struct peers *peers, const struct peer *peer)
{
    return peer->wall.bounds.known && peer->wall.asked_ms >= peers->time.asked_ms;
}

void peer_clock_sample(struct peers *peers, struct peer *peer, const struct message *answer,
                       uint64_t asked_ms)
{
    assert(answer->kind == MESSAGE_HELLO || answer->kind == MESSAGE_PONG);
    round_trip_add(&peer->round_trip, peers->env->now_ms - asked_ms);
    slowness_sample(peers, peer, (peers->env->now_ms - asked_ms) * 1000);
    if (answer->clock_ms)
        remote_clock_sample(&peer->clock, answer->clock_ms, asked_ms, peers->env->now_ms);
    if (answer->wall_ms == 0 || !peer_wall_is_fresh(peers, peer))
        peer->wall.bounds = (struct remote_clock){0};
    if (answer->wall_ms == 0)
        return;
    remote_clock_sample(&peer->wall.bounds, answer->wall_ms, asked_ms, peers->env->now_ms);
    peer->wall.asked_ms = asked_ms;
    peer->wall.has_time = answer->time_ms != 0;
    peer->wall.time_ahead_ms = (int64_t)(answer->time_ms - answer->wall_ms);
    compare_wall(peers, peer);
    if (peers->time.agreed)
        peers->time.update_ms = peers->env->now_ms; /* one update for all answers of a tick */
    else
        cluster_time_update(peers);
}

/* A loop whose wall clock differs from the cluster's time samples its peers more often, because
 * their clocks may be about to change too. */
bool peer_clock_due(const struct peers *peers, const struct peer *peer)
{
    const struct cluster_time *time = &peers->time;
    const int64_t off_ms = (time->own_offset_us - time->offset_us) / 1000;
    const bool unsettled = !time->agreed || MAX(off_ms, -off_ms) > DIFFERS_MS;

    if (remote_clock_due(&peer->clock, peers->env->now_ms))
        return true;
    return peer->wall.bounds.known &&
           (!peer_wall_is_fresh(peers, peer) ||
            (unsettled && peers->env->now_ms >= peer->wall.asked_ms + UNSETTLED_ASK_MS));
}

struct peer_wall peer_wall(const struct peer *peer)
{
    return peer && peer->interactive.greeted && peer->wall.bounds.known ? peer->wall
                                                                        : (struct peer_wall){0};
}
