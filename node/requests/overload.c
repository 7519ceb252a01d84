/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/overload.h"

enum {
    /* A round with few successes ends this many target latencies after its first success. */
    ROUND_TARGETS_MAX = 3,
    /* With at most this much work in progress, a long latency is not due to load. */
    FEW = 2 * WINDOW_MIN,
    PROBES = 16,
    TIMEOUT_CUT = 4, /* divides the window when nothing succeeds */
};

void window_init(struct window *window)
{
    *window = (struct window){.size = WINDOW_FIRST, .target_us = WINDOW_TARGET_US};
}

static void begin_round(struct window *window, uint64_t size, bool is_cut, uint64_t now_us)
{
    window->size = MIN(MAX(size, (uint64_t)WINDOW_MIN), (uint64_t)WINDOW_MAX);
    window->was_cut = is_cut;
    window->least_rounds = window->size == WINDOW_MIN ? window->least_rounds + 1 : 0;
    if (is_cut)
        window->cut_us = now_us;
    window->round = (struct window_round){.begun_us = now_us, .peak = window->used};
}

void window_reweigh(struct window *window, struct window_share *share, uint32_t weight)
{
    if (weight <= share->weight || share->generation != window->generation)
        return;
    (void)window_enter(window, weight - share->weight, share->begun_us);
    share->weight = weight;
}

static bool was_idle(const struct window_round *round)
{
    return !round->full && round->peak <= WINDOW_MIN;
}

/* Updates the base latency and the target from the round that has ended.
 *
 * The base rises only if hardly anything was in progress, or if the window has been at its minimum
 * for more than one round. One round is not enough, because right after a cut the latency may still
 * come from earlier work.
 *
 * The target is twice the base. It is less if timeouts are short, because the load from other nodes
 * can make the base look too high. It leaves a request half of its timeout, but is never below
 * WINDOW_TARGET_US. */
static void take_latency(struct window *window)
{
    const struct window_round *round = &window->round;
    const uint64_t latency_us = round->latencies_us / round->successes;
    const uint64_t timeout_us = round->timeouts_ms * 1000 / round->successes;
    uint64_t base_us;

    if (latency_us < window->base_us)
        window->base_us = latency_us;
    else if (round->peak <= FEW || window->least_rounds > 1)
        window->base_us = (window->base_us + latency_us) / 2;
    base_us = MAX(window->base_us, round->syncs_us / round->successes);
    window->latency_us = latency_us;
    window->target_us = MIN(base_us + MIN(base_us, timeout_us / 8), timeout_us / 2);
    window->target_us = MAX(window->target_us, (uint64_t)WINDOW_TARGET_US);
}

/* Whether the round has measured enough requests to end. The first requests to succeed are the
 * quickest, so the mean latency is too low until many have succeeded. */
static bool is_measured(const struct window *window, uint64_t now_us)
{
    const struct window_round *round = &window->round;

    return 2 * round->measured >= MIN(window->size, round->peak) ||
           now_us >= round->first_us + ROUND_TARGETS_MAX * window->target_us;
}

/* Returns the next size of the window: the work that was in progress, scaled by the ratio of the
 * desired latency to the measured one. Growth aims a little above the target, and a cut well below
 * it. So a full window is cut again and again, which reveals a base that has been overestimated. */
static uint64_t next_size(const struct window *window, bool cuts)
{
    const struct window_round *round = &window->round;
    const uint64_t aim_us = cuts ? window->target_us / 2 : window->target_us * 5 / 4;
    const uint64_t size = MIN(window->size, round->peak) * aim_us / (window->latency_us + 1);

    return was_idle(round) ? window->size : MIN(size, window->size * (round->full ? 2 : 1));
}

void window_end_round(struct window *window, uint64_t now_us)
{
    const struct window_round *round = &window->round;
    const uint64_t before_us = window->latency_us;
    bool cuts;

    assert(round->successes > 0);
    if (!is_measured(window, now_us))
        return;
    take_latency(window);
    cuts = window->latency_us > window->target_us && !was_idle(round);
    /* If the latency is already falling after the last cut, do not cut again. */
    if (cuts && window->was_cut && window->latency_us < before_us)
        begin_round(window, window->size, false, now_us);
    else
        begin_round(window, next_size(window, cuts), cuts, now_us);
}

/* A round without successes measures no latency, so only timeouts can show that the window is far
 * too large. */
void window_note_timeout(struct window *window, uint64_t begun_us, uint64_t now_us)
{
    if (begun_us < window->cut_us || now_us < window->round.begun_us + window->target_us)
        return;
    if (window->round.successes > 0)
        window_end_round(window, now_us);
    else if (!was_idle(&window->round))
        begin_round(window, window->size / TIMEOUT_CUT, true, now_us);
}

/* Stops counting old requests as in progress once newer ones have overtaken them, because they are
 * then stuck and not merely queued. If nothing succeeds at all, it admits a few extra requests to
 * see whether those overtake. */
static void forget_stuck(struct window *window, uint64_t now_us)
{
    uint64_t *older = &window->used_by[(window->generation + 1) % 2];
    const uint64_t period_us = window->target_us * 3 / 2;

    if (now_us < window->generation_us + period_us)
        return;
    if (*older == 0 || window->overtaken) {
        window->used -= *older;
        *older = window->probes = 0;
        window->overtaken = false;
        window->generation++;
        window->generation_us = now_us;
    } else if (now_us >= window->moved_us + period_us) {
        window->probes += PROBES;
        window->moved_us = now_us;
    }
}

/* Whether a whole window's worth of requests has succeeded with a latency far below the target. The
 * window then grows at once, so a burst need not wait for the end of the round. */
static bool is_far_too_small(const struct window *window)
{
    const struct window_round *round = &window->round;

    return round->measured >= window->size && window->latency_us < window->target_us / 4 &&
           round->latencies_us < round->successes * window->target_us / 4;
}

bool window_make_room(struct window *window, uint64_t now_us)
{
    if (is_far_too_small(window))
        begin_round(window, 2 * window->size, false, now_us);
    window->round.full = true;
    forget_stuck(window, now_us);
    return window->used < window->size + window->probes;
}

bool overload_refused_lately(uint64_t refused_us, uint64_t now_us)
{
    return refused_us > 0 && now_us < refused_us + OVERLOAD_REMEMBERED_US;
}
