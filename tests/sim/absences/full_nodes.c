/* SPDX-License-Identifier: Apache-2.0
 *
 * Disks or memory fill up before a removal, or at the moment at which it or the return reaches a
 * certain stage. Promise 23 of checkers/checker.h is broken if:
 *
 *  - the cluster begins a removal or a return in which a node without room must fetch partitions
 *  - a node that only restores replicas holds up the move, although a purge would give it room
 *  - the returning node does so, although another member is full too
 *  - the removal and the return do not both end by themselves once there is room again */
#include "node/machine.h"
#include "proto/base/bits.h"
#include "tests/sim/absences/stages.h"
#include "tests/sim/scenarios/scenario.h"

#include <stdio.h>

enum { STEP_US = 100000, STUCK_US = 20 * SECOND_US, SEED_BLOCK = 32 };

/* Machines, by bit. */
struct filled {
    unsigned disk, memory;
    unsigned brim; /* of either: they have no room for a single copy */
};

/* These blocks of seeds lie between those of second_failure.c. */
bool full_nodes_are_drawn(const struct sim_cluster *cluster)
{
    return cluster->options.seed / SEED_BLOCK % 6 == 4;
}

/* NULL: the loop has no open store. */
static struct node *loop_of(const struct machine *machine, unsigned loop)
{
    struct node *node = machine->running ? machine->parts[MACHINE_LOOP + loop].node : NULL;

    return node && node->replica.open ? node : NULL;
}

/* As a change of the configuration file and a reload do, so the limit outlasts a restart. The keys
 * get about this much of what they take now, and nothing on a machine that is down. 0 lifts the
 * limit. */
static void limit_memory(struct machine *machine, unsigned percent)
{
    enum { KEYS_PERCENT = 40 }; /* of a small memory_max */
    uint64_t used = 0;

    for (unsigned loop = 0; loop < machine->loops; loop++)
        used +=
            loop_of(machine, loop) ? store_key_memory(loop_of(machine, loop)->replica.store) : 0;
    machine->knobs.memory_max = percent > 0;
    for (unsigned loop = 0; loop < machine->loops; loop++) {
        struct node *node = loop_of(machine, loop);

        if (!node)
            continue;
        node->env.config.memory_max =
            (used + machine->loops - 1) / machine->loops * percent / KEYS_PERCENT;
        env_limit_buffers(&node->env, store_key_memory(node->replica.store));
        machine->knobs.memory_max = (uint32_t)node->env.config.memory_max;
    }
    machine->memory_max = machine->knobs.memory_max;
}

/* A real node measures its disk every second, and then reports its room, memory included. */
static void measure_room(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++)
        driver_tell_space(&cluster->driver, i);
}

static struct filled fill(struct sim_cluster *cluster)
{
    struct prng *prng = &cluster->absences.prng;
    struct filled filled = {0};

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const bool brim = prng_chance(prng, 700000);

        if (prng_chance(prng, 300000))
            continue;
        filled.brim |= (unsigned)brim << i;
        if (prng_chance(prng, 500000)) {
            filled.memory |= 1U << i;
            limit_memory(&cluster->driver.machines[i], brim ? 50 : 100);
        } else {
            filled.disk |= 1U << i;
            driver_fill(&cluster->driver, i,
                        brim ? DRIVER_SPACE / 25 : DRIVER_SPACE / 8 + prng_below(prng, 1 << 14));
        }
    }
    if (cluster->options.log) {
        printf("%11.6f the disks of the nodes %x and the memory of %x fill up\n",
               (double)cluster->heap.now_us / 1e6, filled.disk, filled.memory);
    }
    measure_room(cluster);
    return filled;
}

static void make_room(struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        limit_memory(&cluster->driver.machines[i], 0);
        driver_fill(&cluster->driver, i, DRIVER_SPACE);
    }
    measure_room(cluster);
    cluster->faults.changed_us = cluster->heap.now_us;
}

/* Whether the node takes no partition over from a running member. With up to three replicas in one
 * region, nothing else can oblige it to finish its copy. */
static bool only_restores(const struct node *node)
{
    const struct layout *from = node->cluster.epoch->from, *to = node->cluster.epoch->to;
    const unsigned self = (unsigned)node->cluster.self_member;

    for (unsigned i = 0; i < from->parameters.partitions * from->owner_count; i++) {
        const unsigned p = i / from->owner_count, owner = from->owners[i];

        if (repair_must_fetch(node->replica.votes.repair, p) && !layout_owns(from, p, self) &&
            !from->members[owner].removed && !layout_owns(to, p, owner))
            return false;
    }
    return to->region_count == 1 && from->owner_count <= 3;
}

/* Such a node can leave its partitions with their running owners. */
static bool is_joining(const struct node *node)
{
    const struct epoch *epoch = node->cluster.epoch;

    return epoch->goals[node->cluster.self_member].joining && epoch->to->region_count == 1 &&
           epoch->from->owner_count == epoch->to->owner_count;
}

/* A rescue of writes from an old store needs room at other nodes, so it does not count. */
static bool waits_for_purge(const struct node *node, bool for_disk, bool others_full)
{
    struct store_status store;

    if (!node || !node->replica.votes.repair || node->cluster.epoch->stage != EPOCH_COPYING ||
        node->background.rescue.stage != RESCUE_DONE || node->epochs.copied.begun)
        return false;
    store_status(node->replica.store, &store);
    return (only_restores(node) || (others_full && is_joining(node))) &&
           (for_disk ? store_purge_frees_disk(&store) : shared_purge_frees_memory(&node->replica));
}

/* Whether a full member holds up the move, although a purge would give it room. */
static bool some_wait_for_purge(const struct sim_cluster *cluster, struct filled filled)
{
    BITS_FOR_EACH (index, filled.brim & cluster->driver.members) {
        const struct machine *machine = &cluster->driver.machines[index];
        const bool others_full = filled.brim & cluster->driver.members & ~(1U << machine->index);

        for (unsigned loop = 0; loop < machine->loops; loop++) {
            if (waits_for_purge(loop_of(machine, loop), filled.disk >> machine->index & 1,
                                others_full))
                return true;
        }
    }
    return false;
}

static void check_fetch_nothing(struct sim_cluster *cluster, unsigned machines)
{
    const struct epoch *epoch = cluster->membership.epoch;

    for (unsigned i = 0; i < cluster->driver.nodes; i++) {
        const int index = layout_find(epoch->to, cluster->driver.machines[i].id);
        unsigned gains = 0;

        for (unsigned p = 0; machines >> i & 1 && index >= 0 && p < cluster->partitions; p++)
            gains += layout_owns(epoch->to, p, (unsigned)index) &&
                     !layout_owns(epoch->from, p, (unsigned)index);
        if (gains > 0)
            checker_broken(&cluster->checker, 23, -1, "node %u is full, and gets partitions", i);
    }
}

/* `known_full`: the machines that were full before the removal was planned. */
static bool run_while_full(struct sim_cluster *cluster, struct filled filled, unsigned known_full)
{
    const uint64_t patience_us = STUCK_US + 2000 * (uint64_t)cluster->driver.config.purge_delay_ms;
    const uint64_t begun_us = cluster->heap.now_us;
    uint64_t excused_us = begun_us;

    for (uint64_t at_us = begun_us + STEP_US; at_us < begun_us + patience_us + 5 * SECOND_US;
         at_us += STEP_US) {
        if (!absences_step(cluster, at_us))
            return false;
        if (at_us == begun_us + 2 * SECOND_US)
            absences_set_clients(cluster, false);
        if ((at_us - begun_us) % SECOND_US == 0)
            measure_room(cluster);
        check_fetch_nothing(cluster, known_full);
        if (!some_wait_for_purge(cluster, filled))
            excused_us = at_us;
        if (at_us > MAX(excused_us, cluster->membership.entered_us) + patience_us)
            checker_broken(&cluster->checker, 23, -1, "a move and the purge wait for each other");
    }
    return !cluster->checker.failed;
}

bool full_nodes_run(struct sim_cluster *cluster, unsigned victim)
{
    const enum stage stage = (enum stage)(cluster->options.seed % (RETURN_DONE + 1));
    const bool at_once = stage == RETURN_DONE; /* which is the state before a removal, too */
    const bool threatens = cluster->absences.threatens;
    struct filled filled;

    if (!at_once && !stages_run_to(cluster, victim, MIN(stage, (enum stage)REMOVAL_DONE)))
        return false;
    if (!at_once && stage >= REMOVAL_DONE) {
        absences_end(cluster);
        if (!stages_run_to(cluster, victim, stage))
            return false;
    }
    filled = fill(cluster);
    if (!run_while_full(cluster, filled, at_once ? filled.brim : 0))
        return false;
    make_room(cluster);
    if (!stages_run_to(cluster, victim, REMOVAL_DONE))
        return false;
    absences_end(cluster);
    cluster->absences.threatens = threatens;
    return stages_run_to(cluster, victim, RETURN_DONE) && cluster_quiet(cluster);
}

/* --- scenarios ------------------------------------------------------------------------------- */

/* The victim starts twice: with its old store, and then with an empty one. It is still full, so it
 * must stay out. When it gets room, it must return without a further restart. */
static bool returns_with_room(struct sim_cluster *cluster, bool lacks_memory)
{
    const unsigned victim = owner_at(cluster, 0);

    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const struct workload_order order = on_key(key, order_of(victim, RPC_PUT));

        if (!succeed(cluster, &order, "a put"))
            return false;
    }
    if (lacks_memory)
        limit_memory(&cluster->driver.machines[victim], 50);
    else
        driver_fill(&cluster->driver, victim, DRIVER_SPACE / 25);
    measure_room(cluster);
    absences_fall_ill(cluster, victim, AILMENT_KILLED);
    if (!stages_run_to(cluster, victim, REMOVAL_DONE))
        return false;
    absences_end(cluster);
    if (!run_while_full(cluster, (struct filled){0}, 1U << victim))
        return false;
    make_room(cluster);
    return stages_run_to(cluster, victim, RETURN_DONE);
}

static bool full_memory(struct sim_cluster *cluster)
{
    return returns_with_room(cluster, true);
}

static bool full_disk(struct sim_cluster *cluster)
{
    return returns_with_room(cluster, false);
}

static void fill_memory(struct sim_cluster *cluster, unsigned machine)
{
    limit_memory(&cluster->driver.machines[machine], 50);
    measure_room(cluster);
}

/* D cannot finish its copy, and a tombstone fills it. It must cancel the removal of C. */
static bool stuck_removal(struct sim_cluster *cluster)
{
    const unsigned receiver = stranger(cluster);

    if (!script_run(cluster, "A put 3; D cut BC; A drain C; ABCD copying; A delete 3;"))
        return false;
    fill_memory(cluster, receiver);
    if (!script_run(cluster, "D wants; heal;"))
        return false;
    make_room(cluster);
    return script_run(cluster, "members ABCD; purged;");
}

/* A full new node harms nobody, so it waits until an old member is full too. Then it gives its
 * partitions back, but stays a member. Its large weight makes it an owner of KEY. */
static bool stuck_addition(struct sim_cluster *cluster)
{
    enum { OLD = 0, NEW = 3 };

    if (!script_run(cluster, "A put 3; D start; wait 500; D cut BC; A add D; A weight D 1000;"
                             "ABCD copying; wait 500; A delete 3;"))
        return false;
    fill_memory(cluster, NEW);
    if (!script_run(cluster, "wait 10000; D copying; D not_ready;"))
        return false;
    fill_memory(cluster, OLD);
    if (!script_run(cluster, "D wants; heal;"))
        return false;
    make_room(cluster);
    return script_run(cluster, "members ABCD; purged;") &&
           expect(cluster, stranger(cluster) == NEW, "the new member owns nothing");
}

const struct scenario scenarios_absences[] = {
    {"absences_return_waits_for_memory", .run = full_memory},
    {"absences_return_waits_for_disk_space", .run = full_disk},
    {"members_stuck_removal", .run = stuck_removal, .nodes = 4},
    {"members_stuck_addition", .run = stuck_addition, .nodes = 3},
    {0},
};
