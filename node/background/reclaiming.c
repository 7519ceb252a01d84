/* SPDX-License-Identifier: Apache-2.0
 *
 * Frees the bytes of expired values when purging cannot, because that needs every member. Each loop
 * writes its own records and hints again as if these values had been deleted (repair/README.md). It
 * sends nothing: the other copies follow as after any write. */
#include "node/background/private.h"
#include "proto/base/memory.h"

enum {
    /* An unhindered purge takes at most this many epochs, in addition to its delay. */
    PURGE_EPOCHS_MAX = 5,
};

struct reclaim_portion {
    struct purge_cut cut;
    unsigned waiting;
    struct replica_op ops[];
};

static bool disk_is_short(const struct background *background)
{
    return store_space_limit(background->replica->store) != SPACE_LIMIT_NONE;
}

/* Returns the limit up to which expired values are reclaimed. A purge is cheaper, because it erases
 * a key without reading or writing it. So reclaiming leaves recent values to the purge, unless a
 * member is away, the disk is short of room, or `shoal compact` waits. */
static struct purge_cut reclaim_cut(const struct background *background)
{
    const struct node_config *config = &background->env->config;
    const uint64_t purge_ms =
        config->purge_delay_ms + (uint64_t)PURGE_EPOCHS_MAX * config->epoch_ms;
    struct purge_cut cut = purge_delayed_cut(background->purge);

    cut.wall_ms = MIN(cut.wall_ms, env_passed_ms(background->env));
    if (!background->peers->time.some_away && !disk_is_short(background) &&
        !compact_steps_awaits_expiry(&background->compact_steps))
        cut.wall_ms -= MIN(cut.wall_ms, purge_ms);
    return cut;
}

static void reclaim_run(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *found)
{
    struct background *background = owner;
    struct reclaim_portion *portion = background->reclaiming.portion;

    assert(op->exclusive && portion->waiting > 0);
    /* The key may have been written since the search. */
    if (outcome == 0 && background_works(background) && found->sequence < portion->cut.sequence) {
        background->env->counters.reclaimed +=
            replica_reclaim(background->replica, found, portion->cut.wall_ms) == 0;
    }
    if (--portion->waiting == 0)
        reclaiming_fini(background);
}

static void add_to_portion(struct background *background, struct purge_cut cut,
                           unsigned records_max, const struct store_key *key)
{
    struct reclaim_portion **portion = &background->reclaiming.portion;
    struct replica_op *op;

    if (!*portion) {
        *portion = mem_alloc(sizeof(**portion) + records_max * sizeof(*op));
        (*portion)->cut = cut;
    }
    assert((*portion)->waiting < records_max);
    op = &(*portion)->ops[(*portion)->waiting++];
    *op = (struct replica_op){
        .key = *key, .exclusive = true, .run = reclaim_run, .owner = background};
    replica_begin(background->replica, op);
}

static bool may_begin_portion(const struct background *background)
{
    return background->purge && background_works(background) && !background->reclaiming.portion;
}

uint64_t reclaiming_wake_ms(const struct background *background)
{
    return background->reclaiming.more && may_begin_portion(background)
               ? background->reclaiming.next_ms
               : UINT64_MAX;
}

void reclaiming_wake(struct background *background)
{
    struct reclaiming *reclaiming = &background->reclaiming;
    struct env *env = background->env;
    const unsigned records_max = budget_records(&env->budget);
    unsigned records = 0, work = BUDGET_SEARCH_WORK, pause_ms = 0;
    struct store_record record;
    struct purge_cut cut;
    uint64_t bytes = 0;

    if (!may_begin_portion(background) || env->now_ms < reclaiming->next_ms)
        return;
    cut = reclaim_cut(background);
    while (records < records_max && bytes < budget_bytes(&env->budget) &&
           store_next_expired(background->replica->store, cut, &work, &record)) {
        add_to_portion(background, cut, records_max, &record.key);
        records++;
        bytes += record.object.size;
    }
    reclaiming->more = records > 0 || work == 0;
    if (work == BUDGET_SEARCH_WORK)
        return;
    /* On a nearly full disk there is no pause, because clients wait for the freed space. */
    if (!disk_is_short(background)) {
        pause_ms = budget_spend_locally(
            &env->budget, env->now_ms,
            records + (BUDGET_SEARCH_WORK - work) / BUDGET_VISITED_PER_RECORD, bytes);
    }
    reclaiming->next_ms = env->now_ms + MAX(pause_ms, 1U);
}

void reclaiming_fini(struct background *background)
{
    mem_free(TAKE(background->reclaiming.portion));
}
