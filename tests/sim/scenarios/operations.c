/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenarios of what operators do to a cluster, on purpose or by mistake. */
#include "tests/sim/scenarios/scenario.h"

enum { HOUR_MS = 3600000 };

/* A put waits in the socket of a node that is paused for five minutes. It must not be applied. */
static bool long_pause(struct sim_cluster *cluster)
{
    const unsigned paused = cluster->first_owner[KEY];
    const struct workload_order order = order_of(paused, RPC_PUT);
    const unsigned value = put(cluster, paused);

    driver_freeze(&cluster->driver, paused, cluster->heap.now_us + 300 * SECOND_US);
    return value != 0 && cluster_call(cluster, &order) && rest(cluster, 5 * SECOND_US) &&
           get(cluster, paused, value);
}

/* No clock tells a paused virtual machine that a write in its socket is late. A delete with a
 * context then removes only what its client had read, and the node rejoins. */
static bool paused_machine(struct sim_cluster *cluster)
{
    const unsigned paused = cluster->first_owner[KEY], other = (paused + 1) % SCENARIO_NODES;
    const uint64_t until_us = cluster->heap.now_us + 120 * SECOND_US;
    struct workload_order late = order_of(paused, RPC_DELETE);
    unsigned value = put(cluster, paused);

    if (value == 0 || !get(cluster, paused, value))
        return false;
    late.context = &cluster->workload.clients[0].contexts[KEY];
    late.client = 1; /* it gives up at its timeout */
    driver_halt(&cluster->driver, paused, until_us, DRIVER_PAUSED);
    if (!cluster_call(cluster, &late) || !rest(cluster, 10 * SECOND_US))
        return false;
    value = put(cluster, other);
    return value != 0 && cluster_run(cluster, until_us + 10 * SECOND_US) &&
           get(cluster, paused, value) && get(cluster, other, value);
}

/* An lww put through each node in turn. It reaches all owners, so the next one must win whatever
 * the clocks say. */
static bool last_writes_win(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        struct workload_order order = on_key(LWW_KEY, order_of(i, RPC_PUT));
        const struct op *op;

        order.request.options.w = order.request.options.pw = RPC_QUORUM_ALL;
        order.request.options.set |= RPC_OPTION_W | RPC_OPTION_PW;
        op = succeed(cluster, &order, "an lww put");
        if (!op || !shows(cluster, on_key(LWW_KEY, order_of(i, RPC_GET)), op->value))
            return false;
    }
    return true;
}

/* An owner's clock is hours ahead, then hours behind, then right; then the node restarts. */
static bool clock_jump(struct sim_cluster *cluster)
{
    static const int64_t skews_ms[] = {5 * HOUR_MS, -5 * HOUR_MS, 0};
    const unsigned wrong = cluster->first_owner[LWW_KEY];

    for (unsigned i = 0; i < ARRAY_SIZE(skews_ms); i++) {
        cluster->driver.machines[wrong].skew_ms = skews_ms[i];
        if (!rest(cluster, SECOND_US) || !last_writes_win(cluster))
            return false;
    }
    driver_kill(&cluster->driver, wrong);
    driver_start(&cluster->driver, wrong);
    return rest(cluster, 5 * SECOND_US) && last_writes_win(cluster);
}

/* The nodes move one by one, then all at once. Some get the old address of another. A program that
 * knows one node by name follows them. */
static bool changed_addresses(struct sim_cluster *cluster)
{
    unsigned value = 0;

    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        driver_kill(&cluster->driver, i);
        driver_move(&cluster->driver, i);
        driver_start(&cluster->driver, i);
        value = rest(cluster, 15 * SECOND_US) ? put(cluster, i) : 0;
        if (value == 0 || !shows(cluster, library_order(RPC_GET), value))
            return false;
    }
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        driver_kill(&cluster->driver, i);
        driver_move(&cluster->driver, i);
    }
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_start(&cluster->driver, i);
    return rest(cluster, 10 * SECOND_US) && shows(cluster, library_order(RPC_GET), value);
}

/* The key is replaced while a client writes through every node. Node 0 tries each step too early.
 */
static bool key_rotation(struct sim_cluster *cluster)
{
    for (unsigned step = 1; step <= DRIVER_ROTATION_STEPS; step++) {
        for (unsigned i = 0; i < SCENARIO_NODES; i++) {
            unsigned value;

            if (i > 0 && step < DRIVER_ROTATION_STEPS)
                (void)driver_rotate(&cluster->driver, 0); /* the driver objects if it is accepted */
            if (!expect(cluster, driver_rotate(&cluster->driver, i), "a safe step is accepted"))
                return false;
            value = rest(cluster, 2 * SECOND_US) ? put(cluster, i) : 0;
            if (value == 0 || !get(cluster, (i + 1) % SCENARIO_NODES, value))
                return false;
        }
    }
    return true;
}

/* Overwrites KEY at a clone, and ignores the answer. The ledger does not know the value. */
static void write_to_clone(struct sim_cluster *cluster, unsigned clone)
{
    const unsigned endpoint = cluster->workload.clients[1].endpoint;
    const network_stream stream = driver_connect(&cluster->driver, endpoint, clone, 0);
    struct rpc_request request = order_of(0, RPC_PUT).request;
    CLEANUP(buffer_fini) struct buffer message = {0};

    request.bucket = ledger_bucket(KEY);
    request.key = ledger_key_bytes(KEY);
    request.value = bytes_of_string("staging");
    request.options.overwrite = true;
    request.options.set |= RPC_OPTION_OVERWRITE;
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, stream, endpoint, buffer_bytes(&message));
}

/* Clients write to both clusters for a while. The clones start at random moments. */
static bool run_beside_clones(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < 60; i++) {
        const unsigned node = (unsigned)prng_below(&cluster->prng, SCENARIO_NODES);
        unsigned value;

        if (!driver_running(&cluster->driver, DRIVER_NODES + node))
            driver_start(&cluster->driver, DRIVER_NODES + node);
        write_to_clone(cluster, DRIVER_NODES + node);
        value = rest(cluster, prng_below(&cluster->prng, SECOND_US / 3)) ? put(cluster, node) : 0;
        if (value == 0 || !get(cluster, (node + 1) % SCENARIO_NODES, value))
            return false;
    }
    for (unsigned i = DRIVER_NODES; i < DRIVER_MACHINES; i++)
        if (driver_running(&cluster->driver, i))
            driver_kill(&cluster->driver, i);
    return true;
}

/* Staging is made from production's data directories, and one of its nodes keeps a production seed.
 * No write to staging may reach production, and no request to production may fail, also when
 * staging is started a second time. */
static bool cloned_cluster(struct sim_cluster *cluster)
{
    const uint64_t careless = DRIVER_NODES + prng_below(&cluster->prng, SCENARIO_NODES);
    const unsigned seed = (unsigned)prng_below(&cluster->prng, SCENARIO_NODES);

    if (put(cluster, 0) == 0 || !rest(cluster, 7 * SECOND_US))
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_clone(&cluster->driver, i);
    cluster->driver.machines[careless].seeds[seed] = seed;
    for (unsigned start = 0; start < 2; start++)
        if (!run_beside_clones(cluster))
            return false;
    return expect(cluster, cluster->clone_records > 0, "staging takes writes");
}

const struct scenario scenarios_operations[] = {
    {.name = "long_pause", .run = long_pause},
    {.name = "paused_machine", .run = paused_machine},
    {.name = "clock_jump", .run = clock_jump},
    {.name = "changed_addresses", .run = changed_addresses},
    {.name = "key_rotation", .run = key_rotation},
    {.name = "cloned_cluster", .run = cloned_cluster},
    {0},
};
