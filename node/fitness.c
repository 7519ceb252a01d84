/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers the reasons for which this loop makes its node unfit (node/base/fitness.h). */
#include "node/machine.h"

/* A reason stays this long after it has ceased. A store that hovers at a limit would otherwise
 * change the verdict at every tick. */
enum { REASON_STAYS_MS = 2000 };

static unsigned find_lack_of_room(const struct node *node)
{
    const struct store *store = node->replica.store;

    return (store_space_limit(store) >= SPACE_LIMIT_CLIENT ? UNFIT_DISK_FULL : 0) |
           (replica_memory_is_full(&node->replica) ? UNFIT_MEMORY_FULL : 0);
}

void fitness_tick(struct node *node)
{
    const struct unreached *unreached = &node->peers.connectivity.unreached;
    const unsigned found = find_lack_of_room(node) | node->peers.connectivity.unfit;
    const unsigned before = node->fitness.unfit;

    if ((before & ~found) == 0)
        node->fitness.found_ms = node->env.now_ms;
    node->fitness.unfit =
        found | (node->env.now_ms < node->fitness.found_ms + REASON_STAYS_MS ? before : 0);
    /* Reads go on avoiding this copy until it has been compared with another. */
    if (before && !node->fitness.unfit && node->replica.votes.repair)
        votes_note(&node->replica, (struct repair_event){.kind = REPAIR_AWAY});
    node->env.facts_changed |= node->fitness.unfit != before ||
                               memcmp(unreached, &node->fitness.unreached, sizeof(*unreached)) != 0;
    node->fitness.unreached = *unreached;
}

unsigned fitness_of_loop(const struct node *node)
{
    const enum disk_health disk = node->replica.disk.health;

    return node->fitness.unfit | (disk == DISK_SLOW ? UNFIT_DISK_SLOW : 0) |
           (disk == DISK_FAILED ? UNFIT_DISK_FAILED : 0) |
           (node->peers.own_slowness.slow ? UNFIT_SLOW : 0);
}
