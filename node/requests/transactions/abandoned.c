/* SPDX-License-Identifier: Apache-2.0
 *
 * Finishes or undoes the transactions of other coordinators, which may have died. For that it makes
 * a *helper*: a transaction without a client, which has only the registers that it must reach. Any
 * number of nodes may help at once, even while the coordinator is still at work. */
#include "node/requests/registers/proposer.h"
#include "node/requests/transactions/private.h"

#include <stdio.h>

enum { UNDECIDED_SHOWN_MS = 15000 }; /* how long the status shows that an `ask` has failed */

/* Returns NULL if this loop is helping that attempt already, or if a name is malformed. `found_in`
 * is the register that has led to it, and `guests` is a list as in a decision. */
static struct transaction *helper_new(struct requests *requests, enum transaction_role role,
                                      struct bytes found_in, const struct request_id *attempt,
                                      struct bytes home, struct bytes guests)
{
    const uint64_t key =
        map_key(digest64(found_in) ^ digest64(bytes_of(attempt->bytes, REQUEST_ID_SIZE)));
    struct reader reader = {.rest = guests};
    struct transaction *txn;
    unsigned count = 1;
    struct bytes name;
    uint64_t version;

    if (map_get(&requests->transactions.helpers, key))
        return NULL;
    while (guest_next(&reader, &name, &version))
        count++;
    txn = transaction_new(requests, role, count, guests.size + home.size);
    txn->helper_key = key;
    txn->base.attempt = *attempt;
    map_set(&requests->transactions.helpers, key, txn);
    buffer_append(&txn->block, guests.data, guests.size);
    guest_append(&txn->block, home, 0);
    reader = (struct reader){.rest = buffer_bytes(&txn->block)};
    for (struct transaction_item *item = txn->items; item <= home_of(txn); item++) {
        if (!guest_next(&reader, &name, &item->version) ||
            !register_name_split(name, &item->asked.bucket, &item->asked.key)) {
            transaction_free(requests, txn);
            return NULL;
        }
        item->locked = item < home_of(txn);
    }
    return txn;
}

void transactions_resolve(struct requests *requests, struct bytes name, const struct intent *intent)
{
    CLEANUP(buffer_fini) struct buffer guest = {0};
    struct transaction *txn;

    guest_append(&guest, name, 0);
    txn = helper_new(requests, ROLE_ASKER, name, &intent->attempt, intent->home,
                     buffer_bytes(&guest));
    if (!txn)
        return;
    requests->env->counters.transaction_asks++;
    txn->phase = TRANSACTION_ASKS;
    transaction_send(requests, txn, home_of(txn),
                     &(struct step){.kind = STEP_ASK, .attempt = intent->attempt, .names = name});
    phases_advance(requests, txn);
}

/* The requests that wait at the guest fail like those for the home itself, so that their clients
 * learn which owners are missing. The message of the `ask` names no key. */
void abandoned_note_undecided(struct requests *requests, const struct transaction *txn,
                              enum rpc_error error, struct bytes message)
{
    struct transactions *transactions = &requests->transactions;
    const struct rpc_item *guest = &txn->items[0].asked;

    if (error == RPC_OVERLOADED || error == RPC_NOT_READY || error == RPC_UNKNOWN)
        return; /* the next `ask` may well succeed */
    transactions->undecided_until_ms = requests->env->now_ms + UNDECIDED_SHOWN_MS;
    (void)snprintf(transactions->undecided_why, sizeof(transactions->undecided_why), "%.*s",
                   (int)message.size, (const char *)message.data);
    steps_fail_blocked(requests, guest->bucket, guest->key, transactions->undecided_why);
}

static void finish(struct requests *requests, struct bytes home, const struct decision *decision)
{
    struct transaction *txn =
        helper_new(requests, ROLE_FINISHER, home, &decision->attempt, home, decision->guests);

    if (!txn)
        return;
    txn->outcome = OUTCOME_COMMITTED;
    phases_begin_unlocks(requests, txn);
    phases_advance(requests, txn);
}

void transactions_finish_overdue(struct requests *requests, struct bytes name,
                                 struct bytes decisions)
{
    struct reader reader = {.rest = decisions};
    struct decision decision;

    while (decision_next(&reader, &decision) && decision.due_ms <= requests->env->wall_ms)
        finish(requests, name, &decision);
}

/* A peek is all that it takes, because the register's proposer then sees what is overdue. */
void transactions_sweep(struct requests *requests)
{
    CLEANUP(buffer_fini) struct buffer overdue = replica_take_overdue(requests->replica);
    struct reader reader = {.rest = buffer_bytes(&overdue)};
    struct bytes name;
    uint64_t version;

    while (requests->env->phase == NODE_SERVING && guest_next(&reader, &name, &version)) {
        struct transaction *txn = helper_new(requests, ROLE_LOOKER, name, &(struct request_id){0},
                                             name, bytes_of(NULL, 0));

        if (!txn)
            continue;
        txn->phase = TRANSACTION_LOOKS;
        transaction_send(requests, txn, home_of(txn),
                         &(struct step){.kind = STEP_PEEK, .write.action = REGISTER_CHECK});
        phases_advance(requests, txn);
    }
}
