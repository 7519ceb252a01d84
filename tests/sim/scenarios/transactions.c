/* SPDX-License-Identifier: Apache-2.0
 *
 * Races between the steps of transactions that random runs seldom meet. The registers are x, y and
 * z, and the last that a transaction names is its home. A, B and C own all three, and each proposes
 * the steps that it coordinates. The checkers judge every answer, so few scripts need an
 * expectation of their own.
 *
 * A request goes to the first client that is free, and a verb such as `succeeds` has that client's
 * number. */
#include "tests/sim/scenarios/scenario.h"

enum { TIMEOUT_MS = 4000, LEASE_MS = 100 };
enum { COMMIT, SNAPSHOT, SINGLE, KIND = 3, BEGIN = 1 << 2, NO_ID = 1 << 3 };

static const struct item_word {
    const char *word;
    enum rpc_method method;
    enum history_condition condition;
    uint64_t ttl_ms;
} item_words[] = {
    {"get ", RPC_REGISTER_GET, HISTORY_ALWAYS, 0},
    {"put ", RPC_REGISTER_PUT, HISTORY_ALWAYS, 0},
    {"add ", RPC_REGISTER_ADD, HISTORY_ALWAYS, 0},
    {"erase ", RPC_REGISTER_DELETE, HISTORY_ALWAYS, 0},
    {"lease ", RPC_REGISTER_PUT, HISTORY_ALWAYS, LEASE_MS},
    {"create ", RPC_REGISTER_PUT, HISTORY_IF_ABSENT, 0},
    {"take ", RPC_REGISTER_DELETE, HISTORY_IF_EXISTS, 0},
    {"exists ", HISTORY_CHECK, HISTORY_IF_EXISTS, 0},
    {"absent ", HISTORY_CHECK, HISTORY_IF_ABSENT, 0},
};

/* Reads an item such as "put x", and returns the text after it. */
static const char *read_item(const struct step *step, unsigned client, const char *text,
                             struct register_order *ret_order)
{
    const struct item_word *word = item_words;

    while (strncmp(text, word->word, strlen(word->word)) != 0) {
        word++;
        assert(word < item_words + ARRAY_SIZE(item_words));
    }
    text += strlen(word->word);
    *ret_order = registers_order(step->cluster, client, (unsigned)(*text - 'x'), word->method);
    ret_order->node = step->node;
    ret_order->timeout_ms = step->command.number ? step->command.number : TIMEOUT_MS;
    ret_order->op.condition = word->condition;
    ret_order->op.ttl_ms = word->ttl_ms;
    ret_order->op.has_id &= !(step->variant & NO_ID);
    return text + 1 + strspn(text + 1, ", ");
}

static bool ends_as(struct sim_cluster *cluster, unsigned client, enum history_outcome outcome)
{
    const struct history_op *op = registers_await(cluster, client);

    return op &&
           outcome == (op->transaction > 0 ? transaction_numbered(cluster, op->transaction)->outcome
                                           : op->outcome);
}

static bool ends(const struct step *step)
{
    return ends_as(step->cluster, step->command.number, (enum history_outcome)step->variant);
}

static bool request(const struct step *step)
{
    struct sim_cluster *cluster = step->cluster;
    struct transaction_order order = {.reads = (step->variant & KIND) == SNAPSHOT};
    unsigned client = 0;

    if (!rest(cluster, 1000)) /* the checker orders requests by their times */
        return false;
    while (cluster->registers.clients[client].busy)
        client++;
    for (const char *text = step->text; *text != ';';)
        text = read_item(step, client, text, &order.items[order.count++]);
    if ((step->variant & KIND) == SINGLE)
        registers_issue(cluster, &order.items[0]);
    else
        transactions_issue(cluster, &order);
    return step->variant & BEGIN || ends_as(cluster, client, HISTORY_DONE);
}

static bool retry(const struct step *step)
{
    registers_repeat(step->cluster, 0, step->node);
    return true;
}

enum { HOLD, RELEASE, ECHO };

static bool treat_step(const struct step *step)
{
    struct sim_step *named = transactions_step_named(step->cluster, step->text);

    if (step->variant == HOLD)
        named->held |= 1U << step->node;
    else if (step->variant == RELEASE)
        named->held &= ~(1U << step->node);
    else
        named->echoes = true;
    return true;
}

enum { LOCKED, PURGED };

static bool copy_is_so(const struct step *step)
{
    const struct register_copy *copy =
        &step->cluster->register_checker.keys[step->text[0] - 'x'].copies[step->node];

    return step->variant == LOCKED ? copy->view.intent.size > 0 : copy->hash == 0;
}

/* The rest lets the round end, and its answer arrive. */
static bool await_copy(const struct step *step)
{
    return script_await(step, copy_is_so) && rest(step->cluster, 20000);
}

const struct verb transaction_verbs[TRANSACTION_VERBS] = {
    {"commit", request, COMMIT}, /* the number is the timeout; the items follow */
    {"snapshot", request, SNAPSHOT},
    {"single", request, SINGLE},
    {"begin_commit", request, COMMIT | BEGIN},
    {"begin_commit_without_id", request, COMMIT | BEGIN | NO_ID},
    {"begin_snapshot", request, SNAPSHOT | BEGIN},
    {"begin_single", request, SINGLE | BEGIN},
    {"begin_single_without_id", request, SINGLE | BEGIN | NO_ID},
    {"retry", retry, 0}, /* the last request of client 0, even if it has its answer */
    {"succeeds", ends, HISTORY_DONE},
    {"conflicts", ends, HISTORY_CONFLICT},
    {"is_refused", ends, HISTORY_REFUSED},
    {"is_in_doubt", ends, HISTORY_UNKNOWN},
    {"hold", treat_step, HOLD}, /* that step of all attempts which the subject has begun */
    {"release", treat_step, RELEASE},
    {"echo", treat_step, ECHO}, /* a copy of the last such step comes with the register's next */
    {"locked", await_copy, LOCKED},
    {"purged_of", await_copy, PURGED},
};

#define SCRIPT(steps) .nodes = 3, .script = steps "wait 50; C snapshot get x, get y, get z;"

/* A's commit has locked x, and its `decide` is late. */
#define UNDECIDED(commit) "A hold decide y; A begin_commit " commit "; B locked x;"
#define DECIDES           "A release decide y; succeeds 0;"
/* A's commit has succeeded, but x has only its intent. */
#define HALF_APPLIED      "A hold unlock x; A commit add x, add y;"
/* A has proposed its decision, and no other owner has it. */
#define PROPOSED(timeout)                                                                          \
    "A commit put x, put y; wait 50;" UNDECIDED(                                                   \
        timeout                                                                                    \
        " add x, add y") "A hold_accepts B C; A hold_repair B C; A release decide y; wait 30;"
/* A's snapshot has read x, and has not read y yet. */
#define HALF_READ "A hold peek y; A begin_snapshot get x, get y; wait 30;"

const struct scenario scenarios_transactions[] = {
    {"transactions_late_decide", SCRIPT(UNDECIDED("add x, add y") "B single get x;" DECIDES)},
    /* The second attempt is fenced, and then a copy of the first one's `decide` comes. */
    {"transactions_late_decide_of_earlier_attempt",
     SCRIPT(UNDECIDED("add x, add y") "B single get x; A hold lock x; A release decide y; wait 50;"
                                      "A hold decide y; A release lock x; B locked x;"
                                      "B single get x; A single put y; echo decide y;"
                                      "A snapshot get y;" DECIDES)},
    {"transactions_decide_after_purge",
     SCRIPT("A B C clock_ms 30000; wait 1000; A hold decide y;"
            "A begin_commit_without_id 1000 add x, add y; B locked x; B single get x;"
            "A hold lock x; A release decide y; is_refused 0; A release lock x;"
            "A B C purged_of y; A B C clock_ms 0; wait 1000; echo decide y; A snapshot get y;")},
    /* While the clocks are ahead, the home refuses the attempt without any receipt. That needs a
     * home without a state, and a commit prepares none whose proposer is busy with a snapshot. */
    {"transactions_decide_after_clocks_go_back",
     SCRIPT("A single put x; A hold peek y; A begin_snapshot 3000 get y; wait 10;"
            "A hold decide y; A begin_commit add x, add y; B locked x; A release peek y;"
            "A B C clock_ms 20000; wait 100; A single get x; A B C clock_ms 0; wait 300;"
            "A release decide y; wait 500;")},
    /* B builds on A's proposal, whose own round then fails. */
    {"transactions_adopted_decision",
     SCRIPT(PROPOSED("4000") "B hold_joins C; B single get y; B let_go C; wait 30; let_go;"
                             "succeeds 0;")},
    {"transactions_decision_outlives_timeout",
     SCRIPT(PROPOSED("150") "is_in_doubt 0; wait 10; let_go;")},
    {"transactions_decision_without_majority",
     SCRIPT(PROPOSED("150") "A hold_replies B C; B C hold_joins A; B C hold_repair A; wait 2500;"
                            "A begin_single 500 get y; wait 600; A kill; wait 2000;"
                            "B single get y; B single get x; A start; let_go; wait 2000;")},
    /* The answers of A's steps wait for its disk, but its clients must not. */
    {"transactions_coordinator_has_a_slow_disk", .loops = 1,
     SCRIPT("A commit put x, put y; wait 50; A hang_writes_ms 3000; A begin_single put z; wait 10;"
            "A begin_commit 150 create x, put y; is_refused 1; wait 4000;")},
    {"transactions_coordinator_gets_a_slow_disk_while_deciding", .loops = 1,
     SCRIPT("A hold decide y; A begin_commit 200 add x, add y; B locked x; A single put y;"
            "B C hold_replies A; A release decide y; wait 30; A hang_writes_ms 3000;"
            "A begin_single put z; wait 10; let_go; is_in_doubt 0; wait 4000;")},
    /* A has proposed the lock when it loses its vote, so another owner must take the step. */
    {"transactions_step_changes_its_proposer",
     SCRIPT("A commit put x, put y; wait 50; A hold_accepts B C; A hold_repair B C;"
            "A begin_commit add x, add y; wait 30; B hold_joins A; B single put x; A damage;"
            "A let_go B C; succeeds 0; let_go;")},
    {"transactions_slow_guest", SCRIPT(HALF_APPLIED "wait 8000; A release unlock x;")},
    {"transactions_intent_outlasts_purges", SCRIPT(HALF_APPLIED "wait 15000; A release unlock x;")},
    {"transactions_home_does_not_answer",
     SCRIPT("A hold ask y; A B C hold peek y;" HALF_APPLIED "A kill; A release unlock x;"
            "B begin_single get x; wait 5000; A release ask y; A B C release peek y; A start;"
            "wait 2000;")},
    {"transactions_late_lock",
     SCRIPT("A hold forget y; A commit add x, add y; wait 50; echo lock x; A begin_snapshot get x;"
            "B locked x; succeeds 0; B single get x; A release forget y;")},
    {"transactions_late_unlock",
     SCRIPT("A commit add x, add y; wait 50;" UNDECIDED(
         "add x, add y") "echo unlock x; A begin_snapshot get x; wait 30;" DECIDES)},
    {"transactions_coordinator_dies_after_deciding",
     SCRIPT(HALF_APPLIED "A kill; A release unlock x; B single get x; A start; wait 2000;")},
    /* In these two, nobody reads the registers before the checker looks at them. */
    {"transactions_abandoned_intent", .nodes = 3,
     .script = UNDECIDED("add x, add y") "A kill; A start;"},
    {"transactions_abandoned_decision", .nodes = 3,
     .script = HALF_APPLIED "A kill; A release unlock x; A start;"},

    {"transactions_get_meets_intent",
     SCRIPT(HALF_APPLIED "B begin_single get x; wait 50; A release unlock x; succeeds 0;")},
    {"transactions_get_outlasts_undecided_coordinator",
     SCRIPT(UNDECIDED("add x, add y") "A kill; B single 500 get x; A start; wait 2000;")},
    {"transactions_get_outlasts_decided_coordinator",
     SCRIPT(HALF_APPLIED "A kill; A release unlock x; B single 500 get x; A start; wait 2000;")},
    /* A get waits 200 ms for the first attempt, and 400 ms for the second. */
    {"transactions_patience",
     SCRIPT(UNDECIDED("add x, add y") "B begin_single 100 get x; is_refused 1; B single get x;"
                                      "A hold lock x; A release decide y; wait 50; A hold decide y;"
                                      "A release lock x; B locked x; B begin_single 300 get x;"
                                      "is_refused 1;" DECIDES)},
    {"transactions_snapshot_meets_intent",
     SCRIPT(HALF_APPLIED
            "B begin_snapshot get x, get y; wait 50; A release unlock x; succeeds 0;")},
    {"transactions_write_meets_intent",
     SCRIPT(UNDECIDED("add x, add y") "B begin_single add x; wait 50;" DECIDES "succeeds 1;")},
    {"transactions_lock_meets_intent",
     SCRIPT(UNDECIDED("add x, add y") "B begin_commit add x, add z; wait 50;" DECIDES
                                      "succeeds 1;")},
    {"transactions_decide_meets_intent",
     SCRIPT("A hold unlock y; A commit add y, add z; B begin_commit add x, add y; wait 50;"
            "A release unlock y; succeeds 0;")},
    /* The pending put never commits, so it must not make the condition fail. */
    {"transactions_waiting_is_no_conflict",
     SCRIPT(UNDECIDED("put x, put y") "B commit absent x, put z;" DECIDES)},
    {"transactions_write_skew",
     SCRIPT("A hold decide y; A begin_commit absent x, put y; wait 50; B commit put x, absent y;"
            "A release decide y; conflicts 0;")},
    {"transactions_value_expires_beneath_check",
     SCRIPT("A single lease x; A hold decide y; A begin_commit exists x, put y; wait 110;"
            "A single get x; A single get y; A release decide y; conflicts 0;")},
    {"transactions_listed_beside_refused_value",
     SCRIPT("A commit put x, put y; B scan_registers;" UNDECIDED(
         "put x, put y") "A kill; B scan_registers; C list_registers; A start; wait 2000;")},
    {"transactions_listed_beside_committed_intent",
     SCRIPT("A commit put x, put y; B scan_registers;" HALF_APPLIED
            "A kill; A release unlock x; B scan_registers; C list_registers; A start; wait 2000;")},
    /* No get settles x, and its pending value has expired. An export must show the old one. */
    {"transactions_listed_beside_expired_intent",
     SCRIPT("A commit put x, put y; B scan_registers; A hold ask y; A hold decide y;"
            "A begin_commit 500 lease x, put y; A hold unlock x; wait 300; B export_registers;"
            "B cannot_scan; A release ask y; A release unlock x;")},

    {"transactions_repeat", SCRIPT("A commit add x, add y; B retry; succeeds 0;")},
    {"transactions_repeat_meets_own_write",
     SCRIPT("A commit create x, put y; B retry; succeeds 0;")},
    {"transactions_first_attempt_after_conflict",
     SCRIPT("A hold lock x; A begin_commit take x, put y; wait 30; B retry; conflicts 0;"
            "B single put x; A release lock x;")},
    /* y is the order, and x the last item in stock. */
    {"transactions_order_is_placed_twice",
     SCRIPT("A single put x; A commit create y, take x; B begin_commit create y, take x;"
            "conflicts 0;")},
    {"transactions_two_items_fail",
     SCRIPT("A begin_commit exists x, exists y; conflicts 0;"
            "A hold lock x; A begin_commit exists x, exists y, put z; wait 30; A release lock x;"
            "conflicts 0;")},
    /* y fails, but x and z never exist together. */
    {"transactions_items_before_a_conflict_change",
     SCRIPT("A single put x; A hold decide z; A begin_commit exists z, exists x, exists y; wait 50;"
            "B single erase x; B single put z; A release decide z; conflicts 0;")},

    {"transactions_snapshot_beside_commit",
     SCRIPT(HALF_READ "B commit put x, put y; A release peek y; succeeds 0;")},
    {"transactions_snapshot_beside_expiry",
     SCRIPT("A single lease x;" HALF_READ
            "wait 100; B single get x; B single put y; A release peek y; succeeds 0;")},
    /* It reads x as absent both times, and y both times while x has a value. */
    {"transactions_snapshot_beside_delete",
     SCRIPT(HALF_READ "A hold peek x; B commit put x, put y; wait 30; A release peek y; wait 50;"
                      "B commit erase x, put y; wait 30; A release peek x; succeeds 0;")},
    /* The delete makes an epoch begin. No purge can follow, because A still has a peek open. */
    {"transactions_snapshot_peeks_afresh_after_an_epoch",
     SCRIPT("A single put z; A single erase z; A hold confirm y;" HALF_READ
            "wait 1000; A release peek y; succeeds 0;")},
    {"transactions_snapshot_locks_after_two_epochs",
     SCRIPT("A single put z; A single erase z; A hold confirm y;" HALF_READ
            "wait 1000; A hold peek x; A release peek y; wait 30; A hold peek y; A release peek x;"
            "wait 1000; A release peek y; B locked x; A release confirm y; succeeds 0;")},
    {"transactions_snapshot_loses_its_lock",
     SCRIPT("A hold confirm y;" HALF_READ "B single put x; A release peek y; B locked x;"
            "B single put x; B single put y; A release confirm y; succeeds 0;")},

    /* B passes its add to A's region, where it takes effect, but the answer does not come back. */
    {"transactions_passed_write_comes_back", .regions = 3, .copies = 1,
     SCRIPT("A commit put x, put y; wait 1000; A hold unlock x; A commit add x, add y;"
            "A hold_forwards B; B begin_single_without_id add x; wait 100; A release unlock x;"
            "wait 200; A split B; succeeds 0; heal; let_go; wait 3000;")},
    {0},
};
