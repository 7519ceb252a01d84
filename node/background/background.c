/* SPDX-License-Identifier: Apache-2.0 */
#include "node/background/private.h"
#include "proto/base/memory.h"

enum {
    SCRUB_LOADED_BYTES = 16 << 10,
    SCRUB_SAVE_MS = 3600 * 1000,
    /* The store shrinks after a handover that erased at least one key for this many that remain. */
    SHRINK_PART = 16,
};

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
    rescue_init(background);
}

/* Saves the scrub's position now and then, in case of a crash. It waits until all members have
 * confirmed the epoch, because store/state names that too. It does not save on a full disk, because
 * a failed save would end the run. */
static void save_scrub_place(struct background *background)
{
    const uint64_t now_ms = background->env->now_ms;
    const struct cluster *cluster = background->cluster;

    if (background->scrub_saved_ms == 0)
        background->scrub_saved_ms = now_ms;
    if (now_ms < background->scrub_saved_ms + SCRUB_SAVE_MS || cluster->is_out ||
        !(cluster->all_announced || cluster->epoch->number == 1) ||
        store_space_limit(background->replica->store) == SPACE_LIMIT_RESERVE)
        return;
    background->scrub_saved_ms = now_ms;
    replica_save_state(background->replica, false);
}

/* The scrub has a deadline, so it is not booked in the budget. */
static void scrub(struct background *background)
{
    const bool loaded = budget_is_loaded(&background->env->budget);

    if (background->env->phase != NODE_SERVING || background->replica->disk_failed)
        return;
    store_scrub(background->replica->store, loaded ? SCRUB_LOADED_BYTES : UINT64_MAX,
                background->env->wall_ms, background->env->effects);
    save_scrub_place(background);
}

/* This waits for the end of the handover, or compaction would copy records that are about to go. */
static void shrink_after_handover(struct background *background)
{
    struct store_status status;

    if (!background->handover.done || background->handed_over == 0)
        return;
    store_status(background->replica->store, &status);
    if (background->handed_over < status.keys / SHRINK_PART)
        return;
    background->handed_over = 0;
    store_shrink(background->replica->store);
}

static void add_waits(struct budget_sample *sample, const struct histogram *waits)
{
    for (unsigned i = 0; i < ARRAY_SIZE(waits->buckets); i++)
        sample->answered += waits->buckets[i];
    sample->waited_us += waits->sum;
}

static void measure(struct background *background, uint64_t worked_us)
{
    struct env *env = background->env;
    const struct replica *replica = background->replica;
    const struct counters *counters = &env->counters;
    const struct cluster_member *self = cluster_find(background->cluster, env->config.node_id);
    struct budget_sample sample = {.now_ms = env->now_ms,
                                   .worked_us = worked_us,
                                   .operations =
                                       counters->gets + counters->puts + counters->deletes +
                                       counters->changes + counters->register_requests +
                                       counters->transaction_steps + replica->peer_requests};

    if (self)
        env->budget.pace = self->meta.pace.pace;
    for (enum rpc_method method = RPC_HELLO; method < RPC_METHOD_END; method++) {
        if (rpc_method_is(method, RPC_ON_KEY) || rpc_is_transaction(method))
            add_waits(&sample, &counters->request_us[method]);
    }
    add_waits(&sample, &counters->operation_us[METRICS_READ]);
    if (replica->synced >= replica->appended || replica->synced != background->synced) {
        background->synced = replica->synced;
        background->synced_ms = env->now_ms;
    }
    sample.disk_ms = env->now_ms - background->synced_ms;
    budget_tick(&env->budget, &sample);
}

void background_tick(struct background *background, uint64_t gap_ms, uint64_t worked_us)
{
    assert(background->replica->store);
    measure(background, worked_us);
    rescue_tick(background);
    hint_redirect_tick(background);
    hint_delivery_tick(background);
    anti_entropy_tick(background, gap_ms);
    purging_tick(background);
    reclaiming_wake(background); /* begins a search; background_wake only continues one */
    scrub(background);
    shrink_after_handover(background);
    repair_status_tick(background);
    compact_lead_tick(background);
}

uint64_t background_wake_ms(const struct background *background)
{
    const uint64_t freeing_ms =
        MIN(MIN(purging_wake_ms(background), reclaiming_wake_ms(background)),
            overridden_wake_ms(background));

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
    if (background->env->now_ms >= overridden_wake_ms(background))
        overridden_wake(background);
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
    background->reporting.outdated = true;
    anti_entropy_restart(background);
    handover_restart(background);
}

/* The ping that announces a higher limit can overtake an answer that asks for a pause. So the
 * pauses in answers that are still under way are ignored too. What is booked under a limit that
 * still holds stays booked, and lengthens the next pause. */
void background_end_pauses(struct background *background)
{
    anti_entropy_end_pauses(background);
    hint_delivery_end_pauses(background);
    background->handover.wake_ms = 0;
}

void background_limit_rose(struct background *background)
{
    background_end_pauses(background);
    repair_status_resume_peers(background);
}

void background_fini(struct background *background)
{
    anti_entropy_fini(background);
    hint_delivery_fini(background);
    handover_fini(background);
    map_free_values(&background->redirects);
    purging_fini(background);
    reclaiming_fini(background);
    overridden_fini(background);
    rescue_fini(background);
    repair_status_fini(background);
    mem_free(background->compact_lead.members);
    mem_free(background->partners);
}
