/* SPDX-License-Identifier: Apache-2.0
 *
 * How soon a waiting request learns of a change. Its node reads the key every 4 to 5 s anyway, so
 * these scenarios allow much less. */
#include "tests/sim/scenarios/scenario.h"

enum { SOON_US = 100000, LONG_MS = 60000 };

static bool woken_within(struct sim_cluster *cluster, uint64_t us)
{
    const struct sim_waiter *waiter = &cluster->waiters.at[0];
    const uint64_t until_us = cluster->heap.now_us + us;

    while (waiter->waits && cluster->heap.now_us < until_us)
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    return expect(cluster, waiter->answered_us != 0, "the waiting request is answered in time");
}

/* Waits with the key's present version. */
static bool park(struct sim_cluster *cluster, unsigned node)
{
    waiters_issue(cluster, 0, node, 0);
    if (!woken_within(cluster, SECOND_US))
        return false;
    waiters_issue(cluster, 0, node, LONG_MS);
    return rest(cluster, SOON_US);
}

static bool still_waits(struct sim_cluster *cluster)
{
    return expect(cluster, cluster->waiters.at[0].waits, "the request waits");
}

static bool wakes(struct sim_cluster *cluster, unsigned writer)
{
    return still_waits(cluster) && put(cluster, writer) && woken_within(cluster, SOON_US);
}

/* Subscriptions last 10 s, so the node must renew them. */
static bool waiting_anywhere(struct sim_cluster *cluster)
{
    const unsigned owner = owner_at(cluster, 0), other = stranger(cluster);

    return park(cluster, owner) && wakes(cluster, other) && park(cluster, other) &&
           wakes(cluster, owner) && park(cluster, other) && rest(cluster, 23 * SECOND_US) &&
           wakes(cluster, owner);
}

static bool waiting_for_a_delete(struct sim_cluster *cluster)
{
    struct workload_order order = order_of(owner_at(cluster, 0), RPC_DELETE);

    order.context = &cluster->workload.clients[0].contexts[KEY];
    return put(cluster, order.node) && park(cluster, stranger(cluster)) && still_waits(cluster) &&
           succeed(cluster, &order, "a delete") && woken_within(cluster, SOON_US);
}

/* The two values differ only in the counters of their dots. */
static bool waiting_for_the_same_writer(struct sim_cluster *cluster)
{
    const unsigned owner = owner_at(cluster, 0);

    return put(cluster, owner) && park(cluster, stranger(cluster)) && wakes(cluster, owner);
}

static bool waiting_without_notices(struct sim_cluster *cluster)
{
    cluster->waiters.lose_notices = true;
    return park(cluster, stranger(cluster)) && put(cluster, owner_at(cluster, 0)) &&
           still_waits(cluster) && woken_within(cluster, 5 * SECOND_US + SOON_US);
}

/* The waiter's own copy misses the write. */
static bool waiting_at_an_owner_that_is_behind(struct sim_cluster *cluster)
{
    const unsigned behind = owner_at(cluster, 0), writer = owner_at(cluster, 1);

    if (!park(cluster, behind))
        return false;
    network_block(&cluster->network, writer, behind, true);
    network_block(&cluster->network, behind, writer, true);
    if (!still_waits(cluster) || !put(cluster, writer) || !woken_within(cluster, 2 * SECOND_US))
        return false;
    network_heal(&cluster->network);
    return true;
}

/* Only a fallback has the write, until the split ends. */
static bool waiting_for_a_hint(struct sim_cluster *cluster)
{
    const unsigned alone = stranger(cluster);
    struct workload_order order = order_of(alone, RPC_PUT);

    order.request.options.w = 1;
    order.request.options.pw = 0;
    order.request.options.set |= RPC_OPTION_W | RPC_OPTION_PW;
    cut_off(cluster, alone);
    if (!park(cluster, owner_at(cluster, 0)) || !rest(cluster, 12 * SECOND_US) ||
        !succeed(cluster, &order, "a sloppy put") || !still_waits(cluster))
        return false;
    network_heal(&cluster->network);
    return cluster_quiet(cluster) && woken_within(cluster, SOON_US);
}

static bool waiting_while_owners_restart(struct sim_cluster *cluster)
{
    if (!put(cluster, owner_at(cluster, 0)) || !park(cluster, stranger(cluster)))
        return false;
    for (unsigned i = 0; i < 3; i++) {
        driver_kill(&cluster->driver, owner_at(cluster, i));
        driver_start(&cluster->driver, owner_at(cluster, i));
        if (!rest(cluster, SECOND_US))
            return false;
    }
    return wakes(cluster, owner_at(cluster, 0));
}

/* The key has one copy, and moves to another node. The change of members must not wait. */
static bool waiting_while_owners_change(struct sim_cluster *cluster)
{
    const unsigned owner = owner_at(cluster, 0), node = stranger(cluster);

    return put(cluster, owner) && park(cluster, owner) &&
           script_run(cluster, "B weight A 0; B copying; B stable;") && rest(cluster, SOON_US) &&
           wakes(cluster, node);
}

const struct scenario scenarios_waiting[] = {
    {"waiting_anywhere", .run = waiting_anywhere},
    {"waiting_for_a_delete", .run = waiting_for_a_delete},
    {"waiting_for_the_same_writer", .run = waiting_for_the_same_writer},
    {"waiting_without_notices", .run = waiting_without_notices},
    {"waiting_at_an_owner_that_is_behind", .run = waiting_at_an_owner_that_is_behind},
    {"waiting_for_a_hint", .run = waiting_for_a_hint},
    {"waiting_while_owners_restart", .run = waiting_while_owners_restart},
    {"waiting_while_owners_change", .run = waiting_while_owners_change, .copies = 1},
    {0},
};
