/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/budget.h"

enum {
    SMOOTHING_MS = 100,
    LIGHT_LOAD = 1000, /* operations per second that leave capacity even on a slow machine */
    OPERATIONS_PER_RECORD = 20,
};

void budget_tick(struct budget *budget, uint64_t now_ms, uint64_t operations)
{
    assert(now_ms >= budget->ticked_ms && operations >= budget->operations);
    budget->load = (budget->load * SMOOTHING_MS + (operations - budget->operations) * 1000) /
                   (SMOOTHING_MS + now_ms - budget->ticked_ms);
    budget->operations = operations;
    budget->ticked_ms = now_ms;
}

static bool idle(const struct budget *budget)
{
    return budget->load <= BUDGET_IDLE_LOAD;
}

bool budget_is_loaded(const struct budget *budget)
{
    return budget->load >= LIGHT_LOAD;
}

unsigned budget_records(const struct budget *budget)
{
    return idle(budget) ? BUDGET_RECORDS_MAX : BUDGET_RECORDS_MIN;
}

uint64_t budget_bytes(const struct budget *budget)
{
    return (uint64_t)budget_records(budget) * BUDGET_RECORD_SIZE;
}

/* Records per second. Any load that is not light may be all that this machine can do: the rate must
 * not rise when requests slow down. */
static uint64_t rate(const struct budget *budget)
{
    assert(!idle(budget));
    if (budget->load < LIGHT_LOAD)
        return (uint64_t)BUDGET_RATE_MIN * LIGHT_LOAD / budget->load;
    return MAX((uint64_t)BUDGET_RATE_MIN, budget->load / OPERATIONS_PER_RECORD);
}

/* Under heavy load each batch waits behind requests, so the share of the load is rarely reached. */
uint64_t budget_rate(const struct budget *budget)
{
    if (budget_is_loaded(budget))
        return BUDGET_RATE_MIN;
    return idle(budget) ? 0 : rate(budget);
}

unsigned budget_spend(struct budget *budget, uint64_t now_ms, unsigned records, uint64_t bytes)
{
    uint64_t now_us = now_ms * 1000, work = MAX((uint64_t)records, bytes / BUDGET_RECORD_SIZE);
    uint64_t pause_us = MAX(budget->booked_until_us, now_us) - now_us;

    if (idle(budget))
        return 0;
    pause_us = MIN(pause_us + work * 1000000 / rate(budget), BUDGET_PAUSE_MS_MAX * UINT64_C(1000));
    budget->booked_until_us = now_us + pause_us;
    return (unsigned)(pause_us / 1000);
}
