/* SPDX-License-Identifier: Apache-2.0
 *
 * Wall clocks are wrong from the start or by a step, and the cluster's time stays right. */
#include "node/machine.h"
#include "tests/sim/scenarios/scenario.h"

enum {
    HOUR_MS = 3600000,
    NEAR_MS = 100, /* a loop's time is as old as its last tick */
    TTL_MS = 600000,
};

static bool time_is(struct sim_cluster *cluster, int64_t ahead_ms)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct machine *machine = &cluster->driver.machines[i];

        for (unsigned loop = 0; driver_running(&cluster->driver, i) && loop < machine->loops;
             loop++) {
            const uint64_t wall_ms = machine->parts[MACHINE_LOOP + loop].node->env.wall_ms;
            const int64_t off_ms = (int64_t)(wall_ms - driver_wall_ms(&cluster->driver)) - ahead_ms;

            if (!expect(cluster, MAX(off_ms, -off_ms) < NEAR_MS, "all nodes have the same time"))
                return false;
        }
    }
    return true;
}

static struct workload_order expiring_put(unsigned node)
{
    struct workload_order order = order_of(node, RPC_PUT);

    order.request.options.ttl_ms = TTL_MS;
    order.request.options.set |= RPC_OPTION_TTL_MS;
    return order;
}

static void restart_with(struct sim_cluster *cluster, unsigned node, int64_t skew_ms)
{
    driver_kill(&cluster->driver, node);
    cluster->driver.machines[node].skew_ms = skew_ms;
    driver_start(&cluster->driver, node);
}

static bool set_all_right(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        cluster->driver.machines[i].skew_ms = 0;
        if (!driver_running(&cluster->driver, i))
            driver_start(&cluster->driver, i);
    }
    network_heal(&cluster->network);
    return rest(cluster, 5 * SECOND_US) && time_is(cluster, 0);
}

/* With node 2 away, no majority could decide. Node 0 takes the time that node 1 has kept. */
static bool wrong_at_start(struct sim_cluster *cluster)
{
    driver_kill(&cluster->driver, 2);
    for (int sign = -1; sign <= 1; sign += 2) {
        restart_with(cluster, 0, sign * HOUR_MS);
        if (!rest(cluster, 3 * SECOND_US) || !time_is(cluster, 0))
            return false;
    }
    return set_all_right(cluster);
}

/* A get needs no other node, but waits for the first answer of one. */
static bool read_at_start(struct sim_cluster *cluster)
{
    struct workload_order write = expiring_put(0), read = order_of(0, RPC_GET);
    const struct op *op = succeed(cluster, &write, "a put");
    const unsigned value = op ? op->value : 0;

    if (!op || !rest(cluster, SECOND_US))
        return false;
    read.request.options.r = read.request.options.pr = 1;
    read.request.options.set |= RPC_OPTION_R | RPC_OPTION_PR;
    driver_kill(&cluster->driver, 0);
    cluster->driver.machines[0].skew_ms = HOUR_MS;
    for (unsigned i = 1; i < 3; i++)
        driver_freeze(&cluster->driver, i, cluster->heap.now_us + SECOND_US / 4);
    driver_start(&cluster->driver, 0);
    return rest(cluster, SECOND_US / 10) && shows(cluster, read, value) && set_all_right(cluster);
}

/* The write cannot wait for the first answer of another node. */
static bool hasty_write_at_start(struct sim_cluster *cluster)
{
    struct workload_order write = expiring_put(0);
    const struct op *op;

    write.request.options.timeout_ms = 200;
    for (unsigned i = 1; i < 3; i++)
        driver_freeze(&cluster->driver, i, cluster->heap.now_us + SECOND_US / 2);
    restart_with(cluster, 0, HOUR_MS);
    op = rest(cluster, SECOND_US / 10) ? cluster_call(cluster, &write) : NULL;
    return op &&
           expect(cluster, strcmp(op->code, "not_ready") == 0, "a put with a ttl is refused") &&
           set_all_right(cluster);
}

/* Two nodes start without the third. They take the earlier clock, and store no time. */
static bool disputed(struct sim_cluster *cluster)
{
    const struct workload_order write = expiring_put(0);
    const struct op *op;

    driver_kill(&cluster->driver, 2);
    driver_kill(&cluster->driver, 1);
    restart_with(cluster, 0, HOUR_MS);
    driver_start(&cluster->driver, 1);
    if (!rest(cluster, 3 * SECOND_US) || !time_is(cluster, 0) || !put(cluster, 0))
        return false;
    op = cluster_call(cluster, &write);
    if (!op || !expect(cluster, strcmp(op->code, "not_ready") == 0, "a put with a ttl is refused"))
        return false;
    driver_start(&cluster->driver, 2);
    return rest(cluster, 4 * SECOND_US) && succeed(cluster, &write, "a put with a ttl") &&
           set_all_right(cluster);
}

/* Node 2 still remembers a clock that has been corrected when the next one goes wrong. */
static bool wrong_in_turn(struct sim_cluster *cluster)
{
    /* From now on node 2 asks the other two at different moments. */
    if (!rest(cluster, REMOTE_CLOCK_REFRESH_MS * UINT64_C(500)))
        return false;
    restart_with(cluster, 1, 0);
    if (!rest(cluster, SECOND_US))
        return false;
    for (unsigned turn = 0; turn < 12; turn++) {
        cluster->driver.machines[turn % 2].skew_ms = HOUR_MS;
        cluster->driver.machines[1 - turn % 2].skew_ms = 0;
        for (unsigned i = 0; i < 35; i++) {
            if (!rest(cluster, SECOND_US / 10) || !time_is(cluster, 0))
                return false;
        }
    }
    return set_all_right(cluster);
}

/* The clocks are set one after the other. The time follows when most are. */
static bool set_together(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        if (!time_is(cluster, 2 * i > cluster->driver.nodes ? HOUR_MS : 0))
            return false;
        cluster->driver.machines[i].skew_ms = HOUR_MS;
        if (!rest(cluster, (REMOTE_CLOCK_REFRESH_MS + 3000) * UINT64_C(1000)))
            return false;
    }
    return time_is(cluster, HOUR_MS) && set_all_right(cluster);
}

/* The machine's monotonic clock counts a suspension of an hour that never was. */
static bool false_suspension(struct sim_cluster *cluster)
{
    driver_kill(&cluster->driver, 2);
    cluster->driver.machines[0].skew_ms = HOUR_MS;
    cluster->driver.machines[0].clock_us += HOUR_MS * UINT64_C(1000);
    return rest(cluster, SECOND_US / 2) && time_is(cluster, 0) && set_all_right(cluster);
}

/* A hypervisor stops the monotonic clock. */
static bool paused(struct sim_cluster *cluster)
{
    driver_halt(&cluster->driver, 0, cluster->heap.now_us + 3 * SECOND_US, DRIVER_PAUSED);
    return rest(cluster, 3 * SECOND_US + SECOND_US / 2) && time_is(cluster, 0);
}

const struct scenario scenarios_clocks[] = {
    {.name = "clock_wrong_at_start", .run = wrong_at_start, .nodes = 3},
    {.name = "clock_read_at_start", .run = read_at_start, .nodes = 3},
    {.name = "clock_hasty_write_at_start", .run = hasty_write_at_start, .nodes = 3},
    {.name = "clock_disputed", .run = disputed, .nodes = 3},
    {.name = "clock_wrong_in_turn", .run = wrong_in_turn, .nodes = 3},
    {.name = "clock_set_together", .run = set_together},
    {.name = "clock_set_together_on_two", .run = set_together, .nodes = 2, .copies = 2},
    {.name = "clock_set_alone", .run = set_together, .nodes = 1, .copies = 1},
    {.name = "clock_false_suspension", .run = false_suspension, .nodes = 3},
    {.name = "clock_paused", .run = paused, .nodes = 3},
    {0},
};
