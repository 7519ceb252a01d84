/* SPDX-License-Identifier: Apache-2.0
 *
 * The verbs that regions add to the language of scenarios/script.c. They are listed at the end. */
#include "node/machine.h"
#include "node/store/private.h"
#include "tests/sim/scenarios/scenario.h"

enum { INTO_OBJECT = 20 /* from the end of a record */, OTHER_KEY = 1, ROUNDS_MAX = 60 };

static struct store_key stored_key(const struct sim_cluster *cluster)
{
    struct store_key at = {
        .space = STORE_OWN, .bucket = ledger_bucket(KEY), .key = ledger_key_bytes(KEY)};

    at.position = ring_position(cluster->ring_seed, at.bucket, at.key);
    at.partition = layout_partition(cluster->membership.epoch->from, at.position);
    return at;
}

/* The subject's loop that has KEY. */
static const struct driver_part *part_of(const struct step *step)
{
    return driver_part_of(&step->driver->machines[step->node], stored_key(step->cluster).partition);
}

void regions_cast(const struct sim_cluster *cluster, unsigned *cast)
{
    const struct layout *layout = cluster->membership.epoch->from;
    const uint64_t position = cluster->options.registers
                                  ? cluster->register_checker.keys[0].at.position
                                  : stored_key(cluster).position;
    const unsigned owners = membership_owners(cluster, layout, position);
    unsigned count = 0;

    while (count < layout->owner_count) {
        cast[count] = membership_owner(cluster, layout, position, count);
        count++;
    }
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        if (!(owners >> i & 1))
            cast[count++] = i;
}

/* --- the operator --------------------------------------------------------------------------- */

static bool start_at(const struct step *step)
{
    regions_place(step->cluster, driver_add(step->driver), step->command.number);
    driver_start(step->driver, step->node);
    return true;
}

enum { ADD, OTHER, LOSE, LOSE_UNFORCED };

static bool ask_region(const struct step *step)
{
    struct command command = step->command;

    command.method = RPC_REGION;
    command.site = step->driver->machines[command.machines[0]].site;
    command.count = step->variant == ADD ? command.count : 0;
    command.lost = step->variant >= LOSE;
    command.unforced = step->variant == LOSE_UNFORCED;
    return script_ask(step, &command, command.unforced);
}

/* --- clients -------------------------------------------------------------------------------- */

static bool set_quorum(const struct step *step)
{
    step->cluster->regions.quorum = -(int32_t)step->variant;
    return true;
}

static bool put_within(const struct step *step)
{
    const uint64_t until_us = step->cluster->heap.now_us + step->command.number * UINT64_C(1000);
    struct workload_order order = order_of(step->node, RPC_PUT);

    order.request.options.w = step->cluster->regions.quorum;
    order.request.options.set |= RPC_OPTION_W;
    return succeed(step->cluster, &order, "a put") && step->cluster->heap.now_us <= until_us;
}

static bool fill(const struct step *step)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        struct workload_order order = on_key(key, order_of(step->node, RPC_PUT));

        order.value_size = LEDGER_VALUE_SIZE_MAX;
        if (!succeed(step->cluster, &order, "a put"))
            return false;
    }
    return true;
}

static bool watch(const struct step *step)
{
    step->cluster->workload.regions =
        (struct region_clients){.has_cuts = step->variant,
                                .cut_until_us = step->variant ? UINT64_MAX : 0,
                                .local_us_max = step->command.number * UINT64_C(1000),
                                .timeout_ms_min = 3000,
                                .wide_per_million = 200000};
    step->cluster->regions.has_cuts = step->variant;
    step->cluster->regions.watches_calm = !step->variant;
    return true;
}

static bool end_watch(const struct step *step)
{
    const bool kept = regions_end_calm(step->cluster);

    step->cluster->workload.regions.local_us_max = 0;
    step->cluster->regions.watches_calm = false;
    return kept;
}

/* --- nodes ---------------------------------------------------------------------------------- */

static bool set_wan_rate(const struct step *step)
{
    step->driver->config.wan_rate = step->command.number;
    return true;
}

static bool is_idle(const struct step *step)
{
    return part_of(step)->node->requests.count == 0;
}

static bool has_no_retries(const struct step *step)
{
    return step->driver->machines[step->node]
               .parts[MACHINE_LOOP]
               .node->env.counters.register_retries == 0;
}

static bool votes(const struct step *step)
{
    const struct store_key at = stored_key(step->cluster);

    return driver_serving(&step->driver->machines[step->node]) &&
           replica_votes(&part_of(step)->node->replica, &at);
}

static bool await_vote(const struct step *step)
{
    return script_await(step, votes);
}

static bool has_no_lag(const struct step *step)
{
    return !regions_lag_at(&step->driver->machines[step->node]);
}

/* The lag of a drop begins with 0, too. */
static bool await_no_lag(const struct step *step)
{
    return rest(step->cluster, SECOND_US / 10) && script_await(step, has_no_lag);
}

/* Epochs pass only while a key waits to be purged, so another key is written and deleted. */
static bool await_horizon(const struct step *step)
{
    struct sim_cluster *cluster = step->cluster;
    const struct op *last = &cluster->checker.ledger.ops[cluster->checker.ledger.op_count - 1];
    const uint64_t epoch = last->covers.epoch;
    const struct workload_order writes[] = {on_key(OTHER_KEY, order_of(step->node, RPC_PUT)),
                                            on_key(OTHER_KEY, order_of(step->node, RPC_DELETE))};

    for (unsigned i = 0; i < ROUNDS_MAX && part_of(step)->node->replica.horizon.epoch <= epoch;
         i++) {
        struct workload_order write = writes[i % 2];

        write.context = i % 2 ? &cluster->workload.clients[0].contexts[OTHER_KEY] : NULL;
        if (!cluster_call(cluster, &write) || !rest(cluster, SECOND_US / 2))
            return false;
    }
    return step->variant || part_of(step)->node->replica.horizon.epoch > epoch;
}

/* The process lives on. Another client's get finds the damage, and has the record replaced. */
static bool damage_key(const struct step *step)
{
    struct store *store = part_of(step)->node->replica.store;
    struct machine *machine = &step->driver->machines[step->node];
    struct store_key at = stored_key(step->cluster);
    struct workload_order read = order_of(step->node, RPC_GET);
    const struct entry *entry;

    store_set_fingerprint(store, &at);
    entry = store_state_find(store, &at);
    disk_write(&machine->parts[part_of(step)->number].disk, entry->segment,
               entry->offset + entry_disk_size(entry) - INTO_OBJECT, bytes_of_string("?"));
    machine->store_harmed = true;
    checker_lost(&step->cluster->checker, step->node, true, 0);
    read.client = 1;
    read.request.options.r = RPC_QUORUM_ALL;
    read.request.options.set |= RPC_OPTION_R;
    return cluster_call(step->cluster, &read);
}

const struct verb region_verbs[] = {
    {"start_at", start_at, 0},       /* a new machine, at the site with this number */
    {"add_region", ask_region, ADD}, /* of the objects, with so many copies */
    {"copies", ask_region, OTHER},   /* of the object's region */
    {"remove_region", ask_region, OTHER},
    {"lose_region", ask_region, LOSE},
    {"cannot_lose_region", ask_region, LOSE_UNFORCED},
    {"local", set_quorum, -RPC_QUORUM_LOCAL}, /* for the following requests */
    {"local_one", set_quorum, -RPC_QUORUM_LOCAL_ONE},
    {"global", set_quorum, -RPC_QUORUM_GLOBAL},
    {"each", set_quorum, -RPC_QUORUM_EACH},
    {"put_within_ms", put_within, 0},
    {"fill", fill, 0},            /* gives each key a large sibling */
    {"watch_calm", watch, false}, /* local requests may take so many ms */
    {"watch_cuts", watch, true},
    {"end_watch", end_watch, 0},
    {"wan_rate", set_wan_rate, 0}, /* from the next start on */
    {"no_requests", is_idle, 0},
    {"no_retries", has_no_retries, 0}, /* of rounds, in its first loop */
    {"votes", await_vote, 0},
    {"no_lag", await_no_lag, 0},
    {"horizon", await_horizon, false}, /* it passes the date of the last answer's context */
    {"try_horizon", await_horizon, true},
    {"damage_key", damage_key, 0},
    {0},
};
