/* SPDX-License-Identifier: Apache-2.0
 *
 * What hellos and pongs tell of a peer's clocks. Its monotonic clock serves for deadlines. Its wall
 * clock is only compared with this node's and reported, because `lww` and expiry depend on both. */
#include "node/peers/private.h"

#include <inttypes.h>

enum { DIFFERS_MS = 500, AGREES_MS = 250 }; /* apart, so that the warning does not flap */

static void compare_wall(struct peers *peers, struct peer *peer, uint64_t told_ms, uint64_t took_ms)
{
    const struct cluster_member *member = cluster_find(peers->cluster, peer->id);
    int64_t least_ms = (int64_t)(told_ms - peers->env->wall_ms),
            most_ms = least_ms + (int64_t)took_ms;
    /* The estimate moves only as far as the sample demands, so a slow answer changes nothing. */
    int64_t offset_ms = MIN(MAX(peer->wall.offset_ms, least_ms), most_ms);
    bool differs = MAX(offset_ms, -offset_ms) > (peer->wall.differs ? AGREES_MS : DIFFERS_MS);

    assert(member); /* a peer is forgotten together with its member */
    if (differs != peer->wall.differs && peers->env->config.loop == 0 && peer->loop == 0) {
        effects_log(
            peers->env->effects, differs ? LOG_WARNING : LOG_INFO,
            "%s peer=%016" PRIx64 " name=%s offset_ms=%" PRId64 "%s",
            differs ? "clock-differs" : "clock-agrees", peer->id, member->meta.name, offset_ms,
            differs ? " hint=\"lww and expiry depend on the clocks: check NTP on both\"" : "");
    }
    peer->wall.offset_ms = offset_ms;
    peer->wall.differs = differs;
}

void peer_clock_sample(struct peers *peers, struct peer *peer, const struct message *answer,
                       uint64_t asked_ms)
{
    assert(answer->kind == MESSAGE_HELLO || answer->kind == MESSAGE_PONG);
    if (answer->clock_ms)
        remote_clock_sample(&peer->clock, answer->clock_ms, asked_ms, peers->env->now_ms);
    peer->wall.known = answer->wall_ms != 0;
    if (peer->wall.known)
        compare_wall(peers, peer, answer->wall_ms, peers->env->now_ms - asked_ms);
}

struct peer_wall peer_wall(const struct peer *peer)
{
    return peer && peer->interactive.greeted && peer->wall.known ? peer->wall
                                                                 : (struct peer_wall){0};
}
