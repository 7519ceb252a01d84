/* SPDX-License-Identifier: Apache-2.0
 *
 * What hellos and pongs tell of a peer's clocks. Its monotonic clock serves for deadlines. Its wall
 * clock is compared with this node's and reported, because `lww` and expiry depend on both. It also
 * confirms that a value has expired, before this node gives up its bytes. */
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
    round_trip_add(&peer->round_trip, peers->env->now_ms - asked_ms);
    if (answer->clock_ms)
        remote_clock_sample(&peer->clock, answer->clock_ms, asked_ms, peers->env->now_ms);
    peer->told_wall_ms = answer->wall_ms;
    peer->told_awake_ms = peers->awake_ms + TICK_LATE_MS; /* the next tick may add that much */
    peer->wall.known = answer->wall_ms != 0;
    if (peer->wall.known)
        compare_wall(peers, peer, answer->wall_ms, peers->env->now_ms - asked_ms);
}

/* Only the time in which this loop ran is added. The length of a suspension comes from this
 * machine's own clock, which may be the wrong one. */
static void add_clock(const struct peers *peers, const struct peer *peer,
                      struct member_clocks *clocks)
{
    const uint64_t wall_ms =
        peer->told_wall_ms + peers->awake_ms - MIN(peer->told_awake_ms, peers->awake_ms);

    if (peer->told_wall_ms == 0)
        return;
    clocks->earliest_ms = clocks->latest_ms ? MIN(clocks->earliest_ms, wall_ms) : wall_ms;
    clocks->latest_ms = MAX(clocks->latest_ms, wall_ms);
}

struct member_clocks member_clocks_now(const struct peers *peers)
{
    const struct layout *layout = peers->cluster->layout;
    struct member_clocks present = {0}, absent = {0};
    bool others = false, some_away = false;

    if (!layout)
        return present;
    for (unsigned i = 0; i < layout->member_count; i++) {
        bool answers = false;

        if (layout->members[i].removed || layout->members[i].id == peers->env->config.node_id)
            continue;
        for (unsigned loop = 0; loop < peers->by_member[i].loops; loop++) {
            const struct peer *peer = peers->by_member[i].at[loop];

            answers |= peer_usable(peer);
            if (peer)
                add_clock(peers, peer, peer_usable(peer) ? &present : &absent);
        }
        others = true;
        some_away |= !answers;
    }
    if (!others)
        return (struct member_clocks){.earliest_ms = UINT64_MAX, .latest_ms = UINT64_MAX};
    present.some_away = absent.some_away = some_away;
    return present.latest_ms ? present : absent;
}

struct peer_wall peer_wall(const struct peer *peer)
{
    return peer && peer->interactive.greeted && peer->wall.known ? peer->wall
                                                                 : (struct peer_wall){0};
}
