/* SPDX-License-Identifier: Apache-2.0
 *
 * A node must call itself unfit soon after it begins to miss writes, and only then. Reads must go
 * around its copy. */
#include "node/machine.h"
#include "tests/sim/scenarios/scenario.h"

enum { FRESH_GETS = 20 };

static unsigned unfit_of(const struct step *step, unsigned machine)
{
    return step->driver->machines[machine].parts[MACHINE_LOOP].node->env.unfit;
}

static bool has_verdict(const struct step *step)
{
    return unfit_of(step, step->node) == step->variant;
}

static bool one_end_is_unfit(const struct step *step)
{
    const unsigned one = unfit_of(step, step->node);
    const unsigned other = unfit_of(step, step->command.machines[0]);

    return (one | other) == UNFIT_BROKEN_LINK && (one & other) == 0;
}

static bool await_fitness(const struct step *step)
{
    return script_await(step, has_verdict);
}

/* The object coordinates a put, and the subject then reads one copy, again and again. */
static bool reads_are_fresh(const struct step *step)
{
    const unsigned value = put(step->cluster, step->command.machines[0]);
    struct workload_order order = order_of(step->node, RPC_GET);
    bool fresh = value != 0;

    order.request.options.r = 1;
    order.request.options.set |= RPC_OPTION_R;
    for (unsigned i = 0; i < FRESH_GETS && fresh; i++)
        fresh = rest(step->cluster, 50000) && shows(step->cluster, order, value);
    return fresh && rest(step->cluster, 1000);
}

static bool knows_that_it_is_behind(const struct step *step)
{
    const struct node *node = step->driver->machines[step->node].parts[MACHINE_LOOP].node;

    return repair_any_behind(node->replica.votes.repair);
}

static bool may_stop_a_member(const struct step *step)
{
    const struct node *node = step->driver->machines[step->node].parts[MACHINE_LOOP].node;
    char why[NODE_ERROR_SIZE];

    return node_can_spare_member(node, why) == step->variant;
}

static bool is_ready(const struct step *step)
{
    const struct node *node = step->driver->machines[step->node].parts[MACHINE_LOOP].node;
    char why[NODE_ERROR_SIZE];

    return node_ready(node, why) == step->variant;
}

/* Whether any of the subject's answers has said `cut_off` before its verdict did. */
static bool has_doubted(const struct step *step)
{
    const struct node *node = step->driver->machines[step->node].parts[MACHINE_LOOP].node;

    return (node->env.doubts_until_ms > 0) == step->variant;
}

/* Of five nodes in three zones, machines 0 and 3 form the first zone. They are an owner and a
 * fallback, which together make a quorum. Clients still reach them. */
static void cut_first_zone(struct sim_cluster *cluster)
{
    for (unsigned from = 0; from < SCENARIO_NODES; from++)
        for (unsigned to = 0; to < SCENARIO_NODES; to++)
            network_block(&cluster->network, from, to, (from % 3 == 0) != (to % 3 == 0));
}

static bool library_leaves_zone(struct sim_cluster *cluster)
{
    enum { OUTSIDE = 2 }; /* the only node of the third zone, and so an owner */
    struct workload_order order = library_order(RPC_GET);
    unsigned value = put(cluster, OUTSIDE);
    bool kept = value != 0;

    order.request.options.timeout_ms = TIMEOUT_MS_DEFAULT;
    for (unsigned i = 0; i < 2 * FRESH_GETS && kept; i++) {
        if (i == FRESH_GETS) {
            cut_first_zone(cluster);
            value = put(cluster, OUTSIDE);
        }
        kept = rest(cluster, SECOND_US / 10) && shows(cluster, order, value);
    }
    network_heal(&cluster->network);
    return kept;
}

const struct verb fitness_verbs[FITNESS_VERBS] = {
    {"is_fit", has_verdict, 0},
    {"gets_fit", await_fitness, 0},
    {"is_cut_off", has_verdict, UNFIT_CUT_OFF},
    {"is_full", has_verdict, UNFIT_DISK_FULL},
    {"or_object_is_unfit", one_end_is_unfit, 0}, /* but not both */
    {"reads_fresh_from", reads_are_fresh, 0},
    {"is_behind", knows_that_it_is_behind, 0},
    {"spares_one", may_stop_a_member, true}, /* for /caught-up */
    {"spares_none", may_stop_a_member, false},
    {"is_ready", is_ready, true},
    {"steps_back", is_ready, false},
    {"has_doubted", has_doubted, true},
    {"never_doubted", has_doubted, false},
};

/* Five seconds after an ailment has begun, it may do no more harm than a dead node. */
#define FIVE_SECONDS "try_load 100; wait 5000; end_load;"

const struct scenario scenarios_fitness[] = {
    {"sick_full_copy_is_not_read",
     .script = "A put 3; A B C spares_one; C free_kib 0; wait 1000; C is_full; A B is_fit;"
               "C steps_back; A B C spares_none; A B C reads_fresh_from A; C free_kib 1000000;"
               "C gets_fit; C is_behind; wait 1000; A B C spares_one; C is_ready;",
     .nodes = 3, .loops = 1},
    {"sick_full_nodes_stay_ready",
     .script = "A put 3; A B C free_kib 0; wait 1000; A B C is_full; A B C is_ready; A B C get 1;"
               "A B C free_kib 1000000;",
     .nodes = 3},
    {"sick_node_is_cut_off",
     .script = "A put 3; C split A B;" FIVE_SECONDS "C is_cut_off; A B is_fit; C is_ready; heal;"
               "C gets_fit;",
     .nodes = 3},
    {"sick_node_has_only_gossip", .script = "A put 3; C cut A B D E;" FIVE_SECONDS
                                            "C is_cut_off; A B D E is_fit;"
                                            "A spares_none; heal; C gets_fit;"},
    {"sick_minority_is_cut_off",
     .script = "A B split C D E;" FIVE_SECONDS "wait 3000; A B is_cut_off; C D E is_fit; heal;"},
    {"sick_zone_is_left_at_once", .run = library_leaves_zone, .zones = 3},
    {"sick_quiet_zone_doubts_at_once",
     .script = "wait 2000; A D split B C E; A sloppy_put; A has_doubted; A is_fit; heal;",
     .loops = 1},
    {"sick_pair_raises_no_doubt",
     .script = "try_load 100; wait 1000; A B split C D E; wait 4000; end_load;"
               "C D E never_doubted; heal;",
     .loops = 1},
    {"sick_quiet_pair_raises_no_doubt",
     .script = "wait 2000; A B split C D E; C sloppy_put; wait 900; C sloppy_put;"
               "wait 900; C sloppy_put; C never_doubted; heal;",
     .loops = 1},
    {"sick_survivors_have_no_doubt",
     .script = "wait 2000; B C E kill; wait 300; A sloppy_put; A never_doubted; B C E start;",
     .loops = 1},
    {"sick_link_is_broken",
     .script = "A put 3; B split C;" FIVE_SECONDS "B or_object_is_unfit C; A is_fit;"
               "A B C spares_none; heal; B C gets_fit;",
     .nodes = 3},
    {"sick_node_with_two_broken_links",
     .script =
         "C cut A B;" FIVE_SECONDS "wait 2000; A B D E is_fit; C or_object_is_unfit A; heal;"},
    {"sick_survivor_stays_fit",
     .script = "B C kill; wait 8000; A is_fit; A is_ready; A spares_none; B C start;", .nodes = 3},
    {"sick_regions_apart_stay_fit", .script = "AB split CD;" FIVE_SECONDS "ABCD is_fit; heal;",
     .regions = 2, .nodes = 4, .copies = 2},
    {0},
};
