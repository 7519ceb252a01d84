/* SPDX-License-Identifier: Apache-2.0 */
#include "node/peers/flow.h"

enum {
    WINDOW_MIN = 2 << 10,
    STEP_BYTES = 1 << 9, /* added in each round, so that small windows catch up with large ones */
    ROUND_MS_MIN = 50,   /* the shortest round, because samples come no faster */
    CALM_ROUNDS = 5,     /* after this many rounds without a queue, growth speeds up ... */
    FASTER_PERCENT = 4,  /* ... by this percentage in each further round, ... */
    FAST_PERCENT = 32,   /* ... up to this much per round */
    SMOOTHING_MS = 100,  /* the rate is averaged over this time plus a round trip */
    PEAK_MS = 2000,      /* the time in which the peak rate fades */
    SERVICE_MS = 200,    /* how long the other region may take to answer */
    PAUSE_MS_MAX = 1000,
};

struct flow flow_new(uint64_t first)
{
    return (struct flow){.first = first, .window = first};
}

/* Allows three round trips, which TCP may need after it has lost a packet. */
uint64_t flow_horizon_ms(uint64_t round_trip_ms)
{
    return 3 * round_trip_ms + SERVICE_MS;
}

/* The initial window, plus the bytes that the recent peak rate delivers in `ms`. */
static uint64_t window_for(const struct flow *flow, uint64_t ms)
{
    return flow->first + flow->peak_per_s * ms / 1000;
}

void flow_tick(struct flow *flow, uint64_t passed_ms, uint64_t round_trip_ms)
{
    const uint64_t smoothing_ms = SMOOTHING_MS + round_trip_ms;

    flow->bytes_per_s =
        (flow->bytes_per_s * smoothing_ms + flow->delivered * 1000) / (smoothing_ms + passed_ms);
    flow->peak_per_s = MAX(flow->bytes_per_s, flow->peak_per_s * PEAK_MS / (PEAK_MS + passed_ms));
    flow->delivered = 0;
    flow->window = MIN(flow->window, window_for(flow, flow_horizon_ms(round_trip_ms)));
}

static uint64_t round_ms_of(uint64_t round_trip_ms)
{
    return MAX(round_trip_ms, ROUND_MS_MIN);
}

/* The percentage by which the window may grow per round while the network has no queue. */
static uint64_t calm_percent(const struct flow *flow, uint64_t now_ms, uint64_t round_trip_ms)
{
    const uint64_t rounds = (now_ms - flow->queued_ms) / round_ms_of(round_trip_ms);

    if (flow->queued_ms == 0)
        return FAST_PERCENT;
    return MIN((rounds - MIN(rounds, CALM_ROUNDS)) * FASTER_PERCENT, FAST_PERCENT);
}

bool flow_is_calm(const struct flow *flow, uint64_t now_ms, uint64_t round_trip_ms)
{
    return calm_percent(flow, now_ms, round_trip_ms) > 0;
}

/* If the delivery rate does not rise with the window, the extra bytes only wait in the kernel. */
bool flow_has_kept_up(const struct flow *flow, uint64_t round_trip_ms)
{
    return flow->window <= window_for(flow, 2 * round_trip_ms + SMOOTHING_MS);
}

/* Cuts the window to the part in use, and then shrinks it further. Per round trip, it loses twice
 * the bytes that cause the excess delay, but at most a third. */
static void shrink(struct flow *flow, struct flow_sample sample, uint64_t round_ms)
{
    const uint64_t took_ms = round_ms + sample.queue_ms;
    const uint64_t used = MIN(flow->window, window_for(flow, took_ms));
    const uint64_t excess = used * 2 * (sample.queue_ms - sample.target_ms) / took_ms;

    flow->window = MAX(used - MIN(excess, used / 3) * sample.passed_ms / round_ms,
                       MAX(flow->least, WINDOW_MIN));
}

/* In each round, the window gains half of the bytes that would bring the delay up to the target. */
static void grow(struct flow *flow, struct flow_sample sample, uint64_t round_ms)
{
    const uint64_t most = window_for(flow, flow_horizon_ms(sample.round_trip_ms));
    uint64_t gain =
        flow->window * (sample.target_ms - sample.queue_ms) / (round_ms + sample.target_ms) / 2;

    if (flow_has_kept_up(flow, sample.round_trip_ms))
        gain =
            MAX(gain, flow->window * calm_percent(flow, sample.now_ms, sample.round_trip_ms) / 100);
    flow->window = MIN(flow->window + (gain + STEP_BYTES) * sample.passed_ms / round_ms, most);
}

void flow_adjust(struct flow *flow, struct flow_sample sample)
{
    const uint64_t round_ms = round_ms_of(sample.round_trip_ms);

    sample.passed_ms = MIN(sample.passed_ms, round_ms);
    if (2 * sample.queue_ms >= sample.target_ms)
        flow->queued_ms = sample.now_ms;
    if (sample.queue_ms >= sample.target_ms)
        shrink(flow, sample, round_ms);
    else if (sample.may_grow)
        grow(flow, sample, round_ms);
}

uint64_t flow_pause_ms(const struct flow *flow, uint64_t bytes, uint64_t round_trip_ms)
{
    return bytes > flow->window
               ? MIN((bytes - flow->window) * round_trip_ms / flow->window, PAUSE_MS_MAX)
               : 0;
}
