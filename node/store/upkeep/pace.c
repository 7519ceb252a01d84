/* SPDX-License-Identifier: Apache-2.0 */
#include "node/store/upkeep/pace.h"

#include "node/store/memory.h"
#include "node/store/private.h"

enum {
    /* The least that compaction reads or copies for each byte that is put. It would be enough if
     * syncs took no time. */
    PACE_MIN = 2,
    PACE_MAX = 8,
    BUDGET_MAX = 32 << 20,
    PACED_SIZE = 32 << 10,        /* the size of a step under load */
    PACED_BYTES_PER_MS = 8 << 10, /* the speed under load, even if nothing is put */
    SPREAD_TURNS = 8,
};

uint64_t store_pace_debt(const struct store *store)
{
    assert(store->compaction.paid <= store->writer.appended);
    return store->writer.appended - store->compaction.paid;
}

/* Clients' writes come first, unless compaction has fallen behind. */
bool store_pace_may_copy(const struct store *store)
{
    const uint64_t unsynced = store_writer_unsynced(&store->writer);
    const uint64_t limit = store->options.unsynced_bytes_max;

    return (unsynced <= limit / 2 || store_pace_debt(store) > limit / 2) &&
           store_memory_allows_own_writes(store);
}

/* At full speed compaction takes a whole core, and each request waits for several of its steps. */
bool store_pace_applies(const struct store *store)
{
    return store->loaded && store_space_limit(store) == SPACE_LIMIT_NONE;
}

uint64_t store_pace_step(const struct store *store)
{
    return store_pace_applies(store) ? PACED_SIZE : SCAN_TURN_SIZE;
}

/* A burst of compaction delays all requests beside it. So the pace rises only with the number of
 * segments that are due. */
static uint64_t pace_of(const struct store_victims *victims)
{
    return MIN(PACE_MIN + victims->count + victims->waiting, PACE_MAX);
}

/* After a pause of the machine, one turn takes all the puts that have queued up. If compaction made
 * up for them at once, it would prolong the pause for every request that is still waiting. So under
 * load a turn pays for only a part of the puts, and leaves the rest to the following turns. */
static uint64_t put_bytes_due(const struct store *store)
{
    const uint64_t bytes = store->compaction.put_bytes;

    return store_pace_applies(store) ? MAX(bytes / SPREAD_TURNS, MIN(bytes, PACED_SIZE)) : bytes;
}

void store_pace_renew(struct store *store)
{
    struct store_compaction *compaction = &store->compaction;
    const uint64_t by_time = (store->now_ms - compaction->renewed_ms) * PACED_BYTES_PER_MS;
    const uint64_t put_bytes = put_bytes_due(store);
    const uint64_t earned =
        MAX(pace_of(&compaction->victims) * put_bytes, MIN(by_time, SCAN_TURN_SIZE));

    assert(compaction->renewed_ms <= store->now_ms);
    compaction->budget = 0;
    if (store_pace_applies(store) && earned < PACED_SIZE) {
        /* Reordering takes its steps more often, but they are no larger. */
        compaction->budget = store_reorder_is_behind(store) ? PACED_SIZE : 0;
        return;
    }
    compaction->budget = MIN(MAX(earned, store_pace_step(store)), BUDGET_MAX);
    compaction->put_bytes -= put_bytes;
    compaction->renewed_ms = store->now_ms;
}

void store_pace_spend(struct store_compaction *compaction, uint64_t bytes)
{
    compaction->budget -= MIN(compaction->budget, bytes);
    compaction->spent += bytes;
}
