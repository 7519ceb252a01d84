/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how much work a loop may have in progress: its *window*. Requests beyond it wait in
 * queueing.c, where they can still be reordered and dropped.
 *
 * Whether processors, disks or links are the bottleneck, too much work in progress shows as
 * latency. So the window follows the latency of begun requests, round by round, as TCP Vegas does
 * (Brakmo, Peterson, 1995). Above a target the window is cut, and otherwise it grows while requests
 * wait for it. Two kinds of delay are no sign of overload, and must not keep the window small:
 *
 * - A slow sync or a distant zone delays a request however few others there are. That latency is
 *   the *base*, and the target lies above it.
 * - A request may be stuck behind a peer that has frozen. Once newer ones overtake it, it no longer
 *   counts as in progress. Only successes are measured. */
#pragma once

#include "proto/base/base.h"

enum overload_limits {
    WINDOW_MIN = 8, /* windows count weights, and a small request weighs 1 */
    WINDOW_FIRST = 256,
    WINDOW_MAX = 1 << 20,
    WINDOW_WEIGHT_BYTES = 4 << 10, /* so many bytes add 1 to the weight of a request */
    WINDOW_TARGET_US = 150000,     /* the lowest target */
    WINDOW_ROUND_US = 100000,
    OVERLOAD_REMEMBERED_US = 100000,
};

/* A request's part of a window. */
struct window_share {
    uint64_t begun_us;
    uint32_t weight, generation;
};

struct window {
    uint64_t size, used;
    uint64_t latency_us; /* the mean of the last round */
    uint64_t base_us, target_us;
    uint64_t cut_us; /* when it was last cut; earlier requests say nothing about the new size */
    unsigned least_rounds; /* rounds in a row that have begun with WINDOW_MIN */
    bool was_cut;          /* by the last round */

    /* `used` has two generations of requests. When a third begins, the oldest is forgotten. */
    uint32_t generation;
    uint64_t generation_us, used_by[2];
    uint64_t moved_us; /* when a request last succeeded, or `probes` grew */
    uint64_t probes;   /* weight that may be in progress beyond `size` */
    bool overtaken;    /* a request of the newer generation has succeeded within the target */

    struct window_round {
        uint64_t begun_us, first_us; /* its beginning, and its first success */
        uint64_t peak;               /* the most weight in progress */
        uint64_t successes;
        uint64_t measured, latencies_us, timeouts_ms,
            syncs_us; /* sums over those; the first is of weights */
        bool full;    /* a request had to wait */
    } round;
};

void window_init(struct window *window);
bool window_make_room(struct window *window, uint64_t now_us); /* for window_has_room */
void window_end_round(struct window *window, uint64_t now_us); /* for window_measure */
/* Notes that a request which began at `begun_us` has failed for lack of time. */
void window_note_timeout(struct window *window, uint64_t begun_us, uint64_t now_us);

/* Whether another request may begin. Ask only on behalf of one, because a refusal lets the window
 * grow. */
static inline bool window_has_room(struct window *window, uint64_t now_us)
{
    return window->used < window->size || window_make_room(window, now_us);
}

static inline uint32_t window_weight(uint64_t bytes)
{
    return 1 + (uint32_t)(bytes / WINDOW_WEIGHT_BYTES);
}

static inline struct window_share window_enter(struct window *window, uint32_t weight,
                                               uint64_t now_us)
{
    window->used += weight;
    window->used_by[window->generation % 2] += weight;
    window->round.peak = MAX(window->round.peak, window->used);
    return (struct window_share){now_us, weight, window->generation};
}

/* For a request that has turned out to be heavier. */
void window_reweigh(struct window *window, struct window_share *share, uint32_t weight);

static inline void window_leave(struct window *window, const struct window_share *share)
{
    if (window->generation - share->generation > 1)
        return;
    assert(window->used_by[share->generation % 2] >= share->weight);
    window->used -= share->weight;
    window->used_by[share->generation % 2] -= share->weight;
}

/* Measures a request that has succeeded. `syncs_us` of its latency may be due to syncs. */
static inline void window_measure(struct window *window, const struct window_share *share,
                                  uint32_t timeout_ms, uint64_t syncs_us, uint64_t now_us)
{
    window->moved_us = now_us;
    window->overtaken |=
        share->generation == window->generation && now_us - share->begun_us < window->target_us;
    if (share->begun_us < window->cut_us)
        return;
    if (window->round.successes++ == 0)
        window->round.first_us = now_us;
    window->round.measured += share->weight;
    window->round.latencies_us += now_us - share->begun_us;
    window->round.timeouts_ms += timeout_ms;
    window->round.syncs_us += syncs_us;
    if (now_us >= window->round.begun_us + WINDOW_ROUND_US)
        window_end_round(window, now_us);
}

/* `refused_us`: when a client was last refused at once with `overloaded`; 0: never. */
bool overload_refused_lately(uint64_t refused_us, uint64_t now_us);
