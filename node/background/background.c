/* SPDX-License-Identifier: Apache-2.0 */
#include "node/background/private.h"
#include "proto/memory.h"

void background_init(struct background *background, struct replica *replica,
                     const struct loop_status *loops)
{
    *background =
        (struct background){.env = replica->env,
                            .cluster = replica->cluster,
                            .peers = replica->peers,
                            .replica = replica,
                            .loops = loops,
                            .partners = mem_alloc(LAYOUT_MEMBERS_MAX * sizeof(struct partner))};
}

/* One batch a tick at most, and none while the budget is booked further ahead. */
static void scrub(struct background *background)
{
    uint64_t bytes;

    if (background->env->phase != NODE_SERVING || background->replica->disk_failed ||
        background->env->now_ms < background->scrub_ms)
        return;
    bytes = store_scrub(background->replica->store, budget_bytes(&background->env->budget),
                        background->env->effects);
    if (bytes > 0) {
        background->scrub_ms =
            background->env->now_ms +
            budget_spend(&background->env->budget, background->env->now_ms, 1, bytes);
    }
}

void background_tick(struct background *background, uint64_t gap_ms)
{
    const struct counters *counters = &background->env->counters;

    assert(background->replica->store);
    budget_tick(&background->env->budget, background->env->now_ms,
                counters->gets + counters->puts + counters->deletes +
                    background->replica->peer_requests);
    hint_redirect_tick(background);
    hint_delivery_tick(background);
    anti_entropy_tick(background, gap_ms);
    purging_tick(background);
    reclaiming_wake(background);
    scrub(background);
    survey_tick(background);
}

uint64_t background_wake_ms(const struct background *background)
{
    const uint64_t freeing_ms = MIN(purging_wake_ms(background), reclaiming_wake_ms(background));

    return MIN(MIN(anti_entropy_wake_ms(background), freeing_ms),
               MIN(hint_delivery_wake_ms(background), handover_wake_ms(background)));
}

void background_wake(struct background *background)
{
    anti_entropy_wake(background);
    handover_wake(background);
    if (background->env->now_ms >= purging_wake_ms(background))
        purging_wake(background);
    if (background->env->now_ms >= reclaiming_wake_ms(background))
        reclaiming_wake(background);
    if (background->env->now_ms >= hint_delivery_wake_ms(background))
        hint_delivery_wake(background);
}

void background_enter_epoch(struct background *background)
{
    const struct epoch *epoch = background->cluster->epoch;

    if (background->purge)
        purge_enter(background->purge, background->cluster->epoch);
    if (epoch->changed != epoch->number)
        return;
    memset(background->partners, 0, LAYOUT_MEMBERS_MAX * sizeof(*background->partners));
    background->survey.outdated = true;
    anti_entropy_restart(background);
    handover_restart(background);
}

void background_fini(struct background *background)
{
    anti_entropy_fini(background);
    hint_delivery_fini(background);
    handover_fini(background);
    map_free_values(&background->redirects);
    purging_fini(background);
    reclaiming_fini(background);
    survey_fini(background);
    mem_free(background->partners);
}
