/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/scenarios/scenario.h"

#include "node/machine.h"
#include "node/store/private.h"

#include <fnmatch.h>
#include <stdio.h>

struct workload_order order_of(unsigned node, enum rpc_method method)
{
    struct workload_order order = {.node = node, .key = KEY, .request.method = method};

    rpc_options_default(&order.request.options);
    order.request.options.timeout_ms = 2000;
    order.request.options.set = RPC_OPTION_TIMEOUT_MS;
    order.value_size = 100;
    return order;
}

struct workload_order library_order(enum rpc_method method)
{
    struct workload_order order = order_of(0, method);

    order.client = WORKLOAD_CLIENTS - 1;
    return order;
}

struct workload_order on_key(unsigned key, struct workload_order order)
{
    order.key = key;
    order.request.options.lww = ledger_class(key) == KEY_LWW;
    order.request.options.set |= RPC_OPTION_LWW;
    return order;
}

bool expect(struct sim_cluster *cluster, bool truth, const char *what)
{
    if (!truth)
        checker_broken(&cluster->checker, 14, KEY, "scenario: %s", what);
    return truth;
}

const struct op *succeed(struct sim_cluster *cluster, const struct workload_order *order,
                         const char *what)
{
    const struct op *op = cluster_call(cluster, order);

    if (!op || op->state == OP_DONE)
        return op;
    checker_broken(&cluster->checker, 14, (int)op->key, "scenario: %s fails: %s", what, op->code);
    return NULL;
}

unsigned put(struct sim_cluster *cluster, unsigned node)
{
    struct workload_order order = order_of(node, RPC_PUT);
    const struct op *op;

    if (cluster->workload.clients[0].contexts[KEY].size > 0)
        order.context = &cluster->workload.clients[0].contexts[KEY];
    op = succeed(cluster, &order, "a put");
    return op ? op->value : 0;
}

bool shows(struct sim_cluster *cluster, struct workload_order order, unsigned value)
{
    const struct op *op = succeed(cluster, &order, "a get");

    return op && expect(cluster, op->shown_count == 1 && op->shown[0] == value,
                        "the get shows what was put last");
}

bool get(struct sim_cluster *cluster, unsigned node, unsigned value)
{
    return shows(cluster, order_of(node, RPC_GET), value);
}

bool rest(struct sim_cluster *cluster, uint64_t us)
{
    return cluster_run(cluster, cluster->heap.now_us + us);
}

unsigned owner_at(const struct sim_cluster *cluster, unsigned nth)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        if (cluster->checker.owners[KEY] >> i & 1 && nth-- == 0)
            return i;
    }
    assert(false);
    return 0;
}

unsigned stranger(const struct sim_cluster *cluster)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        if (!(cluster->checker.owners[KEY] >> i & 1))
            return i;
    }
    assert(false);
    return 0;
}

void cut_off(struct sim_cluster *cluster, unsigned alone)
{
    for (unsigned i = 0; i < SCENARIO_NODES; i++) {
        network_block(&cluster->network, i, alone, i != alone);
        network_block(&cluster->network, alone, i, i != alone);
    }
}

static void damage_values_of_loop(struct driver_part *part)
{
    const uint8_t wrong[4] = {0};
    struct index_cursor cursor = {0};

    for (const struct entry *entry;
         (entry = store_index_next(&part->node->replica.store->index, &cursor));) {
        disk_write(&part->disk, entry->segment,
                   entry->offset + entry_disk_size(entry) - LOG_ALIGN - sizeof(wrong),
                   bytes_of(wrong, sizeof(wrong)));
    }
    disk_sync(&part->disk, disk_mark(&part->disk));
}

void damage_values(struct sim_cluster *cluster, unsigned node)
{
    struct machine *machine = &cluster->driver.machines[node];

    cluster->faults.enabled |= FAULT_DAMAGE;
    for (unsigned loop = 0; loop < machine->loops; loop++)
        damage_values_of_loop(&machine->parts[MACHINE_LOOP + loop]);
    machine->store_harmed = true;
    checker_lost(&cluster->checker, node, true, 1);
}

static bool run(const struct scenario *scenario, struct cluster_options options)
{
    struct sim_cluster cluster;
    bool kept;

    options.scripted = true;
    options.transactions = fnmatch("transactions_*", scenario->name, 0) == 0;
    options.registers = options.transactions ||
                        fnmatch("?(regions_|sick_)registers*", scenario->name, FNM_EXTMATCH) == 0;
    options.register_followers = fnmatch("*registers_followed_*", scenario->name, 0) == 0;
    options.sloppy |= scenario->sloppy;
    options.zones = scenario->zones;
    options.regions = scenario->regions;
    options.types = fnmatch("types_*", scenario->name, 0) == 0;
    options.queries = fnmatch("queries_*", scenario->name, 0) == 0;
    options.trimming = fnmatch("trimming_*", scenario->name, 0) == 0;
    options.absences |= fnmatch("absences_*", scenario->name, 0) == 0;
    options.n_max = scenario->copies > 0 ? scenario->copies : 3;
    options.nodes = scenario->nodes > 0 ? scenario->nodes : SCENARIO_NODES;
    if (scenario->loops > 0)
        options.loops = scenario->loops;
    sim_cluster_init(&cluster, &options);
    printf("scenario %s seed %llu: ", scenario->name, (unsigned long long)options.seed);
    (void)fflush(stdout);
    kept = cluster_form(&cluster) && cluster_quiet(&cluster) &&
           (scenario->script ? script_run(&cluster, scenario->script) : scenario->run(&cluster)) &&
           cluster_quiet(&cluster) && cluster_judge(&cluster);
    if (kept)
        printf("kept, %.1f s\n", (double)cluster.heap.now_us / 1e6);
    else
        printf("FAILED; replay: sim_cluster --scenario %s --seed %llu --log\n", scenario->name,
               (unsigned long long)options.seed);
    sim_cluster_fini(&cluster);
    return kept;
}

bool cluster_scenarios(const struct cluster_options *options, const char *only, bool keep_going)
{
    static const struct scenario *const lists[] = {scenarios_basic,
                                                   scenarios_clocks,
                                                   scenarios_expiry,
                                                   scenarios_library,
                                                   scenarios_members,
                                                   scenarios_operations,
                                                   scenarios_purge,
                                                   scenarios_registers,
                                                   scenarios_repair,
                                                   scenarios_types,
                                                   scenarios_waiting,
                                                   scenarios_regions,
                                                   scenarios_sickness,
                                                   scenarios_absences,
                                                   scenarios_fitness,
                                                   scenarios_trimming,
                                                   scenarios_register_followers,
                                                   scenarios_queries,
                                                   scenarios_transactions};
    bool found = false, kept = true;

    for (unsigned i = 0; i < ARRAY_SIZE(lists); i++) {
        for (const struct scenario *scenario = lists[i]; scenario->name; scenario++) {
            if (only && fnmatch(only, scenario->name, FNM_EXTMATCH) != 0)
                continue;
            found = true;
            kept &= run(scenario, *options);
            if (!kept && !keep_going)
                return false;
        }
    }
    if (only && !found)
        (void)fprintf(stderr, "sim_cluster: there is no scenario %s\n", only);
    return found && kept;
}
