/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenarios that neither hints nor reads can mend. When one ends, cluster_judge requires equal
 * copies on all owners before it reads anything. */
#include "tests/sim/scenarios/scenario.h"

/* Writes each key through this node, in place of the last value. */
static bool write_all(struct sim_cluster *cluster, unsigned node, enum rpc_method method)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const struct buffer *context = &cluster->workload.clients[0].contexts[key];
        struct workload_order order = on_key(key, order_of(node, method));

        order.context = context->size > 0 ? context : NULL;
        if (!succeed(cluster, &order, "a write"))
            return false;
    }
    return rest(cluster, SECOND_US);
}

static void wipe(struct sim_cluster *cluster, unsigned node)
{
    driver_kill(&cluster->driver, node);
    driver_wipe(&cluster->driver, node);
    driver_start(&cluster->driver, node);
}

/* Of three nodes none is a fallback. One is down for five minutes, and misses deletes. */
static bool long_absence(struct sim_cluster *cluster)
{
    if (!write_all(cluster, 0, RPC_PUT))
        return false;
    driver_kill(&cluster->driver, 2);
    if (!rest(cluster, 300 * SECOND_US) || !write_all(cluster, 0, RPC_DELETE))
        return false;
    driver_start(&cluster->driver, 2);
    return true;
}

/* Two owners are wiped while the third is down. They must not agree that the key does not exist. */
static bool two_wiped(struct sim_cluster *cluster)
{
    const struct workload_order order = order_of(owner_at(cluster, 0), RPC_GET);
    const struct op *op;

    if (!write_all(cluster, 0, RPC_PUT))
        return false;
    driver_kill(&cluster->driver, owner_at(cluster, 2));
    wipe(cluster, owner_at(cluster, 0));
    wipe(cluster, owner_at(cluster, 1));
    op = rest(cluster, 10 * SECOND_US) ? cluster_call(cluster, &order) : NULL;
    driver_start(&cluster->driver, owner_at(cluster, 2));
    return op && expect(cluster, op->state == OP_REFUSED, "a get fails until the third is back");
}

/* The fallbacks lose their disks before the owner returns. */
static bool lost_hints(struct sim_cluster *cluster)
{
    driver_kill(&cluster->driver, owner_at(cluster, 0));
    if (!rest(cluster, 5 * SECOND_US) || !write_all(cluster, stranger(cluster), RPC_PUT))
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        if (!(cluster->checker.owners[KEY] >> i & 1))
            wipe(cluster, i);
    driver_start(&cluster->driver, owner_at(cluster, 0));
    return true;
}

/* Often enough to hit both values and headers. */
static bool damaged_store(struct sim_cluster *cluster)
{
    if (!write_all(cluster, 0, RPC_PUT))
        return false;
    for (unsigned i = 0; i < 16; i++) {
        driver_kill(&cluster->driver, 1);
        driver_damage(&cluster->driver, 1);
        driver_start(&cluster->driver, 1);
        if (!cluster_quiet(cluster))
            return false;
    }
    return true;
}

/* The values of one node are damaged, and the two others are wiped. */
static bool last_copy(struct sim_cluster *cluster)
{
    if (!write_all(cluster, 0, RPC_PUT))
        return false;
    damage_values(cluster, 0);
    wipe(cluster, 1);
    wipe(cluster, 2);
    return true;
}

/* A node is restored from a backup that has values which were deleted since. */
static bool old_snapshot(struct sim_cluster *cluster)
{
    if (!write_all(cluster, 0, RPC_PUT))
        return false;
    driver_clone(&cluster->driver, 1);
    if (!write_all(cluster, 1, RPC_DELETE))
        return false;
    driver_kill(&cluster->driver, 1);
    driver_restore(&cluster->driver, 1, true);
    driver_start(&cluster->driver, 1);
    return true;
}

const struct scenario scenarios_repair[] = {
    {.name = "long_absence", .run = long_absence, .nodes = 3},
    {.name = "two_wiped", .run = two_wiped},
    {.name = "lost_hints", .run = lost_hints},
    {.name = "damaged_store", .run = damaged_store, .nodes = 3},
    {.name = "last_copy", .run = last_copy, .nodes = 3},
    {.name = "old_snapshot", .run = old_snapshot, .nodes = 3},
    {0},
};
