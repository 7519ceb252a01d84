/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/budget.h"

enum {
    SMOOTHING_MS = 100,
    LOADED = 1000,    /* operations per second from which a loop is loaded */
    IDLE_MS = 1000,   /* a loop is idle after this long without requests */
    SHARE_STEP = 100, /* by which the share may grow in one tick */
    /* Background work's share while the disk is slow. Any disk keeps up with so little. */
    SLOW_DISK_SHARE = 5,
    TIMER_US = 1000, /* waking up this much too late forfeits no budget */
    IDLE_BYTES = 1 << 20,
    LIMITED_PORTIONS = 20, /* portions per second under a rate limit */
    COPIES_MIN = 4,        /* a tick that copied fewer batches does not count as copying */
    REACHED_DEFAULT = 700,
    LISTING_PAUSE_US_MAX = 2000 * 1000,
    DISK_READS_PER_MS = 3,
    DISK_BYTES_PER_MS = 125 * 1000,
};

static const struct pace {
    const char *name;
    unsigned records, bytes; /* of a portion */
    unsigned portions;       /* in flight */
    unsigned least, most;    /* the bounds of the share */
    unsigned steepness;      /* how fast the share falls as requests take more of the time */
    unsigned delay_us;       /* how much longer than usual requests may wait, on average */
    unsigned disk_ms;        /* how long a sync may take; one is requested every 100 ms */
} paces[PACE_COUNT] = {
    [PACE_GENTLE] = {"gentle", 16, 8 << 10, 1, 8, 10, 1, 200, 200},
    [PACE_NORMAL] = {"normal", 128, 128 << 10, 2, 150, 900, 3, 2000, 300},
    [PACE_FAST] = {"fast", 256, 512 << 10, 2, 400, BUDGET_WHOLE, 1, 20000, 1000},
};

const char *budget_pace_name(enum budget_pace pace)
{
    assert(pace < PACE_COUNT);
    return paces[pace].name;
}

bool budget_pace_of(struct bytes name, enum budget_pace *ret_pace)
{
    for (unsigned i = 0; i < PACE_COUNT; i++) {
        if (bytes_equal(name, bytes_of_string(paces[i].name))) {
            *ret_pace = (enum budget_pace)i;
            return true;
        }
    }
    return false;
}

/* --- measuring --- */

static bool is_serving(const struct budget *budget)
{
    return budget->last.now_ms < budget->serving_until_ms;
}

static unsigned present_share(const struct budget *budget)
{
    return budget->share ? budget->share : BUDGET_WHOLE;
}

/* Returns the share that the load leaves for background work. It falls steeply as the *room*
 * shrinks, which is idle time / (idle time + request time). That is because a half-idle loop may
 * only be waiting for peers on the same processors. */
static unsigned share_for_room(struct budget *budget, const struct budget_sample *sample)
{
    const struct pace *pace = &paces[budget->pace];
    const uint64_t passed_us = (sample->now_ms - budget->last.now_ms) * 1000;
    const uint64_t worked_us = sample->worked_us - budget->last.worked_us;
    uint64_t share = pace->most;

    budget->idle_us = (budget->idle_us + passed_us - MIN(passed_us, worked_us)) / 2;
    budget->requests_us = (budget->requests_us + worked_us - MIN(worked_us, budget->spent_us)) / 2;
    if (sample->operations == budget->last.operations)
        budget->requests_us = 0;
    for (unsigned i = 0; i < pace->steepness; i++)
        share = share * (budget->idle_us + 1) / (budget->idle_us + budget->requests_us + 1);
    return (unsigned)share;
}

/* Whether requests take longer than usual, which also reveals a full link, a busy peer or slow
 * reads. The baseline `usual_us` rises only while background work is too light to be the cause. */
static bool requests_wait(struct budget *budget, const struct budget_sample *sample)
{
    const struct pace *pace = &paces[budget->pace];
    const uint64_t answered = sample->answered - budget->last.answered;
    const uint64_t passed_ms = sample->now_ms - budget->last.now_ms;
    uint64_t mean_us;

    if (answered == 0)
        return false;
    mean_us = (sample->waited_us - budget->last.waited_us) / answered;
    if (mean_us < budget->usual_us || budget->usual_us == 0)
        budget->usual_us = mean_us;
    else if (budget->spent_us <= passed_ms * pace->least)
        budget->usual_us += (mean_us - budget->usual_us) / 8;
    return mean_us > budget->usual_us + pace->delay_us;
}

/* Updates `reached`. The first tick of a transfer is skipped, because copying filled only part of
 * it. */
static void measure_copying(struct budget *budget, uint64_t passed_ms)
{
    const uint64_t reached = budget->spent_us * BUDGET_WHOLE / (passed_ms * present_share(budget));

    budget->copying_ticks = budget->copies >= COPIES_MIN ? budget->copying_ticks + 1 : 0;
    if (budget->copying_ticks > 1 && budget->bytes_per_s == 0) {
        const uint64_t before = budget->reached ? budget->reached : reached;

        budget->reached = (unsigned)MAX((before * 7 + reached) / 8, UINT64_C(1));
    }
}

void budget_tick(struct budget *budget, const struct budget_sample *sample)
{
    const struct pace *pace = &paces[budget->pace];
    const uint64_t passed_ms = sample->now_ms - budget->last.now_ms;
    const uint64_t operations = sample->operations - budget->last.operations;
    unsigned share;

    assert(sample->now_ms >= budget->last.now_ms && sample->worked_us >= budget->last.worked_us);
    if (budget->last.now_ms == 0)
        budget->last = *sample;
    if (budget->last.now_ms == sample->now_ms)
        return;
    measure_copying(budget, passed_ms);
    share = MIN(share_for_room(budget, sample), present_share(budget) + SHARE_STEP);
    if (requests_wait(budget, sample))
        share = MIN(share, present_share(budget) / 2);
    budget->load = (budget->load * SMOOTHING_MS + operations * 1000) / (SMOOTHING_MS + passed_ms);
    if (operations > 0)
        budget->serving_until_ms = sample->now_ms + IDLE_MS;
    budget->last = *sample;
    budget->spent_us = budget->copies = 0;
    budget->share = is_serving(budget) ? MAX(share, pace->least) : 0;
    if (sample->disk_ms > pace->disk_ms) /* else unsynced bytes pile up until puts are refused */
        budget->share = SLOW_DISK_SHARE;
}

bool budget_is_loaded(const struct budget *budget)
{
    return budget->load >= LOADED;
}

/* --- spending --- */

void budget_set_limit(struct budget *budget, uint64_t bytes_per_s)
{
    if (budget_limit_rises(budget->bytes_per_s, bytes_per_s))
        budget->booked_until_us = 0;
    budget->bytes_per_s = bytes_per_s;
}

unsigned budget_records(const struct budget *budget)
{
    return budget->share ? paces[budget->pace].records : BUDGET_RECORDS_MAX;
}

uint64_t budget_bytes(const struct budget *budget)
{
    const uint64_t bytes = budget->share ? paces[budget->pace].bytes : IDLE_BYTES;

    return budget->bytes_per_s ? MIN(bytes, budget->bytes_per_s / LIMITED_PORTIONS + 1) : bytes;
}

unsigned budget_portions(const struct budget *budget)
{
    return paces[budget->share ? budget->pace : PACE_FAST].portions;
}

static uint64_t cost_us(uint64_t records, uint64_t bytes)
{
    return records * BUDGET_RECORD_US + bytes / BUDGET_BYTES_PER_US;
}

unsigned budget_spend(struct budget *budget, uint64_t now_ms, unsigned records, uint64_t bytes)
{
    const uint64_t now_us = now_ms * 1000, spent_us = cost_us(records, bytes);
    uint64_t takes_us = budget->share ? spent_us * BUDGET_WHOLE / budget->share : 0;

    if (budget->bytes_per_s)
        takes_us = MAX(takes_us, bytes * 1000000 / budget->bytes_per_s);
    budget->spent_us += spent_us;
    if (takes_us == 0)
        return 0;
    if (budget->booked_until_us + TIMER_US < now_us)
        budget->booked_until_us = now_us;
    budget->booked_until_us += takes_us;
    return (unsigned)MIN((MAX(budget->booked_until_us, now_us) - now_us) / 1000,
                         BUDGET_PAUSE_MS_MAX);
}

/* A listing writes nothing, so a slow sync does not lower its share. Some callers ignore the pause,
 * so the time booked ahead is capped at LISTING_PAUSE_US_MAX. */
unsigned budget_spend_listing(struct budget *budget, uint64_t now_ms, unsigned records,
                              uint64_t bytes)
{
    const uint64_t now_us = now_ms * 1000, spent_us = cost_us(records, bytes);
    const unsigned share = MAX(present_share(budget), paces[budget->pace].least);

    budget->spent_us += spent_us;
    if (!is_serving(budget))
        return 0;
    budget->listed_until_us =
        MIN(MAX(budget->listed_until_us, now_us) + spent_us * BUDGET_WHOLE / share,
            now_us + LISTING_PAUSE_US_MAX);
    return (unsigned)((budget->listed_until_us - now_us) / 1000);
}

/* --- estimating --- */

/* The rates are assumed, because a disk does not report its limits, and timing single reads does
 * not reveal them. */
uint64_t budget_disk_ms(uint64_t reads, uint64_t bytes)
{
    return MAX(reads / DISK_READS_PER_MS, bytes / DISK_BYTES_PER_MS);
}

void budget_note_copy(struct budget *budget)
{
    budget->copies++;
}

uint64_t budget_estimate_ms(const struct budget *budget, uint64_t records, uint64_t bytes)
{
    const struct pace *pace = &paces[budget->pace];
    /* Ignore a load that has just ended, and a slow sync: neither predicts the next minutes. */
    const bool serves = budget->serving_until_ms == budget->last.now_ms + IDLE_MS;
    const uint64_t share = serves ? MAX(budget->share, pace->least) : BUDGET_WHOLE;
    const uint64_t reached = budget->reached ? budget->reached : REACHED_DEFAULT;
    const uint64_t ms = cost_us(records, bytes) * BUDGET_WHOLE / (share * reached);

    return budget->bytes_per_s ? MAX(ms, bytes * 1000 / budget->bytes_per_s) : ms;
}
