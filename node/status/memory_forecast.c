/* SPDX-License-Identifier: Apache-2.0
 *
 * Estimates how long a loop's memory lasts while purging waits. The keys that a region writes
 * during a cut arrive afterwards, and nothing is known about them before. So the estimate takes
 * the larger of two guesses: each such region adds keys as fast as one that answers, or the
 * cluster adds keys as fast as before the cut. */
#include "node/status/status.h"

/* The regions that serve and have no member that answers, for each one that does answer. */
static double share_away(const struct node *node)
{
    const struct layout *layout = node->cluster.layout;
    unsigned serving = 0, answering = 1U << node->cluster.region;

    if (!layout || layout->region_count == 1)
        return 0;
    for (unsigned i = 0; i < layout->region_count; i++)
        serving |= (unsigned)epoch_region_serves(node->cluster.epoch, i) << i;
    for (unsigned i = 0; i < layout->member_count; i++) {
        const unsigned region = 1U << layout->members[i].region;

        if (!(answering & region) && peer_usable(peer_of(&node->peers, layout->members[i].id)))
            answering |= region;
    }
    return (double)__builtin_popcount(serving & ~answering) / __builtin_popcount(answering);
}

/* Rises by one with each key that a client adds. Fetched keys and purges do not change it. */
static uint64_t keys_added(const struct node *node, uint64_t keys)
{
    return UINT64_MAX / 2 + keys + node->env.counters.purged - node->env.counters.repair_records;
}

void memory_forecast_tick(struct node *node, bool purging_waits)
{
    struct memory_forecast *forecast = &node->forecast;
    const uint64_t now_ms = node->env.now_ms;
    struct store_status store;

    store_status(node->replica.store, &store);
    forecast->share_away = share_away(node);
    if (forecast->share_away <= 0) {
        forecast->connected_ms = now_ms;
        growth_note(&forecast->connected, now_ms, keys_added(node, store.keys));
        forecast->connected_rate =
            growth_rate(&forecast->connected, now_ms, keys_added(node, store.keys));
    } else if (forecast->connected_ms == 0) {
        forecast->connected_ms = now_ms;
    }
    if (purging_waits || forecast->share_away > 0)
        growth_note(&forecast->waiting, now_ms, store.keys);
    else
        forecast->waiting = (struct growth){0};
}

/* The claim of the keys reaches memory_max when new ones are refused. */
uint64_t memory_forecast_ms(const struct node *node, uint64_t keys)
{
    enum { KEY_BYTES = 60, KEYS = 1000 }; /* the most that the index takes for a key */
    const struct memory_forecast *forecast = &node->forecast;
    const struct node_config *config = &node->env.config;
    const double rate = growth_rate(&forecast->waiting, node->env.now_ms, keys);
    const double arriving = forecast->share_away > 0
                                ? MAX(rate * forecast->share_away, forecast->connected_rate - rate)
                                : 0;
    uint64_t claimed, room;

    if (config->memory_max == 0)
        return 0;
    claimed = buffer_limits_key_claim(config, store_key_memory(node->replica.store));
    room = (config->memory_max - MIN(claimed, config->memory_max)) * KEYS /
           buffer_limits_key_claim(config, (uint64_t)KEYS * KEY_BYTES);
    return growth_left_ms(rate + arriving,
                          (double)room -
                              arriving * (double)(node->env.now_ms - forecast->connected_ms));
}
