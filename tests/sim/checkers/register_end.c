/* SPDX-License-Identifier: Apache-2.0
 *
 * After the faults, each register must be usable at every member, and a dead one must leave every
 * node. cluster_judge.c compares the copies that stay. */
#include "tests/sim/world/cluster.h"

enum { SECOND_US = 1000000, TRIES_MAX = 8, PATIENCE_US = 30 * SECOND_US };

/* An idle link to a machine that lost its power breaks only when it is used. */
static bool succeeds(struct sim_cluster *cluster, unsigned key, unsigned node,
                     enum rpc_method method)
{
    const struct history_op *op = NULL;

    for (unsigned i = 0; i < TRIES_MAX; i++) {
        struct register_order order = registers_order(cluster, REGISTER_CLIENTS - 1, key, method);

        order.node = node;
        registers_issue(cluster, &order);
        op = registers_await(cluster, order.client);
        if (!op || op->outcome == HISTORY_DONE)
            return op;
        if (op->error != RPC_STALE && !cluster_run(cluster, cluster->heap.now_us + SECOND_US / 2))
            return false;
    }
    register_broken(cluster, key, "a request through node %u of a quiet cluster fails", node);
    return false;
}

/* If the faults have destroyed all copies, only an operator can make the register usable. */
static bool give_up_if_lost(struct sim_cluster *cluster, unsigned key)
{
    const struct register_key *held = &cluster->register_checker.keys[key];
    const unsigned owner = register_owner(cluster, key, 0);

    if (!held->excused_us || held->copies[owner].votes)
        return true;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        cluster->driver.machines[i].store_harmed = true; /* its partitions are compared */
    workload_ask(&cluster->workload, 0, owner, RPC_REPAIR);
    return cluster_run(cluster, cluster->heap.now_us + 2 * SECOND_US) && cluster_quiet(cluster);
}

/* The faults are over, so an excused register must be right again from its next put on. */
static bool end_excuse(struct sim_cluster *cluster, unsigned key)
{
    const struct register_key *held = &cluster->register_checker.keys[key];

    if (!held->excused_us)
        return true;
    if (!succeeds(cluster, key, register_owner(cluster, key, 0), RPC_REGISTER_PUT) ||
        !register_checker_histories(cluster))
        return false;
    register_checker_resume(cluster, key,
                            held->history.ops[cluster->registers.clients[REGISTER_CLIENTS - 1].op]);
    return true;
}

/* The first register is deleted, the second keeps a value, and the last is only read. */
static bool use(struct sim_cluster *cluster, unsigned key)
{
    const unsigned node = driver_pick(&cluster->registers.prng, cluster->driver.members);

    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        if (driver_is_member(&cluster->driver, i) && !succeeds(cluster, key, i, RPC_REGISTER_GET))
            return false;
    return key == REGISTER_KEYS - 1 ||
           (succeeds(cluster, key, node, RPC_REGISTER_PUT) &&
            succeeds(cluster, key, node, key == 0 ? RPC_REGISTER_DELETE : RPC_REGISTER_GET));
}

/* Whether a member has a record that was dead at this time. A version that is ahead stays, and so
 * does an id that a wrong clock has drawn. */
static bool lingers(const struct sim_cluster *cluster, unsigned key, uint64_t wall_ms)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct register_copy *copy = &cluster->register_checker.keys[key].copies[i];
        const struct register_view *view = &copy->view;

        if (driver_is_member(&cluster->driver, i) && copy->hash != 0 && !view->ahead &&
            (!view->has_value || (view->expires_ms > 0 && view->expires_ms <= wall_ms)) &&
            register_latest_id_ms(view->forgotten_ms, view->receipts) <= wall_ms)
            return true;
    }
    return false;
}

/* Whether a member has the bytes of a value that had expired by this time, also of an import. */
static bool keeps_expired(const struct sim_cluster *cluster, unsigned key, uint64_t wall_ms)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct register_view *view = &cluster->register_checker.keys[key].copies[i].view;

        if (driver_is_member(&cluster->driver, i) && view->expires_ms > 0 &&
            view->expires_ms <= wall_ms)
            return true;
    }
    return false;
}

static bool is_unfinished(const struct sim_cluster *cluster, unsigned key, uint64_t)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct register_view *view = &cluster->register_checker.keys[key].copies[i].view;

        if (driver_is_member(&cluster->driver, i) && view->intent.size + view->decisions.size > 0)
            return true;
    }
    return false;
}

static bool await_none(struct sim_cluster *cluster, unsigned keys,
                       bool (*has)(const struct sim_cluster *, unsigned, uint64_t),
                       const char *complaint)
{
    const uint64_t wall_ms = driver_wall_ms(&cluster->driver);
    const uint64_t until_us =
        cluster->heap.now_us + cluster->driver.config.purge_delay_ms * UINT64_C(2000) + PATIENCE_US;

    for (unsigned key = 0; key < keys; key++) {
        while (has(cluster, key, wall_ms) &&
               cluster_run(cluster, MAX(heap_next_us(&cluster->heap),
                                        cluster->heap.now_us + SECOND_US / 10))) {
            if (cluster->heap.now_us > until_us)
                register_broken(cluster, key, "%s", complaint);
        }
    }
    return !cluster->checker.failed;
}

/* Clients read most expired values away. Nobody reads this one, and it cannot be purged. */
static bool import_lease(struct sim_cluster *cluster)
{
    enum { TTL_MS = 30 };
    struct register_order order =
        registers_order(cluster, REGISTER_CLIENTS - 1, 0, RPC_REGISTER_PUT);

    order.node = register_owner(cluster, 0, 0);
    order.op.ttl_ms = TTL_MS;
    registers_as_import(cluster, 1, &order.op);
    registers_issue(cluster, &order);
    return registers_await(cluster, order.client) &&
           cluster_run(cluster, cluster->heap.now_us + SECOND_US) &&
           await_none(cluster, 1, keeps_expired, "an imported value keeps its bytes");
}

/* The nodes must end all transactions before anybody uses the registers again. */
static bool end_transactions(struct sim_cluster *cluster, unsigned keys)
{
    if (!cluster->options.transactions)
        return true;
    for (unsigned key = 0; key < keys; key++)
        if (!give_up_if_lost(cluster, key))
            return false;
    return await_none(cluster, keys, is_unfinished, "an intent or a decision remains") &&
           transactions_judge(cluster);
}

bool register_checker_end(struct sim_cluster *cluster)
{
    const unsigned keys = cluster->register_checker.enabled ? cluster->registers.style.keys : 0;

    cluster->registers.style.held_per_million = cluster->registers.style.hasty_per_million = 0;
    cluster->registers.style.rival_per_million = 0;
    if (!end_transactions(cluster, keys) ||
        !await_none(cluster, keys, keeps_expired, "an expired value keeps its bytes"))
        return false;
    for (unsigned key = 0; key < keys; key++)
        if (!give_up_if_lost(cluster, key) || !end_excuse(cluster, key) || !use(cluster, key))
            return false;
    return await_none(cluster, keys, lingers, "a dead record was not purged") &&
           (!cluster->registers.style.imports || import_lease(cluster)) &&
           register_checker_histories(cluster);
}
