/* SPDX-License-Identifier: Apache-2.0
 *
 * Values expire while nothing can be purged. Their bytes must go, and no value may go early. After
 * each scenario cluster_judge requires that the copies are equal, and that the keys are purged. */
#include "node/machine.h"
#include "tests/sim/scenarios/scenario.h"

enum {
    SIZE = 5000, /* of a value that expires: more than all other bytes of a store */
    SOON_MS = 3000,
    LATER_MS = 600000,
    HOUR_MS = 3600000,
    AMPLE_US = 8 * SECOND_US, /* for SOON_MS, and for the purge delay after a put or a start */
};

static unsigned put_expiring(struct sim_cluster *cluster, struct workload_order order,
                             uint64_t ttl_ms)
{
    const struct op *op;

    order.value_size = SIZE;
    order.request.options.ttl_ms = ttl_ms;
    order.request.options.set |= RPC_OPTION_TTL_MS;
    op = succeed(cluster, &order, "a put");
    return op ? op->value : 0;
}

/* Whether the machine has the bytes of so many large values, in records or in hints. */
static bool holds(struct sim_cluster *cluster, unsigned node, unsigned count)
{
    const struct machine *machine = &cluster->driver.machines[node];
    uint64_t bytes = 0;

    for (unsigned loop = 0; loop < machine->loops; loop++) {
        struct store_status status;

        store_status(machine->parts[MACHINE_LOOP + loop].node->replica.store, &status);
        bytes += status.live_bytes;
    }
    return expect(cluster, bytes / SIZE <= count, "the bytes of expired values are freed") &&
           expect(cluster, bytes / SIZE == count, "other values keep their bytes");
}

/* A value alone, one beside a live sibling, and a last write. */
static bool put_all_kinds(struct sim_cluster *cluster, uint64_t ttl_ms)
{
    return put(cluster, 0) && put_expiring(cluster, order_of(0, RPC_PUT), ttl_ms) &&
           put_expiring(cluster, on_key(KEY + 1, order_of(0, RPC_PUT)), ttl_ms) &&
           put_expiring(cluster, on_key(LWW_KEY, order_of(0, RPC_PUT)), ttl_ms) &&
           rest(cluster, SECOND_US);
}

static void restart(struct sim_cluster *cluster, unsigned node)
{
    driver_kill(&cluster->driver, node);
    driver_start(&cluster->driver, node);
}

/* Node 2 returns with the old bytes. One link stays cut, so that no purge can remove them. */
static bool member_away(struct sim_cluster *cluster)
{
    if (!put_all_kinds(cluster, SOON_MS) || !holds(cluster, 2, 3))
        return false;
    driver_kill(&cluster->driver, 2);
    restart(cluster, 1);
    if (!rest(cluster, AMPLE_US) || !holds(cluster, 0, 0) || !holds(cluster, 1, 0))
        return false;
    network_block(&cluster->network, 0, 2, true);
    network_block(&cluster->network, 2, 0, true);
    driver_start(&cluster->driver, 2);
    if (!rest(cluster, 4 * SECOND_US) || !holds(cluster, 1, 0) || !holds(cluster, 2, 0))
        return false;
    network_heal(&cluster->network);
    return true;
}

/* Of five nodes, two owners are away. The other two keep hints for them. */
static bool hints(struct sim_cluster *cluster)
{
    const unsigned away[] = {owner_at(cluster, 1), owner_at(cluster, 2)};
    struct workload_order order = order_of(owner_at(cluster, 0), RPC_PUT);

    order.request.options.pw = 1;
    order.request.options.set |= RPC_OPTION_PW;
    for (unsigned i = 0; i < ARRAY_SIZE(away); i++)
        driver_kill(&cluster->driver, away[i]);
    if (!rest(cluster, 2 * SECOND_US) || !put_expiring(cluster, order, SOON_MS) ||
        !rest(cluster, SECOND_US) || !holds(cluster, stranger(cluster), 1) ||
        !rest(cluster, AMPLE_US))
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        if (driver_running(&cluster->driver, i) && !holds(cluster, i, 0))
            return false;
    for (unsigned i = 0; i < ARRAY_SIZE(away); i++)
        driver_start(&cluster->driver, away[i]);
    return true;
}

/* Node 0 has a right clock. It goes by what the other node told before it went away. */
static bool last_node(struct sim_cluster *cluster)
{
    if (!put_all_kinds(cluster, SOON_MS))
        return false;
    driver_kill(&cluster->driver, 1);
    if (!rest(cluster, AMPLE_US) || !holds(cluster, 0, 0))
        return false;
    driver_start(&cluster->driver, 1);
    return true;
}

static bool correct_clock(struct sim_cluster *cluster)
{
    cluster->driver.machines[0].skew_ms = 0;
    network_heal(&cluster->network);
    return rest(cluster, AMPLE_US) && holds(cluster, 0, 3) && holds(cluster, 1, 3);
}

/* Node 0 is an hour ahead, and node 2 is away. One sibling does expire, after node 1 has heard the
 * wrong time, and takes no other with it. A put through node 0 drops none either. */
static bool wrong_clock(struct sim_cluster *cluster)
{
    const struct workload_order sibling = order_of(0, RPC_PUT);

    if (!put_all_kinds(cluster, LATER_MS) ||
        !put_expiring(cluster, sibling, REMOTE_CLOCK_REFRESH_MS + SOON_MS))
        return false;
    driver_kill(&cluster->driver, 2);
    cluster->driver.machines[0].skew_ms = HOUR_MS;
    if (!rest(cluster, 2 * AMPLE_US) || !succeed(cluster, &sibling, "a put"))
        return false;
    driver_start(&cluster->driver, 2);
    return correct_clock(cluster);
}

/* Node 0 is cut off, and its clock says that it was suspended for an hour. Later it starts again,
 * and hears nobody. */
static bool alone_with_wrong_clock(struct sim_cluster *cluster)
{
    if (!put_all_kinds(cluster, LATER_MS))
        return false;
    cut_off(cluster, 0);
    cluster->driver.machines[0].skew_ms = HOUR_MS;
    cluster->driver.machines[0].clock_us += HOUR_MS * UINT64_C(1000);
    if (!rest(cluster, 2 * AMPLE_US))
        return false;
    restart(cluster, 0);
    return rest(cluster, 2 * AMPLE_US) && correct_clock(cluster);
}

/* Nodes 0 and 1 are ahead, and node 2 is away. Node 3 still answers, and its clock counts. */
static bool two_wrong_clocks(struct sim_cluster *cluster)
{
    if (!put_all_kinds(cluster, LATER_MS))
        return false;
    driver_kill(&cluster->driver, 2);
    cluster->driver.machines[0].skew_ms = cluster->driver.machines[1].skew_ms = HOUR_MS;
    if (!rest(cluster, 3 * AMPLE_US))
        return false;
    cluster->driver.machines[1].skew_ms = 0;
    driver_start(&cluster->driver, 2);
    return correct_clock(cluster);
}

static bool none_reclaimed(struct sim_cluster *cluster)
{
    uint64_t count = 0;

    for (unsigned loop = 0; loop < cluster->driver.machines[0].loops; loop++)
        count +=
            cluster->driver.machines[0].parts[MACHINE_LOOP + loop].node->env.counters.reclaimed;
    return expect(cluster, count == 0, "nothing is reclaimed yet");
}

/* The values expire after the purge delay, so that only the wait for the purge protects them. */
static bool all_up(struct sim_cluster *cluster)
{
    return put_all_kinds(cluster, AMPLE_US / 1000) && rest(cluster, 2 * AMPLE_US) &&
           holds(cluster, 0, 0) && none_reclaimed(cluster);
}

/* A repeated put must find its first attempt. */
static bool young_record(struct sim_cluster *cluster)
{
    if (!rest(cluster, AMPLE_US))
        return false;
    driver_kill(&cluster->driver, 2);
    if (!put_all_kinds(cluster, 1) || !rest(cluster, 2 * SECOND_US) || !none_reclaimed(cluster))
        return false;
    driver_start(&cluster->driver, 2);
    return true;
}

const struct scenario scenarios_expiry[] = {
    {.name = "expiry_all_up", .run = all_up, .nodes = 3},
    {.name = "expiry_young_record", .run = young_record, .nodes = 3},
    {.name = "expiry_member_away", .run = member_away, .nodes = 3},
    {.name = "expiry_hints", .run = hints},
    {.name = "expiry_last_node", .run = last_node, .nodes = 2, .copies = 2},
    {.name = "expiry_wrong_clock", .run = wrong_clock, .nodes = 3},
    {.name = "expiry_alone_with_wrong_clock", .run = alone_with_wrong_clock, .nodes = 3},
    {.name = "expiry_two_wrong_clocks", .run = two_wrong_clocks, .nodes = 4, .copies = 4},
    {0},
};
