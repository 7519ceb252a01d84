/* SPDX-License-Identifier: Apache-2.0
 *
 * Enters the fate of each transaction into the histories of its registers. A commit counts as ended
 * once any node has shown that it has committed, because each later request must see it. */
#include "tests/sim/world/cluster.h"

#include <stdio.h>

struct sim_transaction *transaction_numbered(const struct sim_cluster *cluster, unsigned number)
{
    assert(number > 0 && number <= cluster->transactions.all.size / sizeof(struct sim_transaction));
    return (struct sim_transaction *)cluster->transactions.all.data + number - 1;
}

struct history_op *transaction_op(const struct sim_cluster *cluster, unsigned number,
                                  unsigned index)
{
    const struct sim_item *item = &transaction_numbered(cluster, number)->items[index];

    return &cluster->register_checker.keys[item->key].history.ops[item->op];
}

void transaction_broken(struct sim_cluster *cluster, unsigned number, const char *what)
{
    const struct sim_transaction *txn = transaction_numbered(cluster, number);

    if (cluster->checker.failed)
        return;
    checker_broken(&cluster->checker, REGISTERS_PROMISE, -1, "transaction %u %s", number, what);
    for (unsigned i = 0; i < txn->count; i++) {
        printf("item %u is for %s:\n", i, ledger_key_name(register_names[txn->items[i].key]));
        history_print(&cluster->register_checker.keys[txn->items[i].key].history,
                      transaction_op(cluster, number, i)->begin_us);
    }
}

/* An excuse for one register holds for all. Once it has ended, the histories have begun anew. */
static bool is_watching(const struct sim_cluster *cluster)
{
    return !cluster->transactions.judged && !cluster->register_checker.keys[0].excused_us;
}

static void end_op(struct history_op *op, enum history_outcome outcome, uint64_t at_us)
{
    op->outcome = outcome;
    op->end_us = at_us;
}

static void note_version(struct sim_cluster *cluster, unsigned number, unsigned index,
                         uint64_t version)
{
    struct history_op *op = transaction_op(cluster, number, index);

    if (version == 0 || op->method == HISTORY_CHECK)
        return;
    if (op->version != 0 && op->version != version)
        transaction_broken(cluster, number, "has taken effect twice");
    op->version = version;
    end_op(op, HISTORY_DONE, transaction_numbered(cluster, number)->committed_us);
}

void transaction_committed(struct sim_cluster *cluster, unsigned number, unsigned index,
                           uint64_t version)
{
    struct sim_transaction *txn = transaction_numbered(cluster, number);

    if (!is_watching(cluster))
        return;
    if (txn->refused)
        transaction_broken(cluster, number, "takes effect, although it was refused");
    if (txn->committed_us == 0) {
        txn->committed_us = cluster->heap.now_us;
        cluster->transactions.commits++;
    }
    for (unsigned i = 0; i < txn->count; i++)
        if (transaction_op(cluster, number, i)->method == HISTORY_CHECK)
            end_op(transaction_op(cluster, number, i), HISTORY_HELD, txn->committed_us);
    note_version(cluster, number, index, version);
}

static void note_refusal(struct sim_cluster *cluster, unsigned number)
{
    struct sim_transaction *txn = transaction_numbered(cluster, number);

    txn->refused = true;
    if (txn->committed_us != 0)
        transaction_broken(cluster, number, "is refused, although it has taken effect");
}

void transaction_refused(struct sim_cluster *cluster, unsigned number, unsigned index,
                         const struct register_answer *answer)
{
    struct sim_transaction *txn = transaction_numbered(cluster, number);
    struct register_answer of_item = *answer;

    txn->loser = index;
    if (!is_watching(cluster))
        return;
    note_refusal(cluster, number);
    for (unsigned i = 0; i < txn->count; i++) {
        struct history_op *op = transaction_op(cluster, number, i);
        const bool may_fail = op->condition != HISTORY_ALWAYS || op->method == RPC_REGISTER_ADD;

        end_op(op, i < index && may_fail ? HISTORY_HELD : HISTORY_REFUSED, cluster->heap.now_us);
        op->error = answer->error;
    }
    if (answer->outcome == HISTORY_REFUSED)
        return;
    of_item.value = transaction_op(cluster, number, index)->value;
    register_checker_answered(cluster, txn->items[index].key, txn->items[index].op, &of_item);
    cluster->transactions.conflicts++;
}

void transaction_proposed(struct sim_cluster *cluster, unsigned number, uint64_t version,
                          bool is_fresh)
{
    struct sim_transaction *txn = transaction_numbered(cluster, number);
    struct register_key *home = &cluster->register_checker.keys[txn->items[txn->home].key];

    if (!is_watching(cluster))
        return;
    if (txn->committed_us != 0 || txn->refused) { /* only the home's receipt can stop this one */
        const struct history_op *op = transaction_op(cluster, number, txn->home);

        home->tried_old_id |=
            is_fresh && op->has_id && request_id_unix_ms(&op->id) <= home->purged_ms;
    } else {
        txn->proposals_differ |= txn->proposed_version != 0 && txn->proposed_version != version;
        txn->proposed_version = version;
        for (unsigned i = 0; i < txn->count; i++)
            transaction_op(cluster, number, i)->applied_us = cluster->heap.now_us;
    }
}

void transaction_has_receipt(struct sim_cluster *cluster, unsigned number, bool committed,
                             uint64_t version)
{
    if (committed) {
        transaction_committed(cluster, number, transaction_numbered(cluster, number)->home,
                              version);
    } else if (is_watching(cluster)) {
        note_refusal(cluster, number);
    }
}

/* A guest changes only by an `unlock` with its version, and all of those are known by now. The home
 * can commit unseen, and its version can stay unknown if several were proposed. */
static void conclude(struct sim_cluster *cluster, unsigned number)
{
    const struct sim_transaction *txn = transaction_numbered(cluster, number);

    cluster->transactions.unknown += txn->outcome == HISTORY_UNKNOWN && !txn->reads;
    if (txn->committed_us != 0 && !txn->proposals_differ)
        note_version(cluster, number, txn->home, txn->proposed_version);
    for (unsigned i = 0; i < txn->count; i++) {
        struct history_op *op = transaction_op(cluster, number, i);

        if (op->outcome != HISTORY_UNKNOWN)
            continue;
        if (txn->committed_us == 0 && (i != txn->home || txn->proposed_version == 0))
            op->outcome = HISTORY_REFUSED;
        else if (txn->committed_us != 0 && is_watching(cluster) &&
                 !(i == txn->home && txn->proposals_differ))
            transaction_broken(cluster, number, "has committed, but one of its writes is missing");
    }
}

bool transactions_judge(struct sim_cluster *cluster)
{
    const size_t count = cluster->transactions.all.size / sizeof(struct sim_transaction);

    for (unsigned number = 1; number <= count; number++)
        conclude(cluster, number);
    cluster->transactions.judged = true;
    if (register_checker_histories(cluster))
        transactions_check_order(cluster);
    return !cluster->checker.failed;
}
