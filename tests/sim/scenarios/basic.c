/* SPDX-License-Identifier: Apache-2.0
 *
 * Scripted runs: what a reader of README.md would try first, without randomness but for the
 * delays. */
#include "proto/base/bits.h"
#include "proto/base/partition.h"
#include "tests/sim/scenarios/scenario.h"

static bool put_here_get_there(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        unsigned value = put(cluster, i);

        if (value == 0 || !get(cluster, (i + 2) % SCENARIO_NODES, value))
            return false;
    }
    return true;
}

static bool delete_it(struct sim_cluster *cluster)
{
    struct workload_order order = order_of(2, RPC_DELETE);
    const struct op *op;

    if (put(cluster, 0) == 0)
        return false;
    order.context = &cluster->workload.clients[0].contexts[KEY];
    op = cluster_call(cluster, &order);
    if (!op || !expect(cluster, op->state == OP_DONE, "a delete is acknowledged"))
        return false;
    order = order_of(4, RPC_GET);
    op = cluster_call(cluster, &order);
    return op && expect(cluster, op->state == OP_DONE && op->shown_count == 0,
                        "what was deleted is not found");
}

static bool kill_two_of_five(struct sim_cluster *cluster)
{
    unsigned value = put(cluster, 0), left = stranger(cluster);

    if (value == 0)
        return false;
    driver_kill(&cluster->driver, owner_at(cluster, 0));
    driver_kill(&cluster->driver, owner_at(cluster, 1));
    if (!rest(cluster, 2 * SECOND_US) || !get(cluster, left, value))
        return false;
    value = put(cluster, left);
    if (value == 0 || !get(cluster, left, value))
        return false;
    driver_start(&cluster->driver, owner_at(cluster, 0));
    driver_start(&cluster->driver, owner_at(cluster, 1));
    return rest(cluster, 10 * SECOND_US) && get(cluster, owner_at(cluster, 0), value);
}

static bool kill_all(struct sim_cluster *cluster)
{
    unsigned value = put(cluster, 3);

    if (value == 0)
        return false;
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_kill(&cluster->driver, i);
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_start(&cluster->driver, i);
    return rest(cluster, 10 * SECOND_US) && get(cluster, 1, value);
}

static bool hints_come_home(struct sim_cluster *cluster)
{
    unsigned gone = owner_at(cluster, 2), value;

    driver_kill(&cluster->driver, gone);
    if (!rest(cluster, 5 * SECOND_US))
        return false;
    value = put(cluster, stranger(cluster));
    if (value == 0 || !rest(cluster, 3 * SECOND_US))
        return false;
    if (!expect(cluster, BITS_COUNT(cluster->checker.ledger.values[value].written) == 3,
                "a fallback takes the dead owner's copy"))
        return false;
    driver_start(&cluster->driver, gone);
    if (!cluster_quiet(cluster))
        return false;
    return expect(cluster, cluster->checker.ledger.values[value].written >> gone & 1,
                  "the copy comes home");
}

/* Of all machines at once, while each has written what it has not synced: whatever of that is left,
 * in whatever order, the rest is there, and everybody still counts. */
static bool lose_power_once(struct sim_cluster *cluster)
{
    struct workload_order order = order_of(0, RPC_PUT);
    const struct op *op;
    unsigned value;

    order.request.options.dw = 3;
    order.request.options.w = 3;
    order.request.options.set |= RPC_OPTION_DW | RPC_OPTION_W | RPC_OPTION_OVERWRITE;
    order.request.options.overwrite = true;
    op = cluster_call(cluster, &order);
    if (!op || !expect(cluster, op->state == OP_DONE && op->durable == 3,
                       "a put with dw=3 is acknowledged by three"))
        return false;
    value = op->value;
    for (unsigned i = 0; i < 20; i++) {
        order = on_key((KEY + 1 + i) % LEDGER_KEYS, order_of(0, RPC_PUT));
        order.request.options.overwrite = true;
        order.request.options.set |= RPC_OPTION_OVERWRITE;
        if (order.key != KEY && !cluster_call(cluster, &order))
            return false;
    }
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_power_loss(&cluster->driver, i, false);
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        driver_start(&cluster->driver, i);
    for (uint32_t us = 200; us < 10000; us += us / 2) { /* the next start has to know it, too */
        if (!rest(cluster, us))
            return false;
        for (unsigned i = 0; i < SCENARIO_NODES; i++) {
            driver_kill(&cluster->driver, i);
            driver_start(&cluster->driver, i);
        }
    }
    return rest(cluster, 10 * SECOND_US) && get(cluster, 2, value);
}

/* Not every power loss leaves a hole in a log. */
static bool power_loss(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < 3; i++)
        if (!lose_power_once(cluster))
            return false;
    return true;
}

static bool orderly_stop(struct sim_cluster *cluster)
{
    unsigned value = put(cluster, 0);

    if (value == 0)
        return false;
    driver_stop(&cluster->driver, owner_at(cluster, 0));
    if (!rest(cluster, 5 * SECOND_US) ||
        !expect(cluster, !driver_running(&cluster->driver, owner_at(cluster, 0)),
                "an orderly stop ends") ||
        !get(cluster, stranger(cluster), value))
        return false;
    driver_start(&cluster->driver, owner_at(cluster, 0));
    return rest(cluster, 5 * SECOND_US) && get(cluster, owner_at(cluster, 0), value);
}

/* A node that is alone cannot be fooled into "not found", and says so in time. */
static bool split_off(struct sim_cluster *cluster)
{
    unsigned value = put(cluster, 0), alone = stranger(cluster);
    struct workload_order order = order_of(alone, RPC_GET);
    const struct op *op;

    if (value == 0)
        return false;
    cut_off(cluster, alone);
    if (!rest(cluster, 100000))
        return false;
    op = cluster_call(cluster, &order);
    if (!op || !expect(cluster, op->state == OP_REFUSED, "a read without an owner fails"))
        return false;
    network_heal(&cluster->network);
    return rest(cluster, 10 * SECOND_US) && get(cluster, alone, value);
}

/* A client that does not route: all its requests come to loops that do not have the key, and hop;
 * also while a node starts anew. */
static bool hop(struct sim_cluster *cluster)
{
    uint64_t position =
        ring_position(cluster->ring_seed, ledger_bucket(KEY), ledger_key_bytes(KEY));
    unsigned partition = partition_of(position, cluster->partitions);
    unsigned loops = cluster->options.loops;
    unsigned value;

    cluster->workload.clients[0].loop = 1 + (partition + 1) % loops;
    if (!expect(cluster, loops > 1, "the nodes have several loops") ||
        !put_here_get_there(cluster) || !delete_it(cluster))
        return false;
    value = put(cluster, stranger(cluster));
    driver_kill(&cluster->driver, owner_at(cluster, 0));
    driver_start(&cluster->driver, owner_at(cluster, 0));
    return value != 0 && rest(cluster, 5 * SECOND_US) && get(cluster, owner_at(cluster, 0), value);
}

/* Nodes start with other numbers of loops, one after the other; hints are among what is copied. */
static bool other_loops(struct sim_cluster *cluster)
{
    unsigned gone = owner_at(cluster, 0), value;

    driver_kill(&cluster->driver, gone);
    if (!rest(cluster, 5 * SECOND_US))
        return false;
    value = put(cluster, stranger(cluster));
    for (unsigned i = 0; i < SCENARIO_NODES && value != 0; i++) {
        if (i != gone)
            driver_kill(&cluster->driver, i);
        if (!expect(cluster, driver_reshard(&cluster->driver, i, 1 + i % DRIVER_FEW_LOOPS),
                    "a store is dealt out to another number of loops"))
            return false;
        driver_start(&cluster->driver, i);
        if (!rest(cluster, 5 * SECOND_US) || !get(cluster, i, value))
            return false;
    }
    return value != 0;
}

/* A node that reaches no owner forwards a put to the other fallback, which forwards it to the
 * owners and hears nothing. Both fallbacks' disks are full. The error must say that the put may
 * apply. */
static bool forward_twice(struct sim_cluster *cluster, unsigned entry)
{
    struct workload_order order = order_of(entry, RPC_PUT);
    const unsigned owners = cluster->checker.owners[KEY];
    const unsigned other = BITS_FIRST(~(owners | 1U << entry));

    for (unsigned i = 0; i < 3; i++)
        network_block(&cluster->network, entry, owner_at(cluster, i), true);
    cluster->driver.machines[entry].knobs.free_bytes = 0;
    cluster->driver.machines[other].knobs.free_bytes = 0;
    driver_tell_space(&cluster->driver, other);
    driver_kill(&cluster->driver, entry); /* so that it has no link to an owner */
    driver_start(&cluster->driver, entry);
    if (!rest(cluster, 5 * SECOND_US))
        return false;
    for (unsigned i = 0; i < 3; i++)
        network_block(&cluster->network, owner_at(cluster, i), other, true);
    order.request.options.timeout_ms = 10000;
    (void)workload_issue(&cluster->workload, &order);
    if (!rest(cluster, SECOND_US / 10))
        return false;
    for (unsigned i = 0; i < 3 * 16; i++) /* each time half of them */
        driver_break_links(&cluster->driver, owner_at(cluster, i % 3));
    if (!rest(cluster, SECOND_US))
        return false;
    faults_end(&cluster->faults);
    return cluster_quiet(cluster);
}

static bool lost_second_forward(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++)
        if (!(cluster->checker.owners[KEY] >> i & 1) && !forward_twice(cluster, i))
            return false;
    return true;
}

/* All clients overwrite at once through one handle of libshoal, and every second one needs all
 * owners to sync. After the first, only the last write of each kind is sent. */
static bool busy_key(struct sim_cluster *cluster)
{
    const struct op *ops;
    unsigned first = 0, left_out = 0;

    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        struct workload_order order = order_of(0, RPC_PUT);
        struct rpc_options *options = &order.request.options;

        order.client = i;
        options->overwrite = true;
        options->dw = i % 2 ? 0 : 3;
        options->set |= RPC_OPTION_OVERWRITE | RPC_OPTION_DW;
        cluster->workload.clients[i].shares = true;
        first = workload_issue(&cluster->workload, &order) - i;
    }
    if (!rest(cluster, 2 * SECOND_US))
        return false;
    ops = cluster->checker.ledger.ops + first;
    for (unsigned i = 0; i < WORKLOAD_CLIENTS; i++) {
        left_out += ops[i].left_out;
        cluster->workload.clients[i].shares = i == WORKLOAD_CLIENTS - 1;
    }
    return expect(cluster, left_out == WORKLOAD_CLIENTS - 3, "overwrites are left out") &&
           get(cluster, 0, ops[WORKLOAD_CLIENTS - 1].value);
}

const struct scenario scenarios_basic[] = {
    {.name = "put_here_get_there", .run = put_here_get_there},
    {.name = "delete", .run = delete_it},
    {.name = "kill_two_of_five", .run = kill_two_of_five, .sloppy = true},
    {.name = "kill_all", .run = kill_all},
    {.name = "hints_come_home", .run = hints_come_home},
    {.name = "power_loss", .run = power_loss},
    /* A get shows a write that no owner has synced, and the power fails as soon as it has answered.
     * The first request after that only finds that its connection is gone. */
    {"unsynced_get", .nodes = 4,
     .script = "ABC hang_syncs_ms 500; A unsynced_put 3; D quorum_get; ABCD black_out; ABCD start;"
               "wait 5000; A try_quorum_get; A quorum_get;"},
    /* The get's own node counts as one of the two copies. */
    {"unsynced_get_at_owner", .nodes = 3,
     .script = "AC hang_syncs_ms 500; A unsynced_put 3; A quorum_get; ABC black_out; AC start;"
               "wait 5000; A try_quorum_get; A quorum_get; B start;"},
    /* Only A has the write, which has failed, until the get brings it to B. */
    {"unsynced_write_back", .nodes = 3,
     .script = "C kill; B free_kib 0; A cannot_put; B free_kib 1000000; B hang_syncs_ms 500;"
               "A quorum_get; AB black_out; BC start; wait 5000; B quorum_get; A start;"},
    {.name = "orderly_stop", .run = orderly_stop},
    {.name = "split_off", .run = split_off},
    {.name = "hop", .run = hop, .loops = 3},
    {.name = "other_loops", .run = other_loops, .loops = 2},
    {.name = "lost_second_forward", .run = lost_second_forward},
    {.name = "busy_key", .run = busy_key},
    {0},
};
