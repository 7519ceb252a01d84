/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures on unlimited hardware what the plan's calls need, and sets the bottleneck's speed. */
#include "tests/sim/service/service.h"

enum {
    PILOT_CALLS = 120,
    PILOT_KEYS = 6000, /* at most, in all of its calls */
    PILOT_US = 3 * SECOND_US,
    BYSTANDER_PART = 12, /* It may need this part of the bottleneck, which is below a fair share. */
    BYSTANDER_PER_S_MIN = 3,
};

enum { METERS = NETWORK_SITES * NETWORK_SITES };

/* The work that each node or line has done so far. */
struct meters {
    uint64_t at_us, work[RESOURCES][METERS];
};

static struct meters read_meters(const struct testbed *bed)
{
    struct meters meters = {.at_us = bed->heap.now_us};

    for (unsigned node = 0; node < bed->config.nodes; node++) {
        meters.work[PROCESSOR][node] = bed->processors[node].spent;
        for (unsigned part = 0; part < DRIVER_PARTS_MAX; part++) {
            meters.work[WRITES_TO_DISK][node] += bed->driver.machines[node].parts[part].bytes;
            meters.work[READS_FROM_DISK][node] += bed->driver.machines[node].parts[part].reads;
        }
    }
    for (unsigned line = 0; line < METERS; line++) {
        meters.work[LINKS][line] =
            bed->network.lines[line / NETWORK_SITES][line % NETWORK_SITES].carried_bytes;
    }
    return meters;
}

/* How much of each resource the busiest node or link uses per second when a plan runs at its
 * capacity. `all` includes the nodes' background work, and `calls` does not. */
struct needs {
    uint64_t all[RESOURCES], calls[RESOURCES];
};

/* Raises each of `needs`. A resource that these calls hardly use is left out, because the nodes'
 * own traffic would decide its speed. */
static void measure(struct run *run, struct plan plan, struct needs *needs)
{
    const unsigned count = MIN(PILOT_CALLS, PILOT_KEYS / plan.kinds[0].count);
    const struct meters first = read_meters(&run->bed);
    struct meters idle, busy;

    plan.bystander.per_s = 0;
    testbed_run(&run->bed, PILOT_US);
    idle = read_meters(&run->bed);
    run_offer_lightly(run, plan, count * SECOND_US / PILOT_US, PILOT_US);
    testbed_run(&run->bed, SECOND_US); /* for the copies that no call waits for */
    busy = read_meters(&run->bed);
    for (enum resource resource = 0; resource < RESOURCES; resource++) {
        for (unsigned i = 0; i < METERS; i++) {
            const uint64_t own = (idle.work[resource][i] - first.work[resource][i]) * SECOND_US /
                                 PILOT_US; /* a second */
            const uint64_t all = busy.work[resource][i] - idle.work[resource][i];
            const uint64_t calls = all - MIN(all, own * (busy.at_us - idle.at_us) / SECOND_US);
            const uint64_t at_capacity = calls * plan.capacity / count;

            if (resource != PROCESSOR && (calls < count / 10 || calls <= all / 2))
                continue;
            needs->all[resource] = MAX(needs->all[resource], own + at_capacity);
            needs->calls[resource] = MAX(needs->calls[resource], at_capacity);
        }
    }
}

static struct plan with_only(struct plan plan, const struct call_kind *kind)
{
    plan.kinds[0] = *kind;
    plan.kind_count = 1;
    return plan;
}

/* Lowers the bystander's rate until it is modest, and adds what it needs to the speed. Returns
 * false if too few calls would be left. */
static bool fit_bystander(struct run *run, struct plan *plan)
{
    struct bystander *bystander = &plan->bystander;
    struct plan alone = with_only(*plan, &bystander->kind);
    struct needs needs = {0};
    uint64_t need, per_s;

    alone.capacity = bystander->per_s;
    measure(run, alone, &needs);
    need = MAX(needs.calls[plan->bottleneck], UINT64_C(1));
    per_s = bystander->per_s * MIN(need, plan->speed / BYSTANDER_PART + 1) / need;
    if (per_s < BYSTANDER_PER_S_MIN)
        return false;
    plan->speed += need * per_s / bystander->per_s;
    bystander->per_s = (unsigned)per_s;
    return true;
}

static void measure_bystander(struct run *run, struct plan *plan)
{
    if (plan->bystander.per_s == 0 || fit_bystander(run, plan))
        return;
    plan->bystander.kind.method = CALL_GET; /* the cheapest of all calls */
    plan->bystander.kind.count = 1;
    if (!fit_bystander(run, plan))
        plan->bystander.per_s = 0;
}

void pilot_measure(struct run *run)
{
    struct plan plan = run->plan;
    const bool by_kind = plan.kind_count > 1 && (plan.in_phases || plan.beyond_capacity);
    struct needs needs = {0}, alone[KINDS_MAX] = {0};

    testbed_run(&run->bed, SECOND_US);
    if (!(by_kind && plan.in_phases))
        measure(run, plan, &needs);
    for (unsigned i = 0; by_kind && i < plan.kind_count; i++)
        measure(run, with_only(plan, &plan.kinds[i]), plan.in_phases ? &needs : &alone[i]);
    if (needs.all[plan.bottleneck] == 0)
        plan.bottleneck = PROCESSOR;
    plan.speed = needs.all[plan.bottleneck];
    assert(plan.speed > 0);
    /* No call counts as nothing, or a plan whose calls all need little could have no goodput. */
    for (unsigned i = 0; i < plan.kind_count; i++) {
        plan.kinds[i].work =
            by_kind ? 1 + (unsigned)(100 * alone[i].all[plan.bottleneck] / plan.speed) : 100;
    }
    measure_bystander(run, &plan);
    run->plan = plan;
}
