/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/transactions/private.h"
#include "proto/base/memory.h"

struct transaction *transaction_new(struct requests *requests, enum transaction_role role,
                                    unsigned count, size_t bytes)
{
    const size_t size = sizeof(struct transaction) + count * sizeof(struct transaction_item);
    struct transaction *txn = mem_alloc(size);

    assert(count > 0);
    txn->role = role;
    txn->count = count;
    txn->held = size + bytes;
    requests->env->request_bytes += txn->held;
    TAILQ_INSERT_TAIL(&requests->transactions.all, txn, in_all);
    return txn;
}

void transaction_free(struct requests *requests, struct transaction *txn)
{
    struct transactions *transactions = &requests->transactions;

    transaction_leave_window(requests, txn, false);
    for (struct transaction_item *item = txn->items; item <= home_of(txn); item++) {
        if (item->call)
            call_abandon(item->call);
        buffer_fini(&item->shown);
    }
    if (is_helper(txn))
        (void)map_remove(&transactions->helpers, txn->helper_key);
    if (txn->attempts > 0)
        buffer_append(&transactions->callers, txn->base.attempt.bytes, REQUEST_ID_SIZE);
    timers_cancel(&transactions->timers, &txn->timer);
    TAILQ_REMOVE(&transactions->all, txn, in_all);
    assert(requests->env->request_bytes >= txn->held + txn->shown_bytes);
    requests->env->request_bytes -= txn->held + txn->shown_bytes;
    buffer_fini(&txn->block);
    mem_free(txn);
}

/* A register keeps one receipt for each caller. So a transaction continues the ids of one that has
 * ended, and all fences of a loop take only as many receipts as it has transactions at once. */
void transaction_draw_attempt(struct requests *requests, struct transaction *txn)
{
    struct buffer *callers = &requests->transactions.callers;

    if (txn->attempts++ == 0 && callers->size > 0) {
        callers->size -= REQUEST_ID_SIZE;
        memcpy(txn->base.attempt.bytes, callers->data + callers->size, REQUEST_ID_SIZE);
    }
    requests_draw_next_id(requests, &txn->base.attempt, txn->after_ms);
}

void transactions_wake(struct requests *requests)
{
    struct timer *timer;

    while ((timer = timers_pop(&requests->transactions.timers, requests->env->now_ms))) {
        struct transaction *txn = CONTAINER_OF(timer, struct transaction, timer);

        if (is_helper(txn))
            transaction_free(requests, txn); /* it has rested after a failure */
        else if (txn->phase == TRANSACTION_AWAITS_NODE)
            transaction_admit(requests, txn);
        else
            phases_fail_late(requests, txn);
    }
}

void transactions_fini(struct requests *requests)
{
    struct transactions *transactions = &requests->transactions;
    struct transaction *txn, *next = TAILQ_FIRST(&transactions->all);

    while ((txn = next)) {
        next = TAILQ_NEXT(txn, in_all);
        transaction_free(requests, txn);
    }
    map_fini(&transactions->helpers);
    timers_fini(&transactions->timers);
    buffer_fini(&transactions->callers);
    buffer_fini(&transactions->step);
}
