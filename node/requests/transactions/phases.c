/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes a transaction through its phases (private.h). replies.c has noted what the answers to the
 * steps mean, and this file decides from that which steps come next. */
#include "node/requests/transactions/private.h"

enum {
    HELPER_REST_MS = 100, /* after a failure, nobody here takes up the same work for so long */
    LATE_GRACE_MS = 20,   /* for the errors of the steps, which name the missing owners */
};

static struct step step_of(const struct transaction *txn, enum step_kind kind)
{
    struct step step = txn->base;

    step.kind = kind;
    return step;
}

static uint64_t epoch_now(const struct requests *requests)
{
    return requests->cluster->epoch ? requests->cluster->epoch->number : 0;
}

static void begin_phase(struct transaction *txn, enum transaction_phase phase)
{
    assert(txn->waiting == 0);
    txn->phase = phase;
    txn->failed = false;
}

/* --- beginning the phases --- */

/* Only the first peeks fetch the values. */
static void begin_peeks(struct requests *requests, struct transaction *txn,
                        enum transaction_phase phase)
{
    struct step step = step_of(txn, STEP_PEEK);

    begin_phase(txn, phase);
    step.write.action = phase == TRANSACTION_PEEKS ? REGISTER_GET : REGISTER_CHECK;
    for (unsigned i = 0; i < txn->count && !txn->failed; i++)
        transaction_send(requests, txn, &txn->items[i], &step);
}

/* An attempt that keeps its age aborts all that have come since, and those then do the same to it.
 * So the second attempt goes to the end of the queue, and only later ones keep their place. */
static void begin_attempt(struct requests *requests, struct transaction *txn)
{
    if (txn->attempts < 2)
        txn->base.age = requests->env->wall_us;
    txn->base.patience_ms =
        txn->attempts == 0 ? PATIENCE_MS_FIRST : MIN(2 * txn->base.patience_ms, PATIENCE_MS_MAX);
    txn->base.epoch = epoch_now(requests);
    transaction_draw_attempt(requests, txn);
    txn->outcome = OUTCOME_OPEN;
    txn->loser = NULL;
    txn->refusal = REGISTER_DONE;
    requests->env->counters.transaction_attempts++;
}

static void begin_locks(struct requests *requests, struct transaction *txn)
{
    struct transaction_item *home = home_of(txn);
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct step step;

    assert(txn->outcome != OUTCOME_COMMITTED);
    begin_attempt(requests, txn);
    begin_phase(txn, TRANSACTION_LOCKS);
    step = step_of(txn, STEP_LOCK);
    step.names = register_name(home->asked.bucket, home->asked.key, room);
    for (struct transaction_item *guest = txn->items; guest < home && !is_aborted(txn); guest++) {
        step.write = guest->asked.write;
        transaction_send(requests, txn, guest, &step);
    }
    /* This lock only keeps the home's place. Without it, the `decide` of a large transaction would
     * often find a younger one there, and have to abort that. But a hot register gets none, so that
     * it can decide any number of commits in one round. */
    step.write =
        (struct register_request){.action = is_snapshot(txn) ? REGISTER_GET : REGISTER_CHECK};
    if (txn->count > 2 && !home->asked.hot && !is_aborted(txn))
        transaction_send(requests, txn, home, &step);
    else if (txn->count > 1 && txn->attempts == 1 && !is_aborted(txn) && !is_snapshot(txn))
        transaction_prime_home(requests, txn);
}

/* The id under which the home keeps the outcome. If the client has given none, any will do that
 * does not share the receipt of the attempt's fence. */
static struct request_id request_id_of(const struct transaction *txn)
{
    struct request_id id = txn->base.attempt;

    if (txn->request.options.set & RPC_OPTION_REQUEST_ID)
        return txn->request.options.request_id;
    id.bytes[REQUEST_ID_SIZE - 1] ^= 1;
    return id;
}

static void begin_decide(struct requests *requests, struct transaction *txn)
{
    CLEANUP(buffer_fini) struct buffer guests = {0};
    struct step step = step_of(txn, is_snapshot(txn) ? STEP_CONFIRM : STEP_DECIDE);
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct transaction_item *home = home_of(txn);

    begin_phase(txn, TRANSACTION_DECIDES);
    for (const struct transaction_item *guest = txn->items; !txn->loser && guest < home; guest++) {
        if (item_writes(guest)) {
            guest_append(&guests, register_name(guest->asked.bucket, guest->asked.key, room),
                         guest->version);
        }
    }
    if (txn->loser) {
        step.refusal = txn->refusal;
        step.loser = (uint8_t)txn->loser->index;
        step.version = txn->loser->version;
        buffer_append_u8(&guests, (uint8_t)(txn->loser - txn->items + 1));
    }
    step.names = buffer_bytes(&guests);
    step.index = (uint8_t)home->index;
    step.write = home->asked.write;
    step.write.id = request_id_of(txn);
    transaction_send(requests, txn, home, &step);
}

/* Unlocks the items that may have an intent. This `unlock` must not overtake its `lock`, so an item
 * that still waits for that answer is left for a later call. */
static void unlock_items(struct requests *requests, struct transaction *txn)
{
    struct step step = step_of(txn, STEP_UNLOCK);

    assert(txn->outcome != OUTCOME_OPEN);
    for (struct transaction_item *item = txn->items; item <= home_of(txn); item++) {
        if (!item->locked || item->call)
            continue;
        item->locked = false;
        step.version = txn->outcome == OUTCOME_COMMITTED ? item->version : 0;
        transaction_send(requests, txn, item, &step);
    }
}

void phases_begin_unlocks(struct requests *requests, struct transaction *txn)
{
    begin_phase(txn, TRANSACTION_UNLOCKS);
    unlock_items(requests, txn);
}

/* --- ending them. Each function returns whether it has begun another phase. --- */

/* A purge could hide a put and a delete between the two peeks, but it takes three epochs. Locks
 * store the values again, so a snapshot that has only met a new epoch begins afresh, once. */
static bool end_peeks(struct requests *requests, struct transaction *txn)
{
    if (txn->failed)
        return false;
    if (txn->phase == TRANSACTION_PEEKS && txn->count > 1) {
        begin_peeks(requests, txn, TRANSACTION_PEEKS_AGAIN);
    } else if (!txn->changed && !txn->began_afresh && epoch_now(requests) != txn->base.epoch) {
        txn->began_afresh = true;
        txn->base.epoch = epoch_now(requests);
        begin_peeks(requests, txn, TRANSACTION_PEEKS);
    } else if (txn->changed || epoch_now(requests) != txn->base.epoch) {
        begin_locks(requests, txn);
    } else {
        transaction_answer(requests, txn, true);
        return false;
    }
    return true;
}

static bool end_locks(struct requests *requests, struct transaction *txn)
{
    if (is_aborted(txn) && !txn->loser)
        phases_begin_unlocks(requests, txn);
    else
        begin_decide(requests, txn);
    return true;
}

/* If the outcome is unknown, the intents stay until somebody asks the home. */
static bool end_decide(struct requests *requests, struct transaction *txn)
{
    if (txn->outcome == OUTCOME_OPEN)
        return false;
    phases_begin_unlocks(requests, txn);
    return true;
}

/* The home has answered with the guest's committed version, or with 0. */
static bool end_ask(struct requests *requests, struct transaction *txn)
{
    if (txn->failed)
        return false;
    txn->items[0].version = home_of(txn)->version;
    txn->outcome = txn->items[0].version != 0 ? OUTCOME_COMMITTED : OUTCOME_ABORTED;
    phases_begin_unlocks(requests, txn);
    return true;
}

/* Whether the home has a decision, and this transaction knows all of its guests. A commit
 * leaves a decision only if it writes a guest. */
static bool knows_decision(struct transaction *txn)
{
    if (txn->role == ROLE_FINISHER)
        return true;
    if (txn->role != ROLE_COMMIT || txn->outcome != OUTCOME_COMMITTED)
        return false;
    for (const struct transaction_item *guest = txn->items; guest < home_of(txn); guest++) {
        if (item_writes(guest))
            return true;
    }
    return false;
}

/* A decision may go only when every guest has confirmed its `unlock`. A guest that asked later
 * would take the commit for an abort. */
static bool end_unlocks(struct requests *requests, struct transaction *txn)
{
    if (txn->client) {
        begin_locks(requests, txn);
        return true;
    }
    if (txn->failed || !knows_decision(txn))
        return false;
    begin_phase(txn, TRANSACTION_FORGETS);
    transaction_send(requests, txn, home_of(txn),
                     &(struct step){.kind = STEP_FORGET, .attempt = txn->base.attempt});
    return true;
}

static bool end_phase(struct requests *requests, struct transaction *txn)
{
    switch (txn->phase) {
    case TRANSACTION_PEEKS:
    case TRANSACTION_PEEKS_AGAIN:
        return end_peeks(requests, txn);
    case TRANSACTION_LOCKS:
        return end_locks(requests, txn);
    case TRANSACTION_DECIDES:
        return end_decide(requests, txn);
    case TRANSACTION_ASKS:
        return end_ask(requests, txn);
    case TRANSACTION_UNLOCKS:
        return end_unlocks(requests, txn);
    case TRANSACTION_AWAITS_NODE:
    case TRANSACTION_AWAITS_WINDOW:
    case TRANSACTION_FORGETS:
    case TRANSACTION_LOOKS:
        break;
    }
    return false;
}

static bool role_has_phase(enum transaction_role role, enum transaction_phase phase)
{
    constexpr unsigned OF_CLIENTS = 1 << TRANSACTION_AWAITS_NODE | 1 << TRANSACTION_AWAITS_WINDOW |
                                    1 << TRANSACTION_LOCKS | 1 << TRANSACTION_DECIDES |
                                    1 << TRANSACTION_UNLOCKS;
    static const unsigned phases[] = {
        [ROLE_COMMIT] = OF_CLIENTS | 1 << TRANSACTION_FORGETS,
        [ROLE_SNAPSHOT] = OF_CLIENTS | 1 << TRANSACTION_PEEKS | 1 << TRANSACTION_PEEKS_AGAIN,
        [ROLE_ASKER] = 1 << TRANSACTION_ASKS | 1 << TRANSACTION_UNLOCKS,
        [ROLE_FINISHER] = 1 << TRANSACTION_UNLOCKS | 1 << TRANSACTION_FORGETS,
        [ROLE_LOOKER] = 1 << TRANSACTION_LOOKS,
    };

    return phases[role] >> phase & 1;
}

/* Holds before and after each call of phases_advance. */
static void check_invariant(const struct transaction *txn)
{
    const bool is_open = txn->outcome == OUTCOME_OPEN;

    assert(role_has_phase(txn->role, txn->phase));
    assert(txn->waiting <= txn->count);
    assert(is_helper(txn) ? txn->helper_key && !txn->client : !txn->helper_key);
    assert(!txn->in_doubt || txn->role == ROLE_COMMIT);
    /* A client that still waited would get another attempt, and so commit twice. */
    assert(txn->outcome != OUTCOME_COMMITTED || !txn->client);
    assert(!is_open || (!txn->loser && txn->phase != TRANSACTION_UNLOCKS));
    assert(txn->phase != TRANSACTION_FORGETS || txn->outcome == OUTCOME_COMMITTED);
}

void phases_advance(struct requests *requests, struct transaction *txn)
{
    check_invariant(txn);
    /* A lost attempt frees its locks at once, without waiting for its other steps. But a conflict
     * may name a loser only while the items before that are still locked. */
    if (txn->phase == TRANSACTION_LOCKS && is_aborted(txn) && !txn->loser)
        unlock_items(requests, txn);
    if (txn->phase == TRANSACTION_LOCKS && is_aborted(txn))
        transaction_withdraw(requests, txn);
    while (txn->waiting == 0) {
        if (txn->phase == TRANSACTION_UNLOCKS && txn->client &&
            transaction_backs_off(requests, txn))
            return;
        if (end_phase(requests, txn))
            continue;
        assert(!txn->client);
        if (is_helper(txn) && txn->failed) {
            timers_set(&requests->transactions.timers, &txn->timer,
                       requests->env->now_ms + HELPER_REST_MS);
        } else {
            transaction_free(requests, txn);
        }
        return;
    }
    check_invariant(txn);
}

void phases_fail_late(struct requests *requests, struct transaction *txn)
{
    struct rpc_refusal why;

    if (!txn->client)
        return;
    txn->failed = true;
    txn->loser = NULL;
    if (txn->phase == TRANSACTION_DECIDES && !is_snapshot(txn) && !is_aborted(txn))
        txn->in_doubt = true;
    else
        txn->outcome = OUTCOME_ABORTED;
    (void)rpc_refuse(&why, RPC_TIMEOUT,
                     "this node has not finished the transaction in time; its disk may be slow");
    transaction_fail(requests, txn, &why,
                     RPC_RETRY_AFTER(admission_retry_after_ms(RPC_TIMEOUT), false));
    phases_advance(requests, txn);
}

void phases_begin(struct requests *requests, struct transaction *txn)
{
    timers_set(&requests->transactions.timers, &txn->timer, txn->deadline_ms + LATE_GRACE_MS);
    txn->base.epoch = epoch_now(requests);
    if (is_snapshot(txn))
        begin_peeks(requests, txn, TRANSACTION_PEEKS);
    else
        begin_locks(requests, txn);
    phases_advance(requests, txn);
}
