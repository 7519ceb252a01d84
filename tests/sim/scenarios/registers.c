/* SPDX-License-Identifier: Apache-2.0
 *
 * Races between the rounds of a register that random runs seldom meet. Here A, B and C are the
 * register's owners, and an owner proposes the requests that it gets. The checkers judge every
 * record and answer, so most scripts need no expectation of their own. */
#include "node/machine.h"
#include "tests/sim/scenarios/scenario.h"

enum { CONTEND_US = 20 * SECOND_US };

static const struct register_copy *copy_of(const struct step *step)
{
    return &step->cluster->register_checker.keys[0].copies[step->node];
}

static bool succeeds(const struct step *step, struct register_order *order)
{
    const struct history_op *op;

    order->node = step->node;
    if (!cluster_run(step->cluster, step->cluster->heap.now_us + 1000))
        return false;
    registers_issue(step->cluster, order);
    op = registers_await(step->cluster, order->client);
    return op && op->outcome == HISTORY_DONE;
}

static bool import(const struct step *step)
{
    struct register_order order = registers_order(step->cluster, 0, 0, RPC_REGISTER_PUT);

    order.op.ttl_ms = step->command.number;
    registers_as_import(step->cluster, REGISTER_EPOCH_VERSIONS * UINT64_C(1000), &order.op);
    return succeeds(step, &order);
}

static bool read_at_once(const struct step *step)
{
    struct register_order order = registers_order(step->cluster, 0, 0, RPC_REGISTER_GET);
    const uint64_t *rounds = copy_of(step)->part->node->env.counters.register_rounds;
    const uint64_t before = rounds[0] + rounds[1] + rounds[2];

    return succeeds(step, &order) && rounds[0] + rounds[1] + rounds[2] == before + 1;
}

static bool has_compared(const struct step *step)
{
    return step->cluster->register_checker.compared == step->command.number;
}

static bool is_emptied(const struct step *step)
{
    return copy_of(step)->record.step > 0 && !copy_of(step)->view.has_value;
}

static bool await_emptied(const struct step *step)
{
    return script_await(step, is_emptied);
}

static bool set_round_trip(const struct step *step)
{
    const unsigned here = step->driver->machines[step->node].site;
    const unsigned there = step->driver->machines[step->command.machines[0]].site;

    step->cluster->network.lines[here][there].delay_us =
        step->cluster->network.lines[there][here].delay_us = step->command.number * 500;
    return true;
}

/* Each object has a client that adds without a pause. All adds must succeed in time. */
static bool contend(const struct step *step)
{
    struct sim_cluster *cluster = step->cluster;
    const uint64_t until_us = cluster->heap.now_us + CONTEND_US;
    const struct history *history = &cluster->register_checker.keys[0].history;
    const unsigned first = history->count;

    do {
        for (unsigned i = 0; i < step->command.count && cluster->heap.now_us < until_us; i++) {
            struct register_order order;

            if (cluster->registers.clients[i].busy)
                continue;
            order = registers_order(cluster, i, 0, RPC_REGISTER_ADD);
            order.node = step->command.machines[i];
            order.timeout_ms = step->command.number;
            registers_issue(cluster, &order);
        }
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    } while (cluster->heap.now_us < until_us || !registers_idle(&cluster->registers));
    for (unsigned i = first; i < history->count; i++)
        if (history->ops[i].outcome != HISTORY_DONE)
            return false;
    return true;
}

/* The variant is the method, and the number is `r`, if there is one. */
enum { LIST_SCANS = 1, LIST_EXPORTS = 2, LIST_FAILS = 4, LIST_MAY_FAIL = 8 };

static bool list(const struct step *step)
{
    struct sim_cluster *cluster = step->cluster;
    struct rpc_request request =
        register_listings_request(cluster, step->variant & LIST_SCANS ? RPC_SCAN : RPC_LIST, 0);

    request.options.deleted = step->variant & LIST_EXPORTS;
    request.options.set |= request.options.deleted ? RPC_OPTION_DELETED : 0;
    request.options.r = (int32_t)step->command.number;
    request.options.set |= request.options.r > 0 ? RPC_OPTION_R : 0;
    if (!cluster_run(cluster, cluster->heap.now_us + 1000))
        return false;
    register_listings_issue(cluster, &request, step->node);
    while (cluster->registers.lister.busy)
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    return step->variant & LIST_MAY_FAIL ||
           cluster->registers.lister.complete == !(step->variant & LIST_FAILS);
}

const struct verb register_verbs[REGISTER_VERBS] = {
    {"import", import, 0},                /* the number is its ttl */
    {"read_at_once", read_at_once, 0},    /* the subject needs one round, and so writes nothing */
    {"emptied", await_emptied, 0},        /* its record has lost the value */
    {"round_trip_ms", set_round_trip, 0}, /* between the sites of the subject and the object */
    {"contend", contend, 0},              /* the number is the timeout */
    {"compared", has_compared, 0},        /* so many gets were answered by a comparison */
    {"list_registers", list, 0},
    {"scan_registers", list, LIST_SCANS},
    {"export_registers", list, LIST_EXPORTS},
    {"cannot_list", list, LIST_FAILS},
    {"cannot_scan", list, LIST_SCANS | LIST_FAILS},
    {"try_list", list, LIST_MAY_FAIL},
    {"try_scan", list, LIST_SCANS | LIST_MAY_FAIL},
};

/* B writes with C, and A does not hear of it. */
#define A_IS_OUTBID  "A write; B hold_joins A; B C hold_repair A; B write;"
/* B has a majority's promise, and only its own record has its proposal. */
#define B_IS_HALFWAY "B hold_accepts A C; B hold_repair A C; B begin_write; wait 30;"
/* A and B have a write that C lacks, and A is down. */
#define C_LAGS       "A hold_joins C; A B hold_repair C; A write; A kill;"
/* Only A has a write that has failed. */
#define A_FAILS      "A write; wait 30; A hold_accepts B C; A hold_repair B C; A try_write;"
#define ALL_READ     "let_go; end_load; A B C read;"
/* A and B have a write, and one of them is still syncing it. */
#define B_READS_EARLY                                                                              \
    "A hold_joins C; A B hold_repair C; A begin_write; wait 15; B read; A B sync_ms 2;" ALL_READ

#define A_RENEWS_LATE                                                                              \
    "A write 300; B scan_registers 3; A hold_accepts B C; A hold_repair B C; A begin_touch;"       \
    "wait 400; A freeze_ms 300;"

/* The owners refuse puts, so proposers compare. The write of a get still fits. */
#define WHILE_FULL(steps)                                                                          \
    "A B C D E free_kib 80000; wait 2000; B is_full;" steps                                        \
    "let_go; A B C D E free_kib 1000000; wait 5000;"

#define LIST_AND_SCAN(who) who " list_registers;" who " scan_registers;"
#define ONLY_EXPORTS(who)  who " cannot_list;" who " cannot_scan;" who " export_registers;"

/* C keeps an old value, which A and B have deleted or replaced. */
#define C_MISSES(verb)                                                                             \
    "A write; wait 30; A scan_registers 3; A hold_joins C; A B hold_repair C; A " verb ";"
/* B and C can list, but no get succeeds. So an export can only guess, and must say so. */
#define LISTED_WHILE_A_CUT_HEALS                                                                   \
    "A split B C D E; B hold_joins C; C hold_joins B; wait 2000;"                                  \
    "B C cannot_list; B C cannot_scan; B C export_registers;"                                      \
    "A heal B C D E; let_go; C B list_registers; C B scan_registers;"                              \
    "wait 3000; A list_registers;" ALL_READ

const struct scenario scenarios_registers[] = {
    {"registers_outbid_proposer_reads", .script = A_IS_OUTBID "A read;" ALL_READ},
    {"registers_outbid_proposer_writes", .script = A_IS_OUTBID "A write;" ALL_READ},
    {"registers_own_promise_ends_a_ballot", .script = "A write;" B_IS_HALFWAY "A write;" ALL_READ},
    {"registers_others_promise_ends_a_ballot",
     .script = "A write; A hold_joins B; B hold_joins A;" B_IS_HALFWAY "A write;" ALL_READ},
    {"registers_outbid_during_prepare",
     .script = "B write; B C hold_replies A; A begin_write; wait 30;" B_IS_HALFWAY
               "C let_go A; wait 30;" ALL_READ},
    {"registers_same_round", .script = "A hold_joins B; B hold_joins A; A B hold_accepts C;"
                                       "A B begin_write; wait 30;" ALL_READ},
    {"registers_newest_reply_is_last",
     .script = "A write; A hold_joins D E; A B C hold_repair D E; A write;"
               "A B C hold_replies E; E begin_write; wait 30;" ALL_READ,
     .copies = 5},
    /* Anti-entropy joins A's proposal with B's higher promise, on A and C. */
    {"registers_unsettled_copies",
     .script = "A write; A hold_accepts B C; A hold_repair B C; A begin_write; wait 30; A "
               "kill;" B_IS_HALFWAY "B kill; let_go; A start; wait 5000; A read;"
               "A kill; B start; wait 2000; B read; A start;" ALL_READ},
    /* The same, but A still holds the ballot, so only the promise tells against its read. */
    {"registers_holder_has_unsettled_copy",
     .script = "wait 100;" A_FAILS "B hold_joins A; C hold_repair A;" B_IS_HALFWAY
               "B kill; let_go; wait 5000; A read; A kill; B start; wait 2000; B read;"
               "A start;" ALL_READ},
    {"registers_get_meets_old_read",
     .script = "A write; wait 30; B C hold_replies A; A begin_read; wait 30;"
               "B hold_joins A; B write; A begin_read; wait 30;" ALL_READ},
    {"registers_read_meets_unsynced_reply", .script = "A write; A sync_ms 1000;" B_READS_EARLY},
    {"registers_read_meets_unsynced_own_record",
     .script = "A write; B sync_ms 1000;" B_READS_EARLY},
    {"registers_half_is_no_majority",
     .script = "A write; B kill; A try_write; B start; wait 2000; A B read;", .copies = 2},
    {"registers_wiped_owner", .script = "A write;" C_LAGS "B wipe; wait 3000; B C cannot_read;"
                                        "A start; let_go; wait 3000;" ALL_READ},
    {"registers_restored_owner", .script = "A write; B back_up;" C_LAGS
                                           "B restore; wait 3000; B C cannot_read;"
                                           "A start; let_go; wait 3000;" ALL_READ},
    /* A's proposal is on its way when A loses it, and gets the older record back. */
    {"registers_damaged_proposer",
     .script = "A write; A hold_accepts B C; A begin_write; wait 30; A damage; A begin_write;"
               "B repair; wait 700; A let_go B; wait 100;" ALL_READ},
    /* C and D have copied, and miss a write before E has, too. */
    {"registers_write_misses_new_owners",
     .script = "A write; A B C hold_repair E; A drain A B; A copying; wait 3000; A write;"
               "A hold_joins C D E; A B E hold_repair C D; A try_write; A try_read;"
               "A B C let_go E; A stable; wait 100; let_go; members C D E; C D E read;"},
    {"registers_owners_change_under_load",
     .script = "load 3; A drain A; members B C D E; B drain B; members C D E;"
               "C drain C D; members E; end_load;",
     .copies = 1},
    {"registers_tombstone_outlives_purge",
     .script = "C write; A write; C write; C erase; A hold_commits C; C hold_repair A B;"
               "A B gone; B hold_joins C; B write;" ALL_READ},
    {"registers_fast_clock", .script = "A write 1000; A clock_ms 2000; A read; B read;"
                                       "A clock_ms 0;" ALL_READ},
    /* The cluster's time passes the expiry and returns. The value that A has shown as expired must
       not. */
    {"registers_time_is_set_back", .script =
                                       "A write 60000; A B C D E clock_ms 61000; wait 1000; A read;"
                                       "A B C D E clock_ms 0; wait 1000; B read;" ALL_READ},
    /* B builds on A's proposal, whose own round then fails. */
    {"registers_adopted_write_without_id",
     .script = "A write; A hold_accepts B C; A begin_write_without_id; wait 30;"
               "B hold_joins C; B write;" ALL_READ},
    {"registers_proposal_outlives_timeout",
     .script = "A write; A hold_accepts B C; A try_write;" ALL_READ},
    {"registers_read_settles_failed_write",
     .script = A_FAILS "A kill; wait 2000; B read; A start; let_go; wait 5000;" ALL_READ},
    {"registers_read_beside_silent_holder",
     .script = A_FAILS "A hold_replies B C; B read; let_go; wait 5000;" ALL_READ},
    {"registers_read_beside_restarted_holder",
     .script = A_FAILS "A kill; A start; wait 2000; B read; let_go; wait 5000;" ALL_READ},
    {"registers_reads_write_nothing",
     .script = "A write; wait 30; A B C read_at_once; C kill; wait 2000; A B read_at_once;"
               "C start; A kill; A start; wait 3000; A B C read_at_once;"},
    {"registers_compared_beside_stray_promise",
     .script = "A write; wait 30; A C hold_replies B; B try_write; let_go;" WHILE_FULL(
         "A B C read; compared 3;") ALL_READ},
    {"registers_compared_beside_failed_write", .script = A_FAILS WHILE_FULL("B read;") ALL_READ},
    {"registers_compared_beside_silent_holder",
     .script = A_FAILS WHILE_FULL("A hold_replies B C; B read;") ALL_READ},
    {"registers_compared_beside_restored_owner",
     .script = "A write; wait 200; A back_up; B C hold_repair A; A restore; wait 2000;" WHILE_FULL(
         "B read; compared 0;") ALL_READ},
    {"registers_compared_after_a_move",
     .script = "A write; A drain A; members B C D E;" WHILE_FULL("B read; compared 0;")},
    {"registers_expire_while_member_is_away",
     .script = "A write 300; wait 30; C kill; A B emptied; C start; wait 2000;" ALL_READ},
    {"registers_expire_without_majority",
     .script = "A write 300; wait 30; B kill; A emptied; B start; wait 2000; A B read;",
     .copies = 2},
    {"registers_import_expires", .script = "A import 300; A B C emptied; A write;" ALL_READ},
    {"registers_import_expires_while_member_is_away",
     .script = "A import 300; wait 30; C kill; A B emptied; C start; C emptied;" ALL_READ},
    /* C has missed the renewal, so its emptied state must lose. */
    {"registers_emptied_state_was_renewed",
     .script = "A write 500; wait 30; A hold_joins C; A B hold_repair C; A write; D kill;"
               "C emptied; let_go; D start; wait 5000;" ALL_READ},
    {"registers_first_attempt_after_refusal",
     .script = "A write; C freeze_ms 400; C begin_create; abandon; B repeat; A erase; wait "
               "500;" ALL_READ},
    {"registers_all_copies_damaged",
     .script =
         "A write; wait 200; A B C damage; A B C cannot_read; wait 10000; A B C cannot_read;"},
    {"registers_retry_after_purge",
     .script = "A begin_write; abandon; wait 30; A erase; A B C gone; B repeat;" ALL_READ},
    {"registers_listed_beside_failed_write",
     .script = "A scan_registers;" A_FAILS ONLY_EXPORTS(
         "A") "A kill; wait 2000; B read; A start;" ALL_READ},
    {"registers_listed_beside_owner_without_it",
     .script = "A hold_joins B; A C hold_repair B; A write; B scan_registers 3; B list_registers "
               "3;" ALL_READ},
    /* B has missed the write, and still has the delete before it. */
    {"registers_listed_beside_stale_owner",
     .script = "A write; A erase; wait 30; A scan_registers 3; A hold_joins B; A C hold_repair B; "
               "A write;"
               "A B C list_registers; A B C scan_registers; B scan_registers 3;" ALL_READ},
    {"registers_listed_beside_missed_delete",
     .script = C_MISSES("erase") "A kill; wait 2000; C list_registers; A start;" ALL_READ},
    {"registers_scanned_beside_missed_delete",
     .script = C_MISSES("erase") "A kill; wait 2000; C scan_registers; A start;" ALL_READ},
    {"registers_listed_beside_missed_delete_in_a_cut",
     .script = C_MISSES("erase") LISTED_WHILE_A_CUT_HEALS, .loops = 7},
    {"registers_listed_beside_missed_put_in_a_cut",
     .script = C_MISSES("write") LISTED_WHILE_A_CUT_HEALS, .loops = 7},
    /* B has lost the delete, and can refill only from C, so these two must not form a majority. */
    {"registers_listed_beside_wiped_owner",
     .script = C_MISSES(
         "erase") "A hold_repair B C; B hold_repair A; B wipe; wait 3000;"
                  "B C export_registers; B C try_list; B C try_scan; let_go; wait 3000;" ALL_READ,
     .loops = 7},
    /* A and C have the same copy, but only by anti-entropy, and B's proposal outranks it. */
    {"registers_listed_from_unsettled_copies",
     .script = "A write; A scan_registers 3; A hold_accepts B C; A hold_repair B C; A begin_write; "
               "wait 30; A kill;" B_IS_HALFWAY "B kill; let_go; A start; wait 5000;" LIST_AND_SCAN(
                   "A") "A kill; B start; wait 2000; B read; A start;" ALL_READ},
    {"registers_listed_before_the_sync",
     .script = "A write; A scan_registers 3; A B C sync_ms 1000; A begin_write; wait 15;"
               "B export_registers; B try_list; B try_scan; A B C sync_ms 2;" ALL_READ},
    /* The value expires while its renewal is on the way from A, which is too slow to be asked.
     * The listing may miss it, but the gets must agree with the renewal. */
    {"registers_listed_beside_renewal", .script = A_RENEWS_LATE "B list_registers;" ALL_READ},
    {"registers_scanned_beside_renewal", .script = A_RENEWS_LATE "B scan_registers;" ALL_READ},
    /* After the listing, the time goes back to before the expiry. */
    {"registers_listed_before_the_clocks_go_back",
     .script = "A B C clock_ms 900; wait 3000; A write 100; wait 200; A list_registers;"
               "A B C clock_ms 0; wait 300; A begin_touch; wait 100;" ALL_READ},
    /* B has forgotten the write, and agrees with C, which has missed it. */
    {"registers_listed_at_restored_owner",
     .script = "A write; B scan_registers 3; B back_up;" C_LAGS
               "B restore; wait 3000;" ONLY_EXPORTS("B") "A start; let_go; wait 3000;" ALL_READ},
    /* The same, but neither has any copy that could raise a doubt. */
    {"registers_listed_at_owner_restored_without_it",
     .script = "B scan_registers 3; B back_up;" C_LAGS
               "B restore; wait 3000;" ONLY_EXPORTS("B") "A start; let_go; wait 3000;" ALL_READ},
    /* The same, but A is there, and must be asked in B's place. */
    {"registers_listed_around_restored_owner",
     .script = "A B C scan_registers 3; B back_up; A hold_joins C; A B hold_repair C; A write; A C "
               "hold_repair B; B restore; wait 3000;"
               "B C export_registers; B C try_list; B C try_scan; let_go; wait 3000;" ALL_READ},
    /* A and B have a write that misses the new owners, and C is too slow to be asked. */
    {"registers_listed_during_a_move",
     .script = "A write; A B C hold_repair E; A drain A B; A copying; wait 3000; A write;"
               "A hold_joins C D E; A B E hold_repair C D; A try_write;"
               "C freeze_ms 300; A export_registers; C freeze_ms 300; A try_list;"
               "A B C let_go E; A stable; wait 100; let_go; members C D E; C D E read;"},
    {0},
};
