/* SPDX-License-Identifier: Apache-2.0
 *
 * Nodes that run but do not work well: their disk is slow, hangs or fails, or their network lets
 * only some packets pass. Random runs check that such faults lose nothing. These scenarios check
 * that the sickness is noticed, that requests stay fast, and that the node recovers by itself. */
#include "node/machine.h"
#include "tests/sim/scenarios/scenario.h"

enum {
    FAST_ROUNDS = 20,
    FAST_US = 50000,      /* a request that waits for no sick disk takes a few milliseconds */
    EARLY_US = 1500000,   /* a peer counts as silent after a second */
    FAILED_FILES_MAX = 4, /* the log's segment, and the last repetitions */
};

static struct machine *subject(const struct step *step)
{
    return &step->driver->machines[step->node];
}

/* --- faults --- */

enum { SLOW_WRITES, HANG_WRITES, HANG_SYNCS, FAIL_WRITES, FAIL_SYNCS, CURE };

static bool treat_disk(const struct step *step)
{
    struct driver_machine_knobs *knobs = &subject(step)->knobs;
    const uint32_t us = step->command.number * 1000;

    knobs->write_fails_per_million = step->variant == FAIL_WRITES ? 1000000 : 0;
    knobs->sync_fails_per_million = step->variant == FAIL_SYNCS ? 1000000 : 0;
    if (step->variant == SLOW_WRITES)
        knobs->write_us_max = us;
    else if (step->variant == HANG_WRITES)
        knobs->writes_hang_until_us = step->driver->heap->now_us + us;
    else if (step->variant == HANG_SYNCS)
        knobs->syncs_hang_until_us = step->driver->heap->now_us + us;
    return true;
}

static bool block_udp(const struct step *step)
{
    for (unsigned i = 0; i < step->driver->nodes; i++)
        network_between(step->driver->network, i, step->node)->datagrams_blocked = i != step->node;
    return true;
}

static bool assume_no_rollback(const struct step *step)
{
    step->driver->config.assume_no_rollback = true;
    return true;
}

/* Stores the beginning of a write behind the end of each loop's log, as a power loss may. */
static bool tear_log(const struct step *step)
{
    for (unsigned i = 0; i < subject(step)->loops; i++) {
        struct disk *disk = &subject(step)->parts[MACHINE_LOOP + i].disk;
        struct store_segment files[DISK_FILES_MAX], last = {0};

        for (unsigned k = disk_segments(disk, files); k-- > 0;) {
            if (files[k].id < STORE_CHECKPOINT && files[k].id > last.id)
                last = files[k];
        }
        if (last.id != 0)
            disk_write(disk, last.id, last.size, bytes_of_string("the start of a write"));
    }
    return true;
}

/* --- what the nodes notice --- */

static uint64_t object_id(const struct step *step)
{
    return step->driver->machines[step->command.machines[0]].id;
}

static bool knows_health(const struct step *step)
{
    for (unsigned i = 0; i < subject(step)->loops; i++) {
        const struct node *node = subject(step)->parts[MACHINE_LOOP + i].node;
        const struct cluster_member *member = cluster_find(&node->cluster, object_id(step));

        if (!member || member->state != GOSSIP_ALIVE || member->meta.disk != step->variant ||
            !(member->meta.flags & MEMBER_SERVING))
            return false;
    }
    return true;
}

static bool await_health(const struct step *step)
{
    return script_await(step, knows_health);
}

static bool knows_of_udp(const struct step *step)
{
    const struct node *node = subject(step)->parts[MACHINE_LOOP].node;

    return peer_lacks_udp(peer_of(&node->peers, object_id(step))) == step->variant;
}

static bool await_udp(const struct step *step)
{
    return script_await(step, knows_of_udp);
}

static bool has_few_files(const struct step *step)
{
    struct store_segment files[DISK_FILES_MAX];

    return disk_segments(&subject(step)->parts[MACHINE_LOOP].disk, files) <= FAILED_FILES_MAX;
}

static bool has_lost_nothing(const struct step *step)
{
    for (unsigned i = 0; i < subject(step)->loops; i++) {
        if (subject(step)->parts[MACHINE_LOOP + i].node->replica.files.lost_history)
            return false;
    }
    return !driver_lost_sync(step->driver, step->node);
}

/* --- read-only runs --- */

static bool set_room(const struct step *step)
{
    subject(step)->knobs.saves_lack_space = !step->variant;
    driver_tell_space(step->driver, step->node);
    return true;
}

static bool is_read_only(const struct step *step)
{
    return subject(step)->failed_save || (subject(step)->running && subject(step)->read_only);
}

static bool await_read_only(const struct step *step)
{
    if (!script_await(step, is_read_only))
        return false;
    if (!subject(step)->running)
        driver_start(step->driver, step->node);
    return rest(step->cluster, 3 * SECOND_US);
}

static bool serves(const struct step *step)
{
    return driver_serving(subject(step)) == step->variant;
}

/* Peers have not taken it for a restored node, and its registers are not in doubt. */
static bool is_trusted(const struct step *step)
{
    for (unsigned i = 0; i < subject(step)->loops; i++) {
        const struct replica *replica = &subject(step)->parts[MACHINE_LOOP + i].node->replica;

        if (replica->votes.told_older || replica->trust.objected)
            return false;
    }
    return true;
}

static bool was_told_older(const struct step *step)
{
    return subject(step)->parts[MACHINE_LOOP].node->replica.votes.told_older;
}

static bool allow_solo_writes(const struct step *step)
{
    step->driver->config.give_up_after_ms = 3600000;
    return true;
}

/* --- requests --- */

static bool is_fast(const struct step *step, enum rpc_method method)
{
    struct sim_cluster *cluster = step->cluster;
    const uint64_t begun_us = cluster->heap.now_us;
    struct register_order order;
    const struct history_op *op;

    if (!rest(cluster, 1000)) /* the checkers order requests by their times */
        return false;
    if (method == RPC_PUT || method == RPC_GET) {
        const struct workload_order get = order_of(step->node, RPC_GET);

        return (method == RPC_PUT ? put(cluster, step->node) != 0
                                  : succeed(cluster, &get, "a get") != NULL) &&
               cluster->heap.now_us < begun_us + FAST_US;
    }
    order = registers_order(cluster, 0, 0, method);
    order.node = step->node;
    registers_issue(cluster, &order);
    op = registers_await(cluster, 0);
    return op && op->outcome == HISTORY_DONE && cluster->heap.now_us < begun_us + FAST_US;
}

static bool serves_fast(const struct step *step)
{
    step->cluster->registers.style.rival_per_million = 0; /* nodes choose the proposer as usual */
    for (unsigned i = 0; i < FAST_ROUNDS; i++) {
        if (!is_fast(step, RPC_REGISTER_PUT) || !is_fast(step, RPC_REGISTER_GET) ||
            !is_fast(step, RPC_PUT) || !is_fast(step, RPC_GET))
            return false;
    }
    return true;
}

static bool put_fails_early(const struct step *step)
{
    struct workload_order order = order_of(step->node, RPC_PUT);
    const struct op *op;

    order.request.options.timeout_ms = 5000;
    op = cluster_call(step->cluster, &order);
    return op && op->state != OP_DONE && step->cluster->heap.now_us < op->begin_us + EARLY_US;
}

static bool try_put_all(const struct step *step)
{
    for (unsigned key = 0; key < LEDGER_KEYS; key++) {
        const struct workload_order order = on_key(key, order_of(step->node, RPC_PUT));

        if (!cluster_call(step->cluster, &order))
            return false;
    }
    return true;
}

const struct verb sickness_verbs[SICKNESS_VERBS] = {
    {"write_ms", treat_disk, SLOW_WRITES},       /* each write takes up to this long */
    {"hang_writes_ms", treat_disk, HANG_WRITES}, /* none ends within this time from now */
    {"hang_syncs_ms", treat_disk, HANG_SYNCS},
    {"fail_writes", treat_disk, FAIL_WRITES},
    {"fail_syncs", treat_disk, FAIL_SYNCS},
    {"end_errors", treat_disk, CURE},
    {"block_udp", block_udp, 0},                   /* to the subject, until `heal` */
    {"assume_no_rollback", assume_no_rollback, 0}, /* from the next start on */
    {"tear_log", tear_log, 0},
    {"sees_well", await_health, DISK_WELL}, /* the disk of the object */
    {"sees_slow", await_health, DISK_SLOW},
    {"sees_failed", await_health, DISK_FAILED},
    {"sees_full", await_health, DISK_READ_ONLY},
    {"no_room", set_room, false}, /* for small files */
    {"room", set_room, true},
    {"read_only", await_read_only, 0},
    {"serves", serves, true},
    {"does_not_serve", serves, false},
    {"trusted", is_trusted, 0},
    {"told_older", was_told_older, 0},
    {"allow_solo_writes", allow_solo_writes, 0}, /* from the next start on */
    {"blames_udp", await_udp, true},             /* for the silence of the object */
    {"excuses_udp", knows_of_udp, false},
    {"few_files", has_few_files, 0},
    {"lost_nothing", has_lost_nothing, 0},
    {"serves_fast", serves_fast, 0}, /* plain keys and the register */
    {"put_fails_early", put_fails_early, 0},
    {"try_put_all", try_put_all, 0}, /* so that each loop writes */
};

/* A is the register's first owner, so it proposes unless it is known to be sick. */
#define ALL_GO_AROUND_A "B C A sees_slow A; wait 3000; A B C serves_fast;"
/* The first read only finds that its connection is gone. */
#define TWO_RETURN "A write; wait 200; A B C crash; A tear_log; A B start; wait 5000; A try_read;"
#define A_STARTS_FULL "A no_room; A kill; A start; A read_only;"

const struct scenario scenarios_sickness[] = {
    {"sick_registers_slow_writes",
     .script = "A write; A write_ms 400; try_load 50; wait 4000; end_load;" ALL_GO_AROUND_A
               "A write_ms 1; B sees_well A;",
     .nodes = 3, .loops = 1},
    {"sick_registers_hung_write",
     .script = "A write; A hang_writes_ms 45000; B write;" ALL_GO_AROUND_A
               "B sees_failed A; B C serves_fast; B sees_well A;",
     .nodes = 3, .loops = 1},
    {"sick_registers_hung_sync",
     .script = "A write; wait 200; A hang_syncs_ms 45000; B try_write;" ALL_GO_AROUND_A
               "B sees_failed A; B C serves_fast; B sees_well A;",
     .nodes = 3, .loops = 1},
    {"sick_write_errors_end",
     .script = "A put 3; A fail_writes; B put; B sees_failed A; wait 120000; A few_files;"
               "A B C put; A end_errors; B sees_well A; wait 1000; A lost_nothing; A put 3;",
     .nodes = 3, .loops = 1},
    /* The loops fail at different times, so they also repeat their writes at different times. */
    {"sick_sync_errors_end",
     .script = "wait 500; A fail_syncs; B try_put; wait 3000; B try_put_all;"
               "wait 20000; B sees_failed A; A end_errors; B sees_well A; A lost_nothing;",
     .nodes = 3, .loops = 3},
    {"sick_read_only_starts",
     .script = "A put 3;" A_STARTS_FULL A_STARTS_FULL "B sees_full A; A trusted; A try_get;"
               "A B get 3; B put; A get; A room; B sees_well A; wait 2000; A trusted; B put 3;",
     .nodes = 3},
    /* A must not agree to the change, because it could not remember that. */
    {"sick_read_only_during_a_change",
     .script = "A put 3; A no_room; D start; B add D; A read_only; A cannot_weight B 2; B get 3;"
               "B C wants; B put; A room; members A B C D;",
     .nodes = 3},
    {"sick_read_only_an_epoch_behind",
     .script = "A put 3; D start; wait 2000; C freeze_ms 300; B add D; A wants; A no_room; A "
               "read_only; B copying;"
               "A serves; B put; A get; A room; members A B C D;",
     .nodes = 3},
    {"sick_read_only_far_behind",
     .script = "A put 3; A back_up; D start; B add D; members A B C D; A no_room; A restore;"
               "A read_only; A does_not_serve; A room; wait 5000; members A B C D;",
     .nodes = 3},
    {"sick_read_only_on_an_old_copy",
     .script =
         "A put 3; A back_up; A kill; A start; wait 2000; A kill; A start; wait 2000; B put 3;"
         "A no_room; A restore; A read_only; A told_older; A room; wait 3000; A told_older;",
     .nodes = 3, .loops = 1},
    {"sick_read_only_with_solo_writes",
     .script = "allow_solo_writes; A split B C; A kill; A start; wait 5000; A try_put 1; A put 1;"
               "A no_room; heal; A read_only; A does_not_serve; A room; B sees_well A;",
     .nodes = 3, .loops = 1},
    {"sick_node_loses_its_streams", .script = "A put; A cut B C; A put_fails_early; B put; heal;",
     .nodes = 3},
    {"sick_node_loses_its_datagrams",
     .script = "C block_udp; A B blames_udp C; C kill; wait 15000; A B excuses_udp C; heal;"
               "C start;",
     .nodes = 3},
    {"sick_registers_wait_after_power_loss", .script = TWO_RETURN "A B cannot_read; C start;",
     .nodes = 3},
    {"sick_registers_serve_after_power_loss",
     .script = "assume_no_rollback;" TWO_RETURN "A B read; B write; C start; wait 3000; C read;",
     .nodes = 3},
    /* The setting does not vouch for a store that is recognisably a copy, or for a log that was cut
     * although the machine kept running. */
    {"sick_registers_doubt_a_copy",
     .script = "assume_no_rollback; A write; B back_up; A hold_joins C; A B hold_repair C; A write;"
               "A kill; B restore; wait 3000; B C cannot_read; A start; let_go;",
     .nodes = 3},
    {"sick_registers_doubt_a_cut_log",
     .script = "assume_no_rollback; A write; wait 200; A C kill; A tear_log; A start; wait 5000;"
               "A try_read; A B cannot_read; C start;",
     .nodes = 3},
    {0},
};
