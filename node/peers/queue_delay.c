/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures the network's queue to and from each other region. A pong carries the peer's clock, so a
 * probe yields a time for each direction. Whatever exceeds the recent minimum of that time was
 * spent in a queue. The clocks need not agree for that. */
#include "node/peers/private.h"

enum {
    BUSY_BYTES = 16 << 10, /* after this many bytes, the next tick sends a probe */
    USED_MS = 150,         /* the time between probes while fewer bytes cross */
    IDLE_MS = 1000,
    OPEN_MAX = 8, /* the most unanswered probes to one peer */
    /* A minimum delay expires after PATH_PERIODS periods, because routes change and clocks
     * drift. */
    PERIOD_MS = 10000,
    TARGET_MS_MIN = 15,
    EMPTY_MS = 1,   /* a delay this short is no queue, because clocks count whole milliseconds */
    DRAIN_MS = 100, /* a flow sends less for this long plus two round trips (see `drains`) */
};

/* Returns the smallest recent sample, so that one busy peer or lost packet is not taken for a
 * queue. */
uint64_t path_queue_ms(const struct path *path, enum path_direction direction)
{
    uint32_t least_ms = UINT32_MAX;

    for (unsigned i = 0; i < PATH_SAMPLES; i++)
        least_ms = MIN(least_ms, path->queue_ms[direction][i]);
    return least_ms;
}

uint64_t path_target_ms(const struct path *path, const struct flow *flow)
{
    const uint64_t repair_ms = MAX(path->round_trip_ms / 5, TARGET_MS_MIN);

    return repair_ms * (flow == &path->awaited ? 5 : flow == &path->alone ? 4 : 2) / 2;
}

/* Whether the flow should send less for a moment, to empty the network's queue. A standing queue
 * would be mistaken for the minimum delay, and keep growing. All nodes drain at the same Unix
 * time. */
static bool drains(const struct peers *peers, const struct path *path, const struct flow *flow)
{
    return peers->env->wall_ms % PERIOD_MS < 2 * path->round_trip_ms + DRAIN_MS &&
           flow->empty_ms + PERIOD_MS / 2 < peers->env->now_ms;
}

uint64_t path_window(const struct peers *peers, const struct path *path, const struct flow *flow)
{
    if (!drains(peers, path, flow))
        return flow->window;
    return flow->window / (flow == &path->repair ? 4 : 2);
}

/* Returns the peer to probe next, taking turns among the region's first usable peers. Returns NULL
 * if there is none. */
static struct peer *next_probed(const struct peers *peers, unsigned region)
{
    const struct layout *layout = peers->cluster->layout;
    struct peer *found[PATH_PROBED];
    unsigned count = 0;

    for (unsigned i = 0; i < layout->member_count && count < PATH_PROBED; i++) {
        struct peer *peer = layout->members[i].region == region
                                ? peer_for_partition(peers, i, peers->env->config.loop)
                                : NULL;

        if (peer_usable(peer) && peer->bases.open < OPEN_MAX)
            found[count++] = peer;
    }
    return count > 0 ? found[peers->paths[region].probes % count] : NULL;
}

void probes_tick(struct peers *peers, unsigned region)
{
    struct path *path = &peers->paths[region];
    struct message ping = {.kind = MESSAGE_PING, .flags = MESSAGE_PROBE};
    const bool seeks_base = drains(peers, path, &path->repair) || drains(peers, path, &path->alone);
    struct peer *peer;

    if (path->unprobed_bytes < BUSY_BYTES && (!seeks_base) &&
        peers->env->now_ms < path->probed_ms + (path->unprobed_bytes ? USED_MS : IDLE_MS))
        return;
    path->probed_ms = peers->env->now_ms;
    path->unprobed_bytes = 0;
    path->probes++;
    peer = next_probed(peers, region);
    if (peer && lane_call(peers, &peer->interactive, (struct call_for){.kind = CALL_PATH_PROBE},
                          &ping, (struct after){0}))
        peer->bases.open++;
}

/* Subtracts from each time its recent minimum, which leaves the time spent in queues. Returns the
 * shortest round trip. */
static uint64_t subtract_bases(struct probe_bases *bases, uint64_t now_ms,
                               int64_t took_ms[static PATH_BOTH + 1])
{
    const uint64_t period = now_ms / PERIOD_MS + 1;
    int64_t base_ms = 0;

    for (unsigned i = 0; i <= PATH_BOTH; i++) {
        int64_t *least_ms = bases->ms[i];

        for (unsigned k = PATH_PERIODS; period != bases->period && k-- > 0;)
            least_ms[k] = k > 0 && bases->period ? least_ms[k - 1] : took_ms[i];
        base_ms = least_ms[0] = MIN(least_ms[0], took_ms[i]);
        for (unsigned k = 1; k < PATH_PERIODS; k++)
            base_ms = MIN(base_ms, least_ms[k]);
        took_ms[i] -= base_ms;
    }
    bases->period = period;
    return MIN((uint64_t)base_ms, ROUND_TRIP_MS_MAX);
}

/* Adjusts the flow's window to the latest probe. `sent` is NULL for repair, whose window always
 * counts as in use. */
static void adjust(const struct path *path, struct flow *flow, const struct passages *sent,
                   enum path_direction direction, struct flow_sample sample)
{
    const uint64_t latest_ms = path->queue_ms[direction][path->samples % PATH_SAMPLES];

    if (latest_ms <= EMPTY_MS)
        flow->empty_ms = sample.now_ms;
    sample.queue_ms = path_queue_ms(path, direction);
    sample.target_ms = path_target_ms(path, flow);
    sample.may_grow = latest_ms < sample.target_ms &&
                      (!sent || 3 * sent->bytes >= 2 * flow->window || flow->window < flow->first);
    flow_adjust(flow, sample);
}

void probe_answered(struct peers *peers, struct peer *peer, uint64_t asked_ms, uint64_t told_ms)
{
    const uint64_t now_ms = peers->env->now_ms;
    int64_t took_ms[] = {[PATH_OUT] = (int64_t)(told_ms - asked_ms),
                         [PATH_IN] = (int64_t)(now_ms - told_ms),
                         [PATH_BOTH] = (int64_t)(now_ms - asked_ms)};
    struct path *path = peer->path;
    struct flow_sample sample = {.now_ms = now_ms};

    if (!path)
        return;
    path->round_trip_ms = sample.round_trip_ms = subtract_bases(&peer->bases, now_ms, took_ms);
    sample.passed_ms = now_ms - path->sampled_ms;
    path->sampled_ms = now_ms;
    path->samples++;
    for (unsigned i = 0; i <= PATH_BOTH; i++)
        path->queue_ms[i][path->samples % PATH_SAMPLES] =
            (uint32_t)MIN(took_ms[i], took_ms[PATH_BOTH]);
    adjust(path, &path->repair, NULL, PATH_IN, sample);
    adjust(path, &path->served, NULL, PATH_OUT, sample);
    adjust(path, &path->alone, &path->alone_sent, PATH_OUT, sample);
    adjust(path, &path->awaited, &path->awaited_sent,
           path->reply_bytes > PATH_SMALL_BYTES ? PATH_BOTH : PATH_OUT, sample);
}
