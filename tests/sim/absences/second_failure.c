/* SPDX-License-Identifier: Apache-2.0
 *
 * A second member dies at the very moment at which a removal or a return reaches a certain stage.
 * Some stages last only milliseconds, so random faults would rarely meet them. absences.h says what
 * must hold afterwards. */
#include "node/control/machine.h"
#include "node/machine.h"
#include "proto/base/bits.h"
#include "tests/sim/absences/stages.h"
#include "tests/sim/world/cluster.h"

#include <stdio.h>

enum {
    SECOND_US = 1000000,
    STEP_US = 100000,
    PATIENCE_US = 120 * SECOND_US,
    SEED_BLOCK = 64,
};

/* Seeds come in blocks, so that a short range of them goes through all stages. */
bool second_failure_is_drawn(const struct sim_cluster *cluster)
{
    return cluster->options.seed / SEED_BLOCK % 3 == 1;
}

static bool return_is_wanted(const struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const struct control *control = cluster->driver.machines[i].parts[MACHINE_CONTROL].control;

        for (unsigned k = 0; control && k < control->wanted.count; k++)
            if (control->wanted.at[k].kind == CHANGE_ADD)
                return true;
    }
    return false;
}

/* The stage of the member that is furthest ahead, or -1 before the removal. */
static int stage_of(const struct sim_cluster *cluster, unsigned victim)
{
    const enum epoch_stage stage = cluster->membership.epoch->stage;

    if (!(cluster->membership.listed >> victim & 1)) {
        if (stage == EPOCH_STABLE)
            return return_is_wanted(cluster) ? RETURN_WANTED : REMOVAL_DONE;
        return stage == EPOCH_COPYING ? REMOVAL_COPYING : REMOVAL_SWITCHING;
    }
    if (cluster->absences.returns == cluster->absences.early_returns)
        return cluster->membership.given_up >> victim & 1 ? REMOVAL_WANTED : -1;
    if (stage == EPOCH_STABLE)
        return RETURN_DONE;
    return stage == EPOCH_COPYING ? RETURN_COPYING : RETURN_SWITCHING;
}

bool stages_run_to(struct sim_cluster *cluster, unsigned victim, enum stage stage)
{
    const uint64_t until_us = cluster->heap.now_us + PATIENCE_US + 4 * regions_far_us(cluster);
    uint64_t renew_us = 0;

    while (!cluster->checker.failed && stage_of(cluster, victim) < (int)stage) {
        if (cluster->heap.now_us > until_us) {
            checker_broken(&cluster->checker, 23, -1, "node %u stays in stage %d of its absence",
                           victim, stage_of(cluster, victim));
        } else if (cluster->heap.now_us >= renew_us) {
            renew_us = cluster->heap.now_us + STEP_US;
            (void)absences_step(cluster, cluster->heap.now_us);
        } else {
            (void)cluster_run(cluster, heap_next_us(&cluster->heap));
        }
    }
    return !cluster->checker.failed;
}

/* The members that serve, and that no other member ignores, by bit. */
static unsigned working(const struct sim_cluster *cluster)
{
    unsigned machines = 0;

    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        machines |= (unsigned)driver_serving(&cluster->driver.machines[i]) << i;
    return machines & cluster->driver.members;
}

/* Whether an owner in each layout works, and enough nodes of the preference list for a sloppy
 * quorum. Some runs leave the fallbacks next to no room for hints, so only owners count there. */
static bool put_must_succeed(const struct sim_cluster *cluster, unsigned node, unsigned key)
{
    const struct cluster *view = &cluster->driver.machines[node].parts[MACHINE_LOOP].node->cluster;
    const bool hints_fit = view->env->config.store.hint_bytes_max >= 1 << 20;
    const unsigned machines = working(cluster);
    struct key_preflist preflist;
    uint32_t up = 0;

    cluster_preflist(view, view->epoch, ledger_bucket(key), ledger_key_bytes(key), &preflist);
    for (unsigned i = 0; i < (hints_fit ? preflist.list.count : preflist.writers); i++) {
        for (unsigned k = 0; k < cluster->driver.nodes; k++)
            if (cluster->driver.machines[k].id == preflist_member(&preflist, i)->id)
                up |= (machines >> k & 1) << i;
    }
    return BITS_COUNT(up) >= MAX(2U, view->layout->regions[preflist.region].copies / 2U + 1) &&
           up & ((1U << preflist.list.owner_count) - 1) &&
           (!preflist.other_owners || up & preflist.other_owners);
}

static bool check_puts(struct sim_cluster *cluster)
{
    for (unsigned key = 0; key < LEDGER_KEYS && working(cluster); key++) {
        struct workload_order order = {.node =
                                           driver_pick(&cluster->absences.prng, working(cluster)),
                                       .key = key,
                                       .value_size = 16,
                                       .request.method = RPC_PUT};
        const struct op *op;

        if (!put_must_succeed(cluster, order.node, key))
            continue;
        rpc_options_default(&order.request.options);
        order.request.options.lww = ledger_class(key) == KEY_LWW;
        order.request.options.set = RPC_OPTION_LWW | RPC_OPTION_REQUEST_ID;
        if (cluster->checker.default_level != CONSISTENCY_NONE)
            levels_name(&order.request.options, CONSISTENCY_SLOPPY_QUORUM);
        op = cluster_call(cluster, &order);
        if (!op)
            return false;
        cluster->absences.sloppy_puts += op->state == OP_DONE;
        if (op->state != OP_DONE && strcmp(op->code, "too_many_siblings") != 0 &&
            strcmp(op->code, "too_large") != 0) {
            checker_broken(&cluster->checker, 23, (int)key,
                           "a sloppy put at node %u fails with \"%s\", although the nodes %x work",
                           order.node, op->code, working(cluster));
            return false;
        }
    }
    return true;
}

static bool kill_and_check(struct sim_cluster *cluster, unsigned machine)
{
    if (cluster->options.log)
        printf("%11.6f node %u dies too\n", (double)cluster->heap.now_us / 1e6, machine);
    driver_kill(&cluster->driver, machine);
    if (!absences_run(cluster, cluster->heap.now_us + 2 * SECOND_US))
        return false;
    absences_set_clients(cluster, false);
    while (!workload_idle(&cluster->workload))
        if (!absences_step(cluster, heap_next_us(&cluster->heap) + STEP_US))
            return false;
    return check_puts(cluster);
}

/* The other members of the victim's region, by bit. `ret_copies` is that region's number. */
static unsigned neighbours_of(const struct sim_cluster *cluster, unsigned victim,
                              unsigned *ret_copies)
{
    const struct layout *layout = cluster->membership.epoch->from;
    const unsigned region =
        layout->members[layout_find(layout, cluster->driver.machines[victim].id)].region;
    unsigned machines = 0;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const int index = layout_find(layout, cluster->driver.machines[i].id);

        if (i != victim && index >= 0 && layout->members[index].region == region)
            machines |= 1U << i;
    }
    *ret_copies = layout->regions[region].copies;
    return machines;
}

static void repair_victim(struct sim_cluster *cluster)
{
    const bool threatens = cluster->absences.threatens;

    absences_end(cluster);
    cluster->absences.threatens = threatens;
}

bool second_failure_run(struct sim_cluster *cluster, unsigned victim)
{
    const enum stage stage = (enum stage)(cluster->options.seed % RETURN_DONE);
    struct prng *prng = &cluster->absences.prng;
    unsigned copies;
    const unsigned neighbours = neighbours_of(cluster, victim, &copies);
    unsigned left = neighbours;
    const bool heals =
        stage >= REMOVAL_DONE && BITS_COUNT(neighbours) >= copies && prng_chance(prng, 700000);

    if (!stages_run_to(cluster, victim, MIN(stage, (enum stage)REMOVAL_DONE)))
        return false;
    if (stage > REMOVAL_DONE || (stage > REMOVAL_WANTED && prng_chance(prng, 500000)))
        repair_victim(cluster);
    if (!stages_run_to(cluster, victim, stage))
        return false;
    do { /* With more deaths, a larger cluster gets down to an owner and one more member, too. */
        const unsigned next = driver_pick(prng, left);

        left &= ~(1U << next);
        if (!kill_and_check(cluster, next))
            return false;
    } while (!heals && BITS_COUNT(working(cluster) & (left | 1U << victim)) > 2);
    if (heals) {
        absences_end(cluster);
        absences_set_clients(cluster, true);
        if (!stages_run_to(cluster, victim, RETURN_DONE))
            return false;
        absences_set_clients(cluster, false);
    }
    BITS_FOR_EACH (dead, neighbours & ~left)
        driver_start(&cluster->driver, dead);
    repair_victim(cluster);
    return cluster_quiet(cluster);
}
