/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenarios as text. Steps end with a semicolon, and read "SUBJECTS verb OBJECTS number"; only the
 * verb is always there. Each capital letter is a machine. A, B and C own KEY at first, the other
 * founders follow, and the letters after them are new machines, in the order of their first start.
 * A step is done for each subject in turn. The verbs are listed at the end. */
#include "node/control/machine.h"
#include "node/machine.h"
#include "node/store/private.h"
#include "proto/base/bits.h"
#include "tests/sim/scenarios/scenario.h"

#include <stdio.h>
#include <stdlib.h>

enum { PATIENCE_US = 40 * SECOND_US, INTO_OBJECT = 20 /* from the end of a record */ };

static struct machine *subject(const struct step *step)
{
    return &step->driver->machines[step->node];
}

/* Looks after each event, so the next step comes in the same instant. */
bool script_await(const struct step *step, bool (*holds)(const struct step *step))
{
    struct heap *heap = &step->cluster->heap;
    const uint64_t until_us = heap->now_us + PATIENCE_US;

    while (!holds(step))
        if (heap_next_us(heap) > until_us || !cluster_run(step->cluster, heap_next_us(heap)))
            return false;
    return true;
}

/* --- machines and network -------------------------------------------------------------------- */

enum {
    START,
    JOIN,
    KILL,
    CRASH,
    BLACK_OUT,
    BURN,
    WIPE,
    BACK_UP,
    RESTORE,
    LAG,
    RESUME,
    STALL,
    NO_HINTS,
    FREE,
    CLOCK,
    FREEZE
};

static void start(const struct step *step)
{
    const struct machine *former = &step->driver->machines[step->command.machines[0]];

    if (step->node == step->driver->nodes)
        (void)driver_add(step->driver);
    if (step->command.count > 0) {
        subject(step)->name = former->name;
        subject(step)->host = former->host;
        driver_retire(step->driver, former->index);
    }
    subject(step)->joins = step->variant == JOIN;
    driver_start(step->driver, step->node);
}

static bool treat(const struct step *step)
{
    const unsigned how = step->variant;

    subject(step)->knobs.keeps_only_synced = how == BLACK_OUT;
    if (how == KILL || how == WIPE || how == RESTORE)
        driver_kill(step->driver, step->node);
    if (how == CRASH || how == BLACK_OUT)
        driver_power_loss(step->driver, step->node, false);
    else if (how == BURN)
        driver_retire(step->driver, step->node);
    else if (how == WIPE)
        driver_wipe(step->driver, step->node);
    else if (how == BACK_UP)
        driver_clone(step->driver, step->node);
    else if (how == RESTORE)
        driver_restore(step->driver, step->node, true);
    else if (how == LAG || how == RESUME)
        subject(step)->knobs.loops_lag = how == LAG;
    else if (how == NO_HINTS)
        step->driver->config.hint_bytes_max = 1;
    else if (how == FREE)
        subject(step)->knobs.free_bytes = (uint64_t)step->command.number << 10;
    else if (how == FREEZE) {
        driver_freeze(step->driver, step->node,
                      step->driver->heap->now_us + step->command.number * UINT64_C(1000));
    } else if (how == CLOCK) {
        subject(step)->skew_ms = step->command.number;
    } else if (how == STALL) {
        subject(step)->knobs.sync_us_max = step->command.number * 1000;
    }
    if (how == FREE)
        driver_tell_space(step->driver, step->node);
    if (how == START || how == JOIN || how == WIPE || how == RESTORE)
        start(step);
    return true;
}

enum { OPEN, NO_STREAMS, NOTHING };

static bool set_paths(const struct step *step)
{
    struct network_conditions conditions = network_lan;

    conditions.streams_blocked = step->variant == NO_STREAMS;
    conditions.blocked = step->variant == NOTHING;
    if (step->command.count == 0)
        network_set_all(step->driver->network, &conditions);
    for (unsigned i = 0; i < step->command.count; i++) {
        *network_between(step->driver->network, step->node, step->command.machines[i]) = conditions;
        *network_between(step->driver->network, step->command.machines[i], step->node) = conditions;
    }
    return true;
}

/* --- the operator ---------------------------------------------------------------------------- */

enum {
    LOST = 1 << 8,
    REFUSED = 1 << 9,
    SLOPPY = 1 << 10,
    MAY_FAIL = 1 << 11,
    CONTEXT = 1 << 12,
    BEGIN = 1 << 13,
    NO_ID = 1 << 14,
    IF_ABSENT = 1 << 15,
    AT_QUORUM = 1 << 16,
    UNSYNCED = 1 << 17,
    METHOD = LOST - 1
};

static bool is_answered(const struct step *step)
{
    return step->cluster->admin.accepted + step->cluster->admin.refused > 0;
}

/* Gossip may need a while until a command is accepted. */
bool script_ask(const struct step *step, const struct command *command, bool refuses)
{
    struct operator_state *state = &step->cluster->admin;

    for (unsigned tries = 0; tries < 40; tries++) {
        state->accepted = state->refused = 0;
        operator_send(step->cluster, step->node, command);
        if (!script_await(step, is_answered))
            return false;
        if (refuses)
            return state->refused > 0;
        if (state->accepted > 0 || !rest(step->cluster, SECOND_US / 4))
            break;
    }
    return state->accepted > 0;
}

static bool ask(const struct step *step)
{
    struct command command = step->command;

    command.method = step->variant & METHOD;
    command.lost = step->variant & LOST;
    return script_ask(step, &command, step->variant & REFUSED);
}

/* --- clients --------------------------------------------------------------------------------- */

/* The checker judges what a get shows. */
static bool request(const struct step *step)
{
    const struct buffer *context = &step->cluster->workload.clients[0].contexts[KEY];
    struct workload_order order = order_of(step->node, step->variant & METHOD);
    struct rpc_options *options = &order.request.options;
    const bool reads = order.request.method == RPC_GET;
    struct heap *heap = &step->cluster->heap;
    const struct op *op;

    options->r = options->w = step->command.number ? (int32_t)step->command.number : 2;
    if (step->cluster->regions.quorum != 0)
        options->r = options->w = step->cluster->regions.quorum;
    options->sloppy = step->variant & SLOPPY;
    options->pw = 0;
    options->set |=
        RPC_OPTION_SLOPPY | (reads ? RPC_OPTION_R | RPC_OPTION_PR : RPC_OPTION_W | RPC_OPTION_PW);
    if (step->variant & UNSYNCED)
        options->set |= RPC_OPTION_DW;
    if (step->variant & AT_QUORUM)
        levels_name(options, CONSISTENCY_QUORUM);
    order.context = (!reads || step->variant & CONTEXT) && context->size > 0 ? context : NULL;
    /* The checker orders requests by their times. */
    if (!cluster_run(step->cluster, MAX(heap_next_us(heap), heap->now_us + 1)))
        return false;
    op = cluster_call(step->cluster, &order);
    return op && (step->variant & MAY_FAIL || (op->state == OP_DONE) == !(step->variant & REFUSED));
}

static bool is_idle(const struct step *step)
{
    return workload_idle(&step->cluster->workload) && registers_idle(&step->cluster->registers);
}

static bool set_load(const struct step *step)
{
    struct workload *workload = &step->cluster->workload;

    if (step->variant == REFUSED) {
        workload_stop(workload);
        registers_stop(step->cluster);
        return script_await(step, is_idle);
    }
    workload->faultless = step->variant != MAY_FAIL;
    workload->style.pause_us_max = step->command.number * 1000;
    workload->style.value_size_max = 64;
    step->cluster->registers.style.beat_us = workload->style.pause_us_max;
    if (step->cluster->options.registers)
        registers_start(step->cluster);
    else
        workload_start(workload);
    return true;
}

/* --- the register ---------------------------------------------------------------------------- */

/* The last client makes the requests that a step waits for. */
static bool use_register(const struct step *step)
{
    unsigned client = step->variant & BEGIN ? 0 : REGISTER_CLIENTS - 1;
    struct register_order order;
    const struct history_op *op;

    while (step->cluster->registers.clients[client].busy)
        client++;
    order = registers_order(step->cluster, client, 0, step->variant & METHOD);
    order.node = step->node;
    order.op.ttl_ms = step->command.number;
    order.op.condition = step->variant & IF_ABSENT ? HISTORY_IF_ABSENT : HISTORY_ALWAYS;
    order.op.has_id &= !(step->variant & NO_ID);
    if (!rest(step->cluster, 1000)) /* the checker orders requests by their times */
        return false;
    registers_issue(step->cluster, &order);
    if (step->variant & BEGIN)
        return true;
    op = registers_await(step->cluster, client);
    return op && (step->variant & MAY_FAIL ||
                  (op->outcome == HISTORY_DONE) == !(step->variant & REFUSED));
}

static bool abandon(const struct step *step)
{
    registers_abandon(step->cluster, 0);
    return true;
}

static bool repeat(const struct step *step)
{
    registers_repeat(step->cluster, 0, step->node);
    return registers_await(step->cluster, 0);
}

/* Without a kind of message it ends the holds; without an object, all of them. */
static bool hold(const struct step *step)
{
    struct registers *registers = &step->cluster->registers;

    if (step->command.count == 0)
        memset(registers->holds, 0, sizeof(registers->holds));
    for (unsigned i = 0; i < step->command.count; i++) {
        unsigned *kinds = &registers->holds[step->node][step->command.machines[i]].kinds;

        *kinds = step->variant ? *kinds | step->variant : 0;
        registers->holds[step->node][step->command.machines[i]].until_us = UINT64_MAX;
    }
    return true;
}

static const struct register_copy *copy_of(const struct step *step)
{
    return &step->cluster->register_checker.keys[0].copies[step->node];
}

/* The process lives on, and finds the damage when it reads the record. */
static bool damage_register(const struct step *step)
{
    const struct register_copy *copy = copy_of(step);
    const struct entry *entry = store_state_find(copy->part->node->replica.store, &copy->at);
    struct disk *disk = &subject(step)->parts[copy->part->number].disk;

    disk_write(disk, entry->segment, entry->offset + entry_disk_size(entry) - INTO_OBJECT,
               bytes_of_string("?"));
    subject(step)->store_harmed = true;
    register_checker_lost(step->cluster, step->node, true);
    return true;
}

static bool is_gone(const struct step *step)
{
    return copy_of(step)->hash == 0;
}

static bool await_gone(const struct step *step)
{
    return script_await(step, is_gone);
}

/* --- waiting --------------------------------------------------------------------------------- */

static bool wait_ms(const struct step *step)
{
    return rest(step->cluster, step->command.number * UINT64_C(1000));
}

static bool is_in_stage(const struct step *step)
{
    const struct control *control = subject(step)->parts[MACHINE_CONTROL].control;

    return control && control->epoch && control->epoch->stage == step->variant &&
           control->wanted.count == 0;
}

static bool await_stage(const struct step *step)
{
    return script_await(step, is_in_stage);
}

static bool is_not_ready(const struct step *step)
{
    const struct control *control = subject(step)->parts[MACHINE_CONTROL].control;

    return !(control->announcements.own.flags & ANNOUNCES_READY);
}

static bool has_no_keys(const struct step *step)
{
    struct store_status status;

    store_status(subject(step)->parts[MACHINE_LOOP].node->replica.store, &status);
    return status.keys == 0;
}

static bool wants_change(const struct step *step)
{
    return subject(step)->parts[MACHINE_CONTROL].control->wanted.count > 0;
}

static bool await_wish(const struct step *step)
{
    return script_await(step, wants_change);
}

static bool is_removed(const struct step *step)
{
    return strstr(subject(step)->parts[MACHINE_LOOP].node->cluster.forming, "was removed");
}

static bool await_removal(const struct step *step)
{
    return script_await(step, is_removed);
}

static bool is_complete(const struct step *step)
{
    unsigned members = 0;

    for (unsigned i = 0; i < step->command.count; i++)
        members |= 1U << step->command.machines[i];
    operator_tidy(step->cluster);
    return step->driver->members == members &&
           cluster_serving(step->cluster) == step->command.count &&
           !membership_unfinished(step->cluster);
}

static bool await_members(const struct step *step)
{
    return script_await(step, is_complete);
}

static bool await_purge(const struct step *step)
{
    return cluster_purged(step->cluster) && step->cluster->checker.purges_checked > 0;
}

/* Names how far a node has come: what it has stored and announced, and whether it has keys. */
static uint64_t progress_of(const struct machine *machine)
{
    const struct control *control = machine->parts[MACHINE_CONTROL].control;
    const struct store *store = machine->parts[MACHINE_LOOP].node->replica.store;
    struct store_status status = {0};

    if (store)
        store_status(store, &status);
    return (machine->id ^ control->epoch->digest ^ control->wanted.digest) +
           (control->announcements.own.flags << 1 | (status.keys > 0));
}

/* After each step that a node takes for the first time, it loses its power. */
static bool crash_at_each_step(const struct step *step)
{
    struct heap *heap = &step->cluster->heap;
    const uint64_t until_us = heap->now_us + 5 * PATIENCE_US;
    struct map taken = {0};

    while (!is_complete(step) && heap->now_us < until_us &&
           cluster_run(step->cluster, heap_next_us(heap))) {
        for (unsigned i = 0; i < step->driver->nodes; i++) {
            struct machine *machine = &step->driver->machines[i];

            if (!driver_serving(machine) || map_get(&taken, progress_of(machine)))
                continue;
            map_set(&taken, progress_of(machine), machine);
            driver_power_loss(step->driver, i, false);
            driver_start(step->driver, i);
        }
    }
    printf("%u crashes, ", (unsigned)taken.count);
    map_fini(&taken);
    return is_complete(step);
}

/* --- the language ---------------------------------------------------------------------------- */

static const struct verb verbs[] = {
    {"start", treat, START}, /* with an object: under that machine's name and address */
    {"join", treat, JOIN},
    {"kill", treat, KILL},
    {"crash", treat, CRASH},         /* a power loss */
    {"black_out", treat, BLACK_OUT}, /* one that takes all unsynced writes */
    {"burn", treat, BURN},
    {"wipe", treat, WIPE}, /* and start again */
    {"back_up", treat, BACK_UP},
    {"restore", treat, RESTORE},
    {"lag", treat, LAG}, /* its loops stay in their epoch */
    {"resume", treat, RESUME},
    {"sync_ms", treat, STALL},
    {"no_room_for_hints", treat, NO_HINTS}, /* from the next start on */
    {"free_kib", treat, FREE},
    {"freeze_ms", treat, FREEZE},
    {"clock_ms", treat, CLOCK},     /* by which its wall clock is ahead */
    {"cut", set_paths, NO_STREAMS}, /* no data passes, but gossip and epochs do */
    {"split", set_paths, NOTHING},
    {"heal", set_paths, OPEN},
    {"add", ask, RPC_ADD}, /* the subject takes the command */
    {"drain", ask, RPC_REMOVE},
    {"lose", ask, RPC_REMOVE | LOST},
    {"replace", ask, RPC_REPLACE | LOST},
    {"weight", ask, RPC_WEIGHT},
    {"force_weight", ask, RPC_WEIGHT | LOST},
    {"cancel", ask, RPC_CANCEL},
    {"repair", ask, RPC_REPAIR},
    {"cannot_add", ask, RPC_ADD | REFUSED},
    {"cannot_drain", ask, RPC_REMOVE | REFUSED},
    {"cannot_weight", ask, RPC_WEIGHT | REFUSED},
    {"cannot_cancel", ask, RPC_CANCEL | REFUSED},
    {"put", request, RPC_PUT}, /* to two owners, or as many as the number says */
    {"unsynced_put", request, RPC_PUT | UNSYNCED}, /* with `dw: 0` */
    {"sloppy_put", request, RPC_PUT | SLOPPY},
    {"try_put", request, RPC_PUT | MAY_FAIL},
    {"try_sloppy_put", request, RPC_PUT | SLOPPY | MAY_FAIL},
    {"delete", request, RPC_DELETE},
    {"get", request, RPC_GET},
    {"get_with_context", request, RPC_GET | CONTEXT},
    {"try_get_with_context", request, RPC_GET | CONTEXT | MAY_FAIL},
    {"quorum_get", request, RPC_GET | AT_QUORUM}, /* with the level, and not only with `r` */
    {"try_quorum_get", request, RPC_GET | AT_QUORUM | MAY_FAIL},
    {"cannot_put", request, RPC_PUT | REFUSED},
    {"cannot_get", request, RPC_GET | REFUSED},
    {"try_get", request, RPC_GET | MAY_FAIL},
    {"load", set_load, 0}, /* of all clients, with pauses of up to so many ms */
    {"try_load", set_load, MAY_FAIL},
    {"end_load", set_load, REFUSED},
    {"write", use_register, RPC_REGISTER_PUT}, /* the number is its ttl */
    {"read", use_register, RPC_REGISTER_GET},
    {"erase", use_register, RPC_REGISTER_DELETE},
    {"try_write", use_register, RPC_REGISTER_PUT | MAY_FAIL},
    {"try_read", use_register, RPC_REGISTER_GET | MAY_FAIL},
    {"cannot_read", use_register, RPC_REGISTER_GET | REFUSED},
    {"begin_write", use_register, RPC_REGISTER_PUT | BEGIN},
    {"begin_write_without_id", use_register, RPC_REGISTER_PUT | BEGIN | NO_ID},
    {"begin_create", use_register, RPC_REGISTER_PUT | BEGIN | IF_ABSENT},
    {"begin_touch", use_register, RPC_REGISTER_TOUCH | BEGIN},
    {"begin_read", use_register, RPC_REGISTER_GET | BEGIN},
    {"abandon", abandon, 0}, /* the first request that was begun */
    {"repeat", repeat, 0},
    {"hold_joins", hold, HOLD_QUESTIONS | HOLD_ACCEPTS}, /* from the subject to the objects */
    {"hold_accepts", hold, HOLD_ACCEPTS},
    {"hold_replies", hold, HOLD_REPLIES},
    {"hold_repair", hold, HOLD_REPAIR},
    {"hold_commits", hold, HOLD_COMMITS},
    {"hold_writes", hold, HOLD_APPLIES | HOLD_QUESTIONS | HOLD_ACCEPTS | HOLD_REPAIR},
    {"hold_reads", hold, HOLD_READS},
    {"hold_forwards", hold, HOLD_FORWARDS},
    {"let_go", hold, 0},
    {"damage", damage_register, 0},
    {"gone", await_gone, 0},
    {"wait", wait_ms, 0},
    {"stable", await_stage, EPOCH_STABLE},
    {"copying", await_stage, EPOCH_COPYING},
    {"switching", await_stage, EPOCH_SWITCHING},
    {"not_ready", is_not_ready, 0}, /* for the next stage */
    {"no_keys", has_no_keys, 0},    /* in its first loop */
    {"wants", await_wish, 0},
    {"removed", await_removal, 0},
    {"purged", await_purge, 0},
    {"members", await_members, 0}, /* all changes end, with these members */
    {"crash_until_members", crash_at_each_step, 0},
};

static unsigned read_machines(const char **text, const unsigned *cast, unsigned *ret_machines)
{
    unsigned count = 0;

    for (; **text == ' ' || (**text >= 'A' && **text < 'A' + DRIVER_NODES); ++*text)
        if (**text != ' ')
            ret_machines[count++] = cast[**text - 'A'];
    return count;
}

static bool run_step(struct sim_cluster *cluster, const unsigned *cast, const char *text)
{
    struct step step = {.cluster = cluster, .driver = &cluster->driver};
    unsigned subjects[DRIVER_NODES] = {0};
    const unsigned count = read_machines(&text, cast, subjects);
    const struct bytes name = bytes_of(text, strcspn(text, " ;"));
    const struct verb *verb = verbs;

    while (!bytes_equal(name, bytes_of_string(verb->name))) {
        verb = verb + 1 == verbs + ARRAY_SIZE(verbs) ? register_verbs : verb + 1;
        if (verb == register_verbs + REGISTER_VERBS)
            verb = register_follower_verbs;
        else if (verb == register_follower_verbs + REGISTER_FOLLOWER_VERBS)
            verb = sickness_verbs;
        else if (verb == sickness_verbs + SICKNESS_VERBS)
            verb = fitness_verbs;
        else if (verb == fitness_verbs + FITNESS_VERBS)
            verb = query_verbs;
        else if (verb == query_verbs + QUERY_VERBS)
            verb = transaction_verbs;
        else if (verb == transaction_verbs + TRANSACTION_VERBS)
            verb = region_verbs;
        if (!verb->name)
            return false;
    }
    text += name.size;
    step.variant = verb->variant;
    step.command.count = read_machines(&text, cast, step.command.machines);
    step.command.number = (unsigned)strtoul(text, NULL, 10);
    step.text = text + strspn(text, "0123456789 ");
    for (unsigned i = 0; i < MAX(count, 1U); i++) {
        step.node = subjects[i];
        if (!verb->run(&step))
            return false;
    }
    return true;
}

bool script_run(struct sim_cluster *cluster, const char *script)
{
    const unsigned owners =
        cluster->options.registers ? register_owners(cluster, 0) : cluster->checker.owners[KEY];
    unsigned cast[DRIVER_NODES], owner = 0, other = BITS_COUNT(owners);

    /* Steps wait for controls. Their loops must follow before the next request arrives. */
    cluster->driver.config.mail_us_max = MIN(cluster->driver.config.mail_us_max, 50U);
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        cast[owners >> i & 1 ? owner++ : other++] = i;
    for (unsigned i = 0; i < owner && cluster->options.registers; i++)
        cast[i] = register_owner(cluster, 0, i);
    if (cluster->regions.founded > 0)
        regions_cast(cluster, cast);
    for (const char *text = script; *text && !cluster->checker.failed;
         text = strchr(text, ';') + 1) {
        const int size = (int)strcspn(text, ";");

        if (cluster->options.log)
            printf("%11.6f step %.*s\n", (double)cluster->heap.now_us / 1e6, size, text);
        if (!run_step(cluster, cast, text))
            checker_broken(&cluster->checker, 16, KEY, "the last step fails: %.*s",
                           (int)(text - script) + size, script);
    }
    return !cluster->checker.failed;
}
