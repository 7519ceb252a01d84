/* SPDX-License-Identifier: Apache-2.0
 *
 * With --restarts, the other members restart in turn while one is away. Each gets a give_up_after
 * that is longer than the pauses between the restarts, and longer than that of the rest. The absent
 * member must be given up within three times that setting, but not before it has passed once,
 * less LAG_MS (promise 23 of checkers/checker.h). */
#include "node/machine.h"
#include "tests/sim/absences/stages.h"
#include "tests/sim/checkers/excuses.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    STEP_MS = 100,
    LAG_MS = 500, /* a member that is behind with an epoch when it fails is away from then on */
    SETTLE_MS = 10000, /* so that a restart is over, and is not counted toward a crash loop */
};

/* Restarts the next member after `last`, and returns it. */
static unsigned restart_next(struct driver *driver, unsigned last, unsigned victim)
{
    do
        last = (last + 1) % driver->nodes;
    while (last == victim || !driver_is_member(driver, last));
    driver_kill(driver, last);
    driver_start(driver, last);
    return last;
}

/* Returns a bit for each machine of which a loop distrusts its store for this reason. */
static unsigned distrusting(const struct driver *driver, enum distrust why)
{
    unsigned machines = 0;

    for (unsigned i = 0; i < driver->nodes; i++) {
        for (unsigned k = MACHINE_LOOP; k < DRIVER_PARTS_MAX; k++) {
            const struct node *node = driver->machines[i].parts[k].node;

            machines |= (unsigned)(node && node->replica.trust.distrust == why) << i;
        }
    }
    return machines;
}

bool restarts_run(struct sim_cluster *cluster, unsigned victim)
{
    struct driver *driver = &cluster->driver;
    struct prng *prng = &cluster->absences.prng;
    const uint32_t usual_ms = driver->config.give_up_after_ms;
    const uint32_t pause_ms = 2 * driver->config.purge_delay_ms + SETTLE_MS;
    const uint32_t after_ms = pause_ms + (uint32_t)prng_below(prng, pause_ms);
    const uint64_t begun_us = cluster->heap.now_us;
    unsigned last = driver_pick(prng, driver->members), restarts = 0, away_ms = 0;
    unsigned torn = 0; /* the members whose log a kill has torn */

    cluster->absences.threatens = false;
    driver->config.give_up_after_ms = after_ms;
    absences_fall_ill(cluster, victim, (enum ailment)prng_below(prng, AILMENT_CUT + 1));
    while (cluster->membership.listed >> victim & 1 && away_ms <= 3 * after_ms) {
        if (away_ms >= restarts * pause_ms) {
            last = restart_next(driver, last, victim);
            restarts++;
        }
        away_ms += STEP_MS;
        if (!absences_step(cluster, begun_us + UINT64_C(1000) * away_ms))
            return false;
        torn |= distrusting(driver, DISTRUST_CUT) & ~(1U << victim);
    }
    printf("  restarts: %u in %u ms, with a give_up_after of %u ms\n", restarts, away_ms, after_ms);
    /* Only a distrust that still lasts is an excuse. A further restart has changed its reason. */
    torn &= distrusting(driver, DISTRUST_CUT) | distrusting(driver, DISTRUST_EARLIER);
    if (away_ms + LAG_MS < after_ms)
        checker_broken(&cluster->checker, 23, -1, "node %u is given up too soon", victim);
    else if (away_ms > 3 * after_ms && !excused(EXCUSE_TORN_LOG, torn != 0))
        checker_broken(&cluster->checker, 23, -1, "node %u is not given up", victim);
    driver->config.give_up_after_ms = usual_ms;
    absences_set_clients(cluster, false);
    return !cluster->checker.failed;
}
