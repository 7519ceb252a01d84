/* SPDX-License-Identifier: Apache-2.0
 *
 * A cluster whose disks are all full gets a new node. That node's disk is full at first, and fills
 * again when the copying begins. No client works meanwhile, so all that it stores is copied. */
#include "node/machine.h"
#include "tests/sim/world/cluster.h"

enum { SECOND_US = 1000000, PATIENCE_US = 20 * SECOND_US, REWRITE_BYTES = 1 << 20 };

static void set_free(struct sim_cluster *cluster, unsigned node, uint64_t bytes)
{
    cluster->driver.machines[node].knobs.free_bytes = bytes;
    driver_tell_space(&cluster->driver, node);
}

/* An owner without room to rewrite a record keeps a value that expires. It then refuses the copy
 * of a former owner, which has to wait for room. */
static uint64_t draw_free_bytes(struct sim_cluster *cluster)
{
    const uint64_t left = faults_draw_space_limit(&cluster->faults);

    return cluster->workload.style.ttl_per_million > 0 ? MAX(left, REWRITE_BYTES) : left;
}

static bool owns(const struct layout *layout, uint64_t id, unsigned partition)
{
    const int index = layout_find(layout, id);

    return index >= 0 && layout_owns(layout, partition, (unsigned)index);
}

static void check_no_gains(struct sim_cluster *cluster, const struct layout *before,
                           unsigned machines)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const uint64_t id = cluster->driver.machines[i].id;

        for (unsigned p = 0; machines >> i & 1 && p < cluster->partitions; p++) {
            if (owns(cluster->membership.epoch->to, id, p) && !owns(before, id, p))
                checker_broken(&cluster->checker, 17, -1, "node %u is full, and gets partition %u",
                               i, p);
        }
    }
}

/* The operator repeats `add`. Ends in the instant in which the node becomes a member. */
static bool try_to_add(struct sim_cluster *cluster, unsigned node, uint64_t for_us)
{
    const uint64_t until_us = cluster->heap.now_us + for_us;

    while (!driver_is_member(&cluster->driver, node) && heap_next_us(&cluster->heap) < until_us &&
           cluster_run(cluster, heap_next_us(&cluster->heap)))
        operator_tidy(cluster);
    return driver_is_member(&cluster->driver, node);
}

static void check_copies_nothing(struct sim_cluster *cluster, unsigned node)
{
    const struct machine *machine = &cluster->driver.machines[node];

    if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US))
        return;
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        const struct node *part = machine->parts[MACHINE_LOOP + loop].node;

        if (part && part->env.counters.repair_records > 0)
            checker_broken(&cluster->checker, 17, -1, "node %u copies into its last room", node);
    }
}

bool cluster_grow_when_full(struct sim_cluster *cluster)
{
    const unsigned members = cluster->driver.members;
    const uint64_t left = draw_free_bytes(cluster);
    CLEANUP(layout_freep) struct layout *before = layout_ref(cluster->membership.epoch->to);
    unsigned node;

    /* With four copies, a new zone can force an old member to take partitions. */
    if (cluster->driver.nodes == cluster->driver.config.nodes_max || cluster->n_max > 3)
        return true;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        set_free(cluster, i, left);
    if (!cluster_run(cluster, cluster->heap.now_us + SECOND_US / 2))
        return false;
    node = driver_add(&cluster->driver);
    set_free(cluster, node, FAULTS_NO_COPIES);
    driver_start(&cluster->driver, node);
    (void)try_to_add(cluster, node, SECOND_US);
    check_no_gains(cluster, before, members | 1U << node);
    set_free(cluster, node, DRIVER_SPACE);
    if (!try_to_add(cluster, node, PATIENCE_US))
        checker_broken(&cluster->checker, 17, -1, "a full cluster refuses an empty node");
    check_no_gains(cluster, before, members);
    set_free(cluster, node, FAULTS_NO_COPIES);
    check_copies_nothing(cluster, node);
    set_free(cluster, node, DRIVER_SPACE);
    if (cluster->checker.failed || !cluster_quiet(cluster))
        return false;
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        set_free(cluster, i, DRIVER_SPACE);
    return true;
}
