/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenarios in which a program uses libshoal while a node is in trouble. */
#include "tests/sim/scenarios/scenario.h"

/* The program knows one node, and gets its first layout while the others are down. It must go on
 * when that node dies. */
static bool outlives_its_seed(struct sim_cluster *cluster)
{
    const struct workload_order order = library_order(RPC_GET);
    const unsigned seed = cluster->workload.library_seed;

    if (put(cluster, 0) == 0)
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_kill(&cluster->driver, i);
    driver_start(&cluster->driver, seed);
    if (!rest(cluster, SECOND_US / 2) || !cluster_call(cluster, &order))
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        if (i != seed)
            driver_start(&cluster->driver, i);
    if (!rest(cluster, 60 * SECOND_US) || !succeed(cluster, &order, "a get while the seed runs"))
        return false;
    driver_kill(&cluster->driver, seed);
    if (!rest(cluster, 10 * SECOND_US) || !succeed(cluster, &order, "a get without the seed"))
        return false;
    driver_start(&cluster->driver, seed);
    return true;
}

/* One node cannot write. Every key has other owners, so every put must succeed: through libshoal,
 * and through a healthy node. */
static bool puts_avoid(struct sim_cluster *cluster, unsigned sick)
{
    struct workload_order direct = order_of(sick, RPC_PUT), routed = library_order(RPC_PUT);

    for (unsigned i = 0; i < 2 * LEDGER_KEYS; i++) { /* so that the node notices */
        direct = on_key(i % LEDGER_KEYS, direct);
        if (!cluster_call(cluster, &direct))
            return false;
    }
    if (!rest(cluster, 10 * SECOND_US))
        return false;
    direct.node = (sick + 1) % SCENARIO_NODES;
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        direct = on_key(key, direct);
        routed = on_key(key, routed);
        if (!succeed(cluster, &direct, "a put through a healthy node") ||
            !succeed(cluster, &routed, "a put through libshoal"))
            return false;
    }
    faults_end(&cluster->faults);
    return true;
}

static bool failed_disk(struct sim_cluster *cluster)
{
    const unsigned sick = cluster->first_owner[KEY];
    struct driver_machine_knobs *knobs = &cluster->driver.machines[sick].knobs;

    knobs->write_fails_per_million = knobs->sync_fails_per_million = 1000000;
    return puts_avoid(cluster, sick);
}

static bool full_disk(struct sim_cluster *cluster)
{
    const unsigned sick = cluster->first_owner[KEY];

    cluster->driver.machines[sick].knobs.free_bytes = DRIVER_SPACE / 100 * 8;
    driver_tell_space(&cluster->driver, sick);
    return puts_avoid(cluster, sick);
}

static bool node_cut_off(struct sim_cluster *cluster)
{
    cut_off(cluster, cluster->first_owner[KEY]);
    return puts_avoid(cluster, cluster->first_owner[KEY]);
}

/* Puts a value, and reads until libshoal is connected to all owners of the key. */
static bool warm_up(struct sim_cluster *cluster, struct workload_order order)
{
    bool kept = put(cluster, 0) != 0;

    for (unsigned i = 0; i < 20 && kept; i++)
        kept = succeed(cluster, &order, "a get") && rest(cluster, SECOND_US / 10);
    return kept;
}

/* The first owner is silent until `until_us`, so libshoal repeats a delete at another node. The
 * first attempt arrives later, and must not remove the value that was put meanwhile. */
static bool delete_then_put(struct sim_cluster *cluster, uint64_t until_us)
{
    const unsigned other = (cluster->first_owner[KEY] + 1) % SCENARIO_NODES;
    struct workload_order order = library_order(RPC_DELETE);
    unsigned value;

    order.request.options.timeout_ms = 5000;
    if (!succeed(cluster, &order, "the delete") || !rest(cluster, SECOND_US / 2))
        return false;
    buffer_clear(&cluster->workload.clients[0].contexts[KEY]);
    value = put(cluster, other);
    if (value == 0 || !get(cluster, other, value) || !cluster_run(cluster, until_us))
        return false;
    network_heal(&cluster->network);
    return rest(cluster, 5 * SECOND_US) && get(cluster, other, value);
}

static bool late_delete(struct sim_cluster *cluster)
{
    uint64_t until_us;

    if (!warm_up(cluster, library_order(RPC_GET)))
        return false;
    until_us = cluster->heap.now_us + 120 * SECOND_US;
    driver_freeze(&cluster->driver, cluster->first_owner[KEY], until_us);
    return delete_then_put(cluster, until_us);
}

/* The same while the owner's machine is suspended, so that its monotonic clock stands still. */
static bool suspended_delete(struct sim_cluster *cluster)
{
    uint64_t until_us;

    if (!warm_up(cluster, library_order(RPC_GET)))
        return false;
    until_us = cluster->heap.now_us + 120 * SECOND_US;
    driver_halt(&cluster->driver, cluster->first_owner[KEY], until_us, DRIVER_SUSPENDED);
    return delete_then_put(cluster, until_us);
}

static bool cut_delete(struct sim_cluster *cluster)
{
    if (!warm_up(cluster, library_order(RPC_GET)))
        return false;
    network_block(&cluster->network, WORKLOAD_LIBRARY_ENDPOINT, cluster->first_owner[KEY], true);
    network_block(&cluster->network, cluster->first_owner[KEY], WORKLOAD_LIBRARY_ENDPOINT, true);
    return delete_then_put(cluster, cluster->heap.now_us + 4 * SECOND_US);
}

/* The first attempt of an lww put is read within its timeout, but after libshoal has repeated it
 * and another client has written. The other client's value must win. */
static bool late_lww(struct sim_cluster *cluster)
{
    const unsigned paused = cluster->first_owner[LWW_KEY], other = (paused + 1) % SCENARIO_NODES;
    struct workload_order first = on_key(LWW_KEY, library_order(RPC_PUT)),
                          second = on_key(LWW_KEY, order_of(other, RPC_PUT));
    const struct op *op;

    if (!warm_up(cluster, on_key(LWW_KEY, library_order(RPC_GET))))
        return false;
    driver_freeze(&cluster->driver, paused, cluster->heap.now_us + 10 * SECOND_US);
    first.request.options.timeout_ms = 20000;
    if (!succeed(cluster, &first, "the first put") || !rest(cluster, 3 * SECOND_US))
        return false;
    op = succeed(cluster, &second, "the second put");
    return op && rest(cluster, 15 * SECOND_US) &&
           shows(cluster, on_key(LWW_KEY, order_of(paused, RPC_GET)), op->value);
}

/* libshoal has no connection, and the addresses of all owners are silent. It must dial the other
 * nodes before those three dials time out. */
static bool silent_owners(struct sim_cluster *cluster)
{
    struct workload_order order = library_order(RPC_GET);

    if (!warm_up(cluster, order))
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        driver_kill(&cluster->driver, i);
        driver_start(&cluster->driver, i);
        network_block(&cluster->network, WORKLOAD_LIBRARY_ENDPOINT, i,
                      cluster->checker.owners[KEY] >> i & 1);
    }
    return rest(cluster, 5 * SECOND_US) && succeed(cluster, &order, "a get through another node");
}

const struct scenario scenarios_library[] = {
    {.name = "library_outlives_its_seed", .run = outlives_its_seed},
    {.name = "library_failed_disk", .run = failed_disk},
    {.name = "library_full_disk", .run = full_disk},
    {.name = "library_cut_off", .run = node_cut_off},
    {.name = "library_late_delete", .run = late_delete},
    {.name = "library_suspended_delete", .run = suspended_delete},
    {.name = "library_cut_delete", .run = cut_delete},
    {.name = "library_late_lww", .run = late_lww},
    {.name = "library_silent_owners", .run = silent_owners},
    {0},
};
