/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/private.h"

#include <inttypes.h>
#include <stdlib.h>

enum {
    AGREE_US = 500000,    /* clocks this close together confirm each other */
    DISPUTE_US = 5000000, /* if two clocks are further apart, one is surely wrong */
    UPDATE_MS = 1000,
};

/* Lower and upper bounds on the offsets of the members' wall clocks. The two arrays are sorted
 * independently. */
struct clocks {
    int64_t least_us[LAYOUT_MEMBERS_MAX], most_us[LAYOUT_MEMBERS_MAX];
    unsigned count, members;
    const struct peer *teller; /* a member that reports an agreed cluster time, or NULL */
    bool awaited, some_away;
};

/* The bounds are widened by 1 ms, because times in messages are rounded down. */
static int64_t least_us(const struct peer *peer)
{
    return (peer->wall.bounds.ahead_min_ms - 1) * 1000;
}

static int64_t most_us(const struct peer *peer)
{
    return (peer->wall.bounds.ahead_max_ms + 1) * 1000;
}

static void add_member(const struct peers *peers, const struct member_peers *loops,
                       struct clocks *clocks)
{
    const struct peer *latest = NULL;
    bool answers = false, untried = false;

    for (unsigned loop = 0; loop < loops->loops; loop++) {
        const struct peer *peer = loops->at[loop];

        untried |= peer ? peer_untried(peer) : loops->loops == 1;
        if (!peer_usable(peer))
            continue;
        answers = true;
        if (peer_wall_is_fresh(peers, peer) &&
            (!latest || peer->wall.asked_ms > latest->wall.asked_ms))
            latest = peer;
    }
    clocks->some_away |= !answers;
    clocks->awaited |= !latest && (answers || untried);
    if (!latest)
        return;
    clocks->least_us[clocks->count] = least_us(latest);
    clocks->most_us[clocks->count++] = most_us(latest);
    if (latest->wall.has_time)
        clocks->teller = latest;
}

static int compare_offsets(const void *a, const void *b)
{
    const int64_t *left = a, *right = b;

    return (*left > *right) - (*left < *right);
}

static void gather(const struct peers *peers, struct clocks *clocks)
{
    const struct layout *layout = peers->cluster->layout;

    for (unsigned i = 0; i < layout->member_count; i++) {
        if (layout->members[i].removed)
            continue;
        assert(clocks->members < ARRAY_SIZE(clocks->least_us));
        clocks->members++;
        if (layout->members[i].id == peers->env->config.node_id) {
            clocks->least_us[clocks->count] = peers->time.own_offset_us;
            clocks->most_us[clocks->count++] = peers->time.own_offset_us;
        } else {
            add_member(peers, &peers->by_member[i], clocks);
        }
    }
    qsort(clocks->least_us, clocks->count, sizeof(int64_t), compare_offsets);
    qsort(clocks->most_us, clocks->count, sizeof(int64_t), compare_offsets);
}

/* Moves the offset as little as possible, so that fewer than `needed` clocks are surely ahead of
 * it, and fewer than `needed` surely behind it. */
static int64_t nearest_allowed(const struct clocks *clocks, unsigned needed, int64_t offset_us)
{
    return MIN(MAX(offset_us, clocks->least_us[clocks->count - needed]),
               clocks->most_us[needed - 1]);
}

/* A lower bound on the distance between the `needed`-th earliest clock and the `needed`-th latest.
 * If `needed` is a majority of the members, the right time lies between those two. */
static int64_t spread_us(const struct clocks *clocks, unsigned needed)
{
    return clocks->least_us[needed - 1] - clocks->most_us[clocks->count - needed];
}

/* Returns the lower bound of the median clock, for a loop whose own time is wrong. A remote clock
 * is known only within a round trip, and erring early keeps values from expiring too soon. */
static int64_t early_median_us(const struct clocks *clocks)
{
    return clocks->least_us[(clocks->count - 1) / 2];
}

static int64_t fit_offset_to_peer_time(const struct clocks *clocks, int64_t offset_us)
{
    const struct peer *teller = clocks->teller;
    const int64_t least = least_us(teller) + (teller->wall.time_ahead_ms - 1) * 1000,
                  most = most_us(teller) + (teller->wall.time_ahead_ms + 1) * 1000;

    return offset_us >= least && offset_us <= most ? offset_us
                                                   : MIN(MAX(early_median_us(clocks), least), most);
}

/* Guesses the time after a start, until a majority agrees: the median of the clocks heard so far.
 * Of two middle clocks it takes the earlier, so that no value expires too soon. */
static int64_t guess(struct peers *peers, const struct clocks *clocks)
{
    struct cluster_time *time = &peers->time;
    const unsigned needed = clocks->count / 2 + 1;

    peers->env->wall_uncertainty_ms = clocks->count > 1 ? 0 : UINT64_MAX;
    if (clocks->count == 0)
        return time->own_offset_us;
    if (spread_us(clocks, needed) > DISPUTE_US)
        time->disputed_ms = (uint64_t)spread_us(clocks, needed) / 1000;
    return MIN(nearest_allowed(clocks, needed, time->own_offset_us),
               clocks->most_us[clocks->count - needed]);
}

static int64_t agree(struct peers *peers, const struct clocks *clocks, unsigned majority)
{
    struct cluster_time *time = &peers->time;
    const bool most_agree = clocks->count >= majority && spread_us(clocks, majority) <= AGREE_US;
    const int64_t offset_us = time->known ? time->offset_us : time->own_offset_us;

    if (!clocks->teller && !most_agree)
        return time->known ? offset_us : guess(peers, clocks);
    time->known = time->agreed = true;
    peers->env->wall_uncertainty_ms = 0;
    peers->env->facts_changed = true;
    if (clocks->teller)
        return fit_offset_to_peer_time(clocks, offset_us);
    return offset_us > clocks->most_us[majority - 1] ? early_median_us(clocks) : offset_us;
}

static bool is_step(int64_t from_us, int64_t to_us)
{
    return MAX(to_us - from_us, from_us - to_us) > TIME_STEP_US;
}

static void move_to(struct peers *peers, int64_t offset_us)
{
    struct env *env = peers->env;

    if (is_step(peers->time.offset_us, offset_us) && env->config.loop == 0) {
        effects_log(env->effects, LOG_INFO,
                    "time-set by_ms=%" PRId64 " own_clock_ahead_ms=%" PRId64
                    " hint=\"this node follows the clocks of most members\"",
                    (offset_us - peers->time.offset_us) / 1000,
                    (peers->time.own_offset_us - offset_us) / 1000);
    }
    env->facts_changed |= offset_us / 1000 != peers->time.offset_us / 1000;
    peers->time.offset_us = offset_us;
    env->wall_us = env->now_us + (uint64_t)offset_us;
    env->wall_ms = env->wall_us / 1000;
}

void cluster_time_update(struct peers *peers)
{
    struct cluster_time *time = &peers->time;
    const uint64_t now_ms = peers->env->now_ms;
    const bool was_agreed = time->agreed;
    struct clocks clocks = {0};
    int64_t offset_us;
    unsigned majority;

    if (!peers->by_member)
        return;
    gather(peers, &clocks);
    majority = clocks.members / 2 + 1;
    time->disputed_ms = 0;
    offset_us = was_agreed ? time->offset_us : agree(peers, &clocks, majority);
    if (time->agreed && clocks.count >= majority)
        offset_us = nearest_allowed(&clocks, majority, offset_us);
    /* Ask the members again before the time jumps. Old answers could form a majority of clocks that
     * were never wrong at the same moment. */
    if (was_agreed && is_step(time->offset_us, offset_us) &&
        now_ms > time->asked_ms + TIME_ANSWERS_MS)
        time->asked_ms = now_ms;
    else
        move_to(peers, offset_us);
    time->awaited = !time->agreed && clocks.awaited;
    time->some_away = clocks.some_away;
    time->update_ms = time->agreed ? now_ms + UPDATE_MS : now_ms;
    peers->env->wall_is_known = time->known;
}

/* A step of the wall clock may be the only sign that a hypervisor paused the monotonic clock. A
 * stall adds to the time's uncertainty, because only this machine has measured its length. */
void cluster_time_disturbed(struct cluster_time *time, struct env *env, uint64_t now_us,
                            int64_t own_offset_us)
{
    if (!time->known) {
        time->offset_us = own_offset_us;
        env->wall_uncertainty_ms = UINT64_MAX;
    } else if (now_us > env->now_us + TIME_STALL_US) {
        env->wall_uncertainty_ms += (now_us - env->now_us) / 1000;
    }
    time->asked_ms = time->update_ms = now_us / 1000;
    time->agreed = false;
    time->awaited = true;
}

void cluster_time_tell(const struct peers *peers, struct message *message)
{
    const struct env *env = peers->env;

    message->clock_ms = env->now_ms;
    message->wall_ms = (env->now_us + (uint64_t)peers->time.own_offset_us) / 1000;
    message->time_ms = peers->time.agreed ? env->wall_ms : 0;
}
