/* SPDX-License-Identifier: Apache-2.0
 *
 * Scenarios for queries. They use one index of the first bucket, and ask for the open documents in
 * the order of their ranks. The checkers of queries/queries.h judge each walk. */
#include "tests/sim/scenarios/scenario.h"

enum { INDEX = 1, TRIES_MAX = 100000, BRIEF_MS = 300 };

/* --- indexes --- */

enum { DROPS = 1, BEGINS = 2 };

static bool change_index(const struct step *step)
{
    queries_begin_change(step->cluster, INDEX, step->variant & DROPS);
    return step->variant & BEGINS || queries_await_change(step->cluster);
}

static bool slow_reads(const struct step *step)
{
    step->driver->machines[step->node].knobs.read_us_max = step->command.number * 1000;
    return true;
}

static bool damage(const struct step *step)
{
    damage_values(step->cluster, step->node);
    return true;
}

/* --- writes --- */

enum { OPEN = 1, BESIDE = 2, DELETES = 4, BRIEFLY = 8 };

static bool choose_key(const struct step *step)
{
    step->cluster->queries.scripted_key = step->command.number;
    return true;
}

/* All owners but one must take it. Client 0 replaces what it has written, and client 1 adds
 * siblings. */
static bool write_document(const struct step *step)
{
    struct sim_cluster *cluster = step->cluster;
    struct workload_order order =
        order_of(step->node, step->variant & DELETES ? RPC_DELETE : RPC_PUT);
    const struct buffer *context;

    order.key = cluster->queries.scripted_key;
    order.client = step->variant & BESIDE ? 1 : 0;
    context = &cluster->workload.clients[0].contexts[order.key];
    order.context = order.client == 0 && context->size > 0 ? context : NULL;
    order.request.options.w = order.request.options.pw = (int32_t)cluster->n_max - 1;
    order.request.options.set |= RPC_OPTION_W | RPC_OPTION_PW;
    if (step->variant & BRIEFLY) {
        order.request.options.ttl_ms = BRIEF_MS;
        order.request.options.set |= RPC_OPTION_TTL_MS;
    }
    cluster->checker.ledger.next_document = document_of(step->variant & OPEN, step->command.number);
    return succeed(cluster, &order, "a write") && rest(cluster, 5000);
}

static bool write_register(const struct step *step)
{
    struct register_order order = registers_order(step->cluster, 0, 0, RPC_REGISTER_PUT);
    const struct history_op *op;

    order.node = step->node;
    order.op.ttl_ms = step->variant & BRIEFLY ? BRIEF_MS : 0;
    order.op.value.is_text = true;
    order.op.value.number += document_of(step->variant & OPEN, step->command.number);
    registers_issue(step->cluster, &order);
    op = registers_await(step->cluster, 0);
    return op && op->outcome == HISTORY_DONE && rest(step->cluster, 5000);
}

/* --- queries --- */

enum {
    REVERSED = 1,
    REGISTERS = 2,
    AT_QUORUM = 4,
    OF_TWO = 8,
    UNAWAITED = 16,
    MAY_FAIL = 32,
    ONLY_KEYS = 64
};

static bool end_query(const struct step *step)
{
    const struct querier *querier = &step->cluster->queries.at[0];

    return querier_await(step->cluster, querier) &&
           (querier->walk.complete || step->variant & MAY_FAIL);
}

/* The number is the limit of a page. */
static bool query(const struct step *step)
{
    struct walk walk = walk_of(step->cluster, 0, inquiry_for_open());
    const struct heap *heap = &step->cluster->heap;

    walk.node = (int)step->node;
    walk.options.reverse = step->variant & REVERSED;
    walk.options.registers = step->variant & REGISTERS;
    walk.options.return_body = !(step->variant & ONLY_KEYS);
    if (step->command.number > 0)
        walk.options.limit = step->command.number;
    if (step->variant & AT_QUORUM) {
        walk.options.set |= RPC_OPTION_CONSISTENCY;
        walk.options.consistency = CONSISTENCY_QUORUM;
    } else if (step->variant & OF_TWO) {
        walk.options.set |= RPC_OPTION_R;
        walk.options.r = 2;
    }
    /* The checker orders requests by their times. */
    if (!cluster_run(step->cluster, MAX(heap_next_us(heap), heap->now_us + 1)))
        return false;
    querier_begin(step->cluster, &step->cluster->queries.at[0], &walk);
    return step->variant & UNAWAITED || end_query(step);
}

static bool query_until_answered(const struct step *step)
{
    for (unsigned i = 0; i < TRIES_MAX && query(step); i++)
        if (step->cluster->queries.at[0].walk.complete)
            return queries_await_change(step->cluster);
    return false;
}

static bool has_found(const struct step *step)
{
    return step->cluster->queries.at[0].walk.entry_count == step->command.number;
}

static bool has_failed(const struct step *step)
{
    return !step->cluster->queries.at[0].walk.complete;
}

static bool was_disputed(const struct step *step)
{
    return step->cluster->queries.at[0].walk.pages[0].disputed;
}

const struct verb query_verbs[QUERY_VERBS] = {
    {"declare_index", change_index, 0},
    {"begin_declaring", change_index, BEGINS},
    {"drop_index", change_index, DROPS},
    {"read_ms", slow_reads, 0},
    {"damage_values", damage, 0},
    {"key", choose_key, 0},         /* for the writes that follow */
    {"open", write_document, OPEN}, /* the number is the rank */
    {"close", write_document, 0},
    {"open_briefly", write_document, OPEN | BRIEFLY},
    {"open_beside", write_document, OPEN | BESIDE},
    {"close_beside", write_document, BESIDE},
    {"discard", write_document, DELETES},
    {"open_register", write_register, OPEN},
    {"open_register_briefly", write_register, OPEN | BRIEFLY},
    {"close_register", write_register, 0},
    {"query", query, 0},
    {"query_reversed", query, REVERSED},
    {"query_keys", query, ONLY_KEYS},
    {"query_registers", query, REGISTERS},
    {"query_register_keys", query, REGISTERS | ONLY_KEYS},
    {"query_at_quorum", query, AT_QUORUM},
    {"query_two_owners", query, OF_TWO},
    {"try_query", query, MAY_FAIL},
    {"query_until_answered", query_until_answered, MAY_FAIL},
    {"begin_query", query, UNAWAITED},
    {"end_query", end_query, 0},
    {"found", has_found, 0},       /* so many entries, in the last query */
    {"unfinished", has_failed, 0}, /* the last query has not reached its end */
    {"disputed", was_disputed, 0}, /* owners have disagreed about its first page */
};

#define DECLARED        "declare_index; wait 500;"
#define C_LAGS          "wait 30; A B hold_writes C;"
/* C's gets wait, so that other steps can come between the two halves of its round. */
#define C_BEGINS(limit) "C hold_reads A B; C begin_query " #limit "; wait 30;"
#define C_ENDS          "C let_go A B; end_query; disputed;"
/* C has missed that the keys 1 and 2 were closed. So a page of two entries needs a second round. */
#define TWO_STALE       "key 1; A open 1; key 2; A open 2;" C_LAGS "A close; key 1; A close; key 0;"
/* Key 0 moves from the last place to the first, while C settles the stale keys. */
#define MOVES_FORWARD(limit)                                                                       \
    DECLARED "A open 3; key 3; A open 0;" TWO_STALE C_BEGINS(limit) "A open 0;"
#define OLD_TERM(query) DECLARED "A open;" C_LAGS "A close; C " query "; disputed; found 0; let_go;"
#define ON_THREE(steps) .script = (steps), .nodes = 3, .loops = 1

const struct scenario scenarios_queries[] = {
    {"queries_pages", .script = DECLARED
                      "A open 2; key 1; A open 0; key 2; A open 2; key 3; A close 1; key 4;"
                      "A open 3; A B D query 1; found 4; A E query_reversed 3; found 4;"
                      "A open 1; key 0; A discard; B query 2; found 3;"},
    {"queries_siblings", .script = DECLARED
                         "A open 1; A open_beside 3; A close_beside 2; key 1; A close 0;"
                         "A open_beside 2; D query; found 3; B query_reversed 1; found 3;"},
    {"queries_owner_has_old_term", ON_THREE(OLD_TERM("query"))},
    /* The checkers cannot tell whether an entry without values matches, so this counts them. */
    {"queries_old_term_without_values",
     ON_THREE(DECLARED "A open; key 1; A open;" C_LAGS
                       "A close; C query_keys; disputed; found 1; let_go;")},
    {"queries_old_term_at_quorum", ON_THREE(OLD_TERM("query_at_quorum"))},
    {"queries_old_term_with_r", ON_THREE(OLD_TERM("query_two_owners"))},
    /* Two of five owners are no majority, but they overlap a write to four. */
    {"queries_old_term_below_majority",
     .script = DECLARED "A open; wait 30; A B D E hold_writes C; A close;"
                        "C query_two_owners; found 0; let_go;",
     .copies = 5},
    {"queries_owner_missed_delete",
     ON_THREE(DECLARED "A open;" C_LAGS "A discard; C query; disputed; found 0; let_go;")},
    {"queries_owner_lacks_term",
     ON_THREE(DECLARED "A close;" C_LAGS "A open; C query; disputed; found 1; let_go;")},
    {"queries_owner_has_old_register",
     ON_THREE(DECLARED "A open_register; wait 30; C query_registers; found 1;" C_LAGS
                       "A close_register; C query_registers; disputed; found 0; let_go;")},
    {"queries_owner_lacks_register",
     ON_THREE(DECLARED C_LAGS
              "A open_register; C query_register_keys; disputed; found 1; let_go;")},
    {"queries_busy_key_moves", ON_THREE(DECLARED "A open 0;" C_LAGS "A open 1;" C_BEGINS(
                                   0) "A open 2;" C_ENDS "found 1; let_go;")},
    {"queries_key_changes_between_rounds",
     ON_THREE(DECLARED "A open 0;" TWO_STALE C_BEGINS(2) "A open 3;" C_ENDS "found 1; let_go;")},
    {"queries_key_moves_into_earlier_round", ON_THREE(MOVES_FORWARD(2) C_ENDS "found 2; let_go;")},
    {"queries_key_moves_before_the_cursor",
     ON_THREE(MOVES_FORWARD(1) "C let_go A B; end_query; let_go;")},
    {"queries_key_moves_beyond_the_round",
     ON_THREE(DECLARED "key 1; A open 1; key 0; A open 0;" C_LAGS
                       "A open 3; C query 1; disputed; found 2; let_go;")},
    {"queries_match_expires",
     ON_THREE(DECLARED "A open_briefly; A close_beside; A query; found 1; wait 300; A query;"
                       "found 0;")},
    /* The checkers let a query leave out a register that can expire, so this counts entries. */
    {"queries_register_expires",
     ON_THREE(DECLARED "A open_register_briefly; A query_registers; found 1; wait 300;"
                       "A query_registers; found 0;")},
    /* The value that stays must come in its place, although it has been shown as a sibling. */
    {"queries_sibling_leaves_between_rounds",
     ON_THREE(DECLARED "A open 0; A open_beside 3; key 3; A open 2;" TWO_STALE C_BEGINS(
         3) "A discard;" C_ENDS "found 3; let_go;")},
    {"queries_get_of_old_term_fails",
     ON_THREE(DECLARED "A open 0; key 1; A open 1;" C_LAGS
                       "A close; C hold_reads A B; C try_query; disputed; found 1; let_go;")},
    {"queries_get_of_new_term_fails",
     ON_THREE(DECLARED "A open 0; key 1;" C_LAGS
                       "A open 1; C hold_reads A B; C try_query; disputed; found 1; let_go;")},
    {"queries_wait_for_the_build",
     ON_THREE("A open 1; key 1; A open 0; key 2; A open 3; wait 300; A B C read_ms 100;"
              "begin_declaring; A query_until_answered; found 3;")},
    /* Only A and B have the key, and A cannot tell its terms. */
    {"queries_build_meets_damage",
     ON_THREE(C_LAGS "A open; wait 300; A damage_values; B cut A C; declare_index; wait 500;"
                     "A C try_query; unfinished; heal; let_go; wait 3000; C query_until_answered;"
                     "found 1;")},
    {"queries_all_owners_are_new",
     ON_THREE(DECLARED "A open 1; key 1; A open 0; D E F start; wait 1000; A add D E F;"
                       "members A B C D E F; D drain A B C; members D E F; D query; found 2;")},
    {"queries_all_owners_are_refilled",
     ON_THREE(DECLARED "A open 1; key 1; A open 0; wait 300; A wipe; wait 4000; B wipe; wait 4000;"
                       "C wipe; wait 4000; A query; found 2;")},
    {"queries_index_is_declared_again",
     .script = DECLARED "A open 1; key 1; A open 0; D query; found 2; drop_index; A close;"
                        "key 2; A open 2; key 0; A open 3; declare_index; D query; found 2;"
                        "A B C crash; A B C start; wait 3000; D query_until_answered; found 2;"},
    {0},
};
