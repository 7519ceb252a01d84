/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a loop is with the data that it must fetch or hand over, and how long the rest takes. */
#include "node/background/private.h"

constexpr int RATE_MS = 10000; /* the rate is an average over about this time */

/* Returns the bytes that have arrived in the partitions that this loop gets in a copying epoch. */
static uint64_t copied_bytes(const struct background *background, const struct merkle_source *tree)
{
    const struct epoch *epoch = background->cluster->epoch;
    const struct node_config *config = &background->env->config;
    const unsigned self = (unsigned)background->cluster->self_member;
    uint64_t bytes = 0;

    for (unsigned p = config->loop; epoch->stage == EPOCH_COPYING && p < config->partitions;
         p += config->loops) {
        if (layout_owns(epoch->to, p, self) && !layout_owns(epoch->from, p, self))
            bytes += tree->sum(tree->context, merkle_partition(epoch->to, p)).bytes;
    }
    return bytes;
}

/* The bytes a second by which the store has lately grown. */
static uint64_t follow_rate(struct fetch_rate *rate, uint64_t bytes, uint64_t now_ms)
{
    const double since_ms = (double)(now_ms - rate->at_ms), kept = RATE_MS / (RATE_MS + since_ms);

    if (rate->at_ms != 0) {
        rate->grown = rate->grown * kept + (double)(bytes - MIN(bytes, rate->bytes));
        rate->took_ms = rate->took_ms * kept + since_ms;
    }
    rate->bytes = bytes;
    rate->at_ms = now_ms;
    return rate->took_ms > 0 ? (uint64_t)(1000 * rate->grown / rate->took_ms) : 0;
}

/* The remaining time is estimated from bytes where these are known, and otherwise from partitions.
 * From another region all partitions arrive in parallel, so none is complete before the end. */
void time_left_report(struct background *background)
{
    const struct merkle_source tree = store_merkle_source(background->replica->store);
    const uint64_t now_ms = background->env->now_ms;
    struct reporting *reporting = &background->reporting;
    uint64_t *own = reporting->own.report.of;
    uint64_t fetching_ms =
        countdown_ms(&reporting->fetching, own[REPORT_BEHIND] + own[REPORT_UNCOPIED], now_ms);

    own[REPORT_COPIED_BYTES] = copied_bytes(background, &tree);
    if (own[REPORT_BEHIND_BYTES] > 0 && own[REPORT_UNCOPIED] + own[REPORT_RECOVERING] > 0) {
        own[REPORT_BYTES_PER_S] = follow_rate(
            &reporting->rate, tree.sum(tree.context, (struct merkle_range){0}).bytes, now_ms);
    } else {
        reporting->rate = (struct fetch_rate){0};
    }
    if (own[REPORT_BYTES_PER_S] > 0)
        fetching_ms = 1 + own[REPORT_BEHIND_BYTES] * 1000 / own[REPORT_BYTES_PER_S];
    own[REPORT_LEFT_MS] =
        fetching_ms + countdown_ms(&reporting->handing_over, own[REPORT_HANDOVER_KEYS], now_ms);
}
