/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a step to its register, and notes what its answer means for the transaction. The client is
 * answered from here, as soon as the outcome is known. */
#include "node/requests/registers/proposer.h"
#include "node/requests/transactions/private.h"
#include "proto/base/utf8.h"
#include "proto/msgpack/read.h"

enum { CLEANUP_MS = 2000 }; /* the least timeout of a step for which no client waits */

/* --- failures --- */

/* Whether the client's answer still depends on this item's lock. */
static bool is_needed(const struct transaction *txn, const struct transaction_item *item)
{
    return txn->loser ? item->index < txn->loser->index : !is_aborted(txn);
}

/* `details.may_apply` says whether the step may have taken effect, or may still do so. */
static void take_failure(struct requests *requests, struct transaction *txn,
                         struct transaction_item *item, const struct rpc_refusal *of_step,
                         struct rpc_details details)
{
    struct rpc_refusal why;

    txn->failed = true;
    if (step_releases(item->step))
        return;
    if (item->step == STEP_LOCK) {
        item->locked = details.may_apply;
        if (!is_needed(txn, item))
            return;
    }
    txn->loser = NULL;
    if (item->step == STEP_DECIDE && details.may_apply && !is_aborted(txn))
        txn->in_doubt = true;
    else
        txn->outcome = OUTCOME_ABORTED;
    if (of_step->error == RPC_UNKNOWN && !txn->in_doubt) { /* only the step may have been done */
        (void)rpc_refuse(&why, RPC_TIMEOUT, "item %u: its owner did not answer in time",
                         item->index);
    } else {
        (void)rpc_refuse(&why, of_step->error, "item %u: %s", item->index, of_step->message);
    }
    text_make_readable(why.message, strlen(why.message)); /* a name may be cut off */
    details.item = item->index + 1;
    transaction_fail(requests, txn, &why, details);
}

static void fail_step(struct requests *requests, struct transaction *txn,
                      struct transaction_item *item, enum rpc_error error, const char *message)
{
    struct rpc_refusal why;

    (void)rpc_refuse(&why, error, "%s", message);
    take_failure(requests, txn, item, &why,
                 RPC_RETRY_AFTER(admission_retry_after_ms(error), error == RPC_UNKNOWN));
}

/* Passes on the error of a step, with the details that clients act on. */
static void take_error(struct requests *requests, struct transaction *txn,
                       struct transaction_item *item, const struct rpc_response *response)
{
    const enum rpc_error error = rpc_error_of(response->code);
    struct rpc_details details = RPC_RETRY_AFTER(
        (int64_t)rpc_detail_number(response->result, "retry_after_ms", (uint64_t)RPC_UNSAID),
        rpc_detail_number(response->result, "may_apply", true) != 0);
    char region[REGION_NAME_SIZE_MAX + 1] = "";
    struct rpc_refusal why;
    struct packed name;

    if (rpc_detail(response->result, "region", &name) && packed_is_bytes(&name)) {
        memcpy(region, name.bytes.data, MIN(name.bytes.size, sizeof(region) - 1));
        details.region = region;
    }
    (void)rpc_refuse(&why, error == RPC_OK ? RPC_UNKNOWN : error, "%.*s",
                     (int)response->message.size, (const char *)response->message.data);
    take_failure(requests, txn, item, &why, details);
    if (item->step == STEP_ASK)
        abandoned_note_undecided(requests, txn, why.error, response->message);
}

/* --- results --- */

/* Whether an item before this one, in the client's order, could fail too. */
static bool follows_a_condition(const struct transaction *txn, const struct transaction_item *item)
{
    for (const struct transaction_item *at = txn->items; at < txn->items + txn->count; at++) {
        const struct register_request *write = &at->asked.write;

        if (at->index < item->index &&
            (write->condition != REGISTER_ALWAYS || write->action == REGISTER_ADD))
            return true;
    }
    return false;
}

/* A refusal goes to the home unless it is certainly the answer. For a retry, an earlier attempt may
 * have committed, or may still arrive. And an earlier item counts only while it is locked, which
 * only the home can confirm. */
static void take_lock(struct requests *requests, struct transaction *txn,
                      struct transaction_item *item, struct register_outcome outcome)
{
    item->locked = outcome.verdict == REGISTER_DONE;
    if (item->locked || !is_needed(txn, item))
        return;
    txn->outcome = OUTCOME_ABORTED;
    /* The lock was sent back. Its item may fail too, so no later one may be named. */
    if (outcome.verdict == REGISTER_AGAIN) {
        txn->sent_back = true;
        txn->loser = NULL;
        return;
    }
    txn->refusal = outcome.verdict;
    txn->loser = txn->request.options.retry || follows_a_condition(txn, item) ? item : NULL;
    if (!txn->loser)
        transaction_refuse(requests, txn, outcome, item->index);
}

/* The home no longer has the receipts from the time of the request's id. */
static void take_old_id(struct requests *requests, struct transaction *txn,
                        struct register_outcome outcome)
{
    const struct rpc_options *options = &txn->request.options;
    struct rpc_details details = RPC_NOT_APPLIED;
    struct rpc_refusal why;

    txn->in_doubt |= outcome.repeated; /* the first copy of this step may have committed */
    txn->after_ms = outcome.after_ms;
    if (!(options->set & RPC_OPTION_REQUEST_ID) && !txn->in_doubt)
        return; /* the id was this node's, and the next attempt has a new one */
    if (txn->in_doubt || options->retry) {
        (void)rpc_refuse(&why, RPC_UNKNOWN,
                         "the registers no longer know whether this commit was applied; read them");
    } else {
        (void)rpc_refuse(&why, RPC_STALE,
                         "`request_id` is too old for these registers, and nothing was changed; "
                         "send the commit with a new id, whose time is later than after_ms");
    }
    details.name = "after_ms";
    details.number = MAX(outcome.after_ms, requests->env->wall_ms);
    transaction_fail(requests, txn, &why, details);
}

/* Returns the place, in this request's order, of the item that the home's refusal is about. */
static unsigned refused_index(struct transaction *txn, struct register_outcome outcome)
{
    const uint64_t rank = outcome.index >> RANK_SHIFT;

    static_assert((int)RPC_TRANSACTION_ITEMS_MAX < RANK_HOME);
    if (rank == RANK_HOME)
        return home_of(txn)->index;
    if (rank == RANK_NONE || rank >= txn->count)
        return (uint32_t)outcome.index;
    return txn->items[rank - 1].index;
}

/* With any answer but `committed`, the home has fenced the attempt. */
static void take_decision(struct requests *requests, struct transaction *txn,
                          struct register_outcome outcome)
{
    struct rpc_refusal why;

    home_of(txn)->locked = false;
    txn->outcome = outcome.committed ? OUTCOME_COMMITTED : OUTCOME_ABORTED;
    if (outcome.verdict == REGISTER_DONE) {
        transaction_answer(requests, txn, outcome.committed || is_snapshot(txn));
    } else if (outcome.verdict == REGISTER_AGAIN) {
        txn->after_ms = outcome.after_ms;
    } else if (outcome.verdict == REGISTER_ID_TOO_OLD) {
        take_old_id(requests, txn, outcome);
    } else if (outcome.verdict == REGISTER_ID_AHEAD) {
        register_explain_refusal(&outcome, &why);
        transaction_fail(requests, txn, &why, RPC_NOT_APPLIED);
    } else {
        transaction_refuse(requests, txn, outcome, refused_index(txn, outcome));
    }
}

/* Admission cannot know how large a snapshot is. So a large one gives way as soon as the other
 * requests of its loop take more than transactions may. */
static int check_size(const struct env *env, const struct transaction *txn, uint64_t total,
                      struct rpc_refusal *why)
{
    const uint64_t others = env->request_bytes - txn->held - txn->shown_bytes;

    static_assert(RPC_SNAPSHOT_BYTES_MAX == 16 << 20, "the message names the limit");
    if (total > RPC_SNAPSHOT_BYTES_MAX + (uint64_t)txn->count * REGISTER_DESCRIPTION_BYTES) {
        return rpc_refuse(why, RPC_TOO_LARGE,
                          "the values of a snapshot may have 16 MiB in all; read fewer registers");
    }
    if (total > REQUEST_MODEST_BYTES &&
        others > inflight_share(&env->config, INFLIGHT_TRANSACTIONS)) {
        return rpc_refuse(why, RPC_OVERLOADED,
                          "this node has too much under way for the values of this snapshot; try "
                          "again later or use another");
    }
    return 0;
}

/* Returns false after failing the snapshot. */
static bool keep_value(struct requests *requests, struct transaction *txn,
                       struct transaction_item *item, struct bytes shown)
{
    const uint64_t total = txn->shown_bytes - item->shown.size + shown.size;
    struct rpc_refusal why;

    if (check_size(requests->env, txn, total, &why) != 0) {
        take_failure(requests, txn, item, &why,
                     RPC_RETRY_AFTER(admission_retry_after_ms(why.error), true));
        return false;
    }
    requests->env->request_bytes = requests->env->request_bytes - txn->shown_bytes + total;
    txn->shown_bytes = total;
    buffer_clear(&item->shown);
    buffer_append(&item->shown, shown.data, shown.size);
    return true;
}

static void take_result(struct requests *requests, struct transaction *txn,
                        struct transaction_item *item, struct bytes result)
{
    struct register_outcome outcome;
    struct bytes shown;

    if (!rpc_step_result_read(result, &outcome, &shown)) {
        fail_step(requests, txn, item, RPC_UNKNOWN, "its owner has sent a malformed answer");
        return;
    }
    if (item->step == STEP_UNLOCK || item->step == STEP_FORGET)
        return;
    if (txn->phase == TRANSACTION_PEEKS_AGAIN) {
        txn->changed |=
            item->stored_version != outcome.stored_version || item->version != outcome.version;
        return;
    }
    item->version = outcome.version;
    item->stored_version = outcome.stored_version;
    if (is_snapshot(txn) && txn->client && !keep_value(requests, txn, item, shown))
        return;
    if (item->step == STEP_LOCK)
        take_lock(requests, txn, item, outcome);
    else if (item->step == STEP_DECIDE || item->step == STEP_CONFIRM)
        take_decision(requests, txn, outcome);
}

void transactions_reply(struct requests *requests, const struct call_for *call,
                        const struct message *reply)
{
    struct transaction *txn = call->owner;
    struct transaction_item *item = &txn->items[call->target];
    struct rpc_response response;

    assert(item->call && txn->waiting > 0);
    item->call = NULL;
    txn->waiting--;
    if (!reply || rpc_response_decode(reply->payload, &response) != 0)
        fail_step(requests, txn, item, RPC_UNKNOWN, "its answer was lost");
    else if (response.failed)
        take_error(requests, txn, item, &response);
    else
        take_result(requests, txn, item, response.result);
    phases_advance(requests, txn);
}

/* --- sending --- */

/* A `lock` or a `decide` must not take effect after the client's deadline. Cleaning up may. */
static uint32_t timeout_of(const struct env *env, const struct transaction *txn)
{
    if (!txn->client)
        return CLEANUP_MS + 2 * txn->base.patience_ms;
    return (uint32_t)(txn->deadline_ms - MIN(txn->deadline_ms, env->now_ms));
}

static struct call *call_register(struct requests *requests, struct call_for what,
                                  const struct rpc_item *item, const struct step *step,
                                  uint32_t timeout_ms)
{
    struct env *env = requests->env;
    struct buffer *encoded = &requests->transactions.step;
    struct message message = {.kind = MESSAGE_FORWARD,
                              .flags = MESSAGE_HOP,
                              .clock_ms = env->now_ms,
                              .timeout_ms = timeout_ms};
    struct key_preflist preflist;

    buffer_clear(encoded);
    step_encode(step, encoded);
    buffer_clear(&env->scratch);
    rpc_request_encode(&(struct rpc_request){.method = RPC_REGISTER_STEP,
                                             .bucket = item->bucket,
                                             .key = item->key,
                                             .value = buffer_bytes(encoded)},
                       &env->scratch);
    if (encoded->capacity > env->limits.spare)
        buffer_fini(encoded);
    message.payload = buffer_bytes(&env->scratch);
    cluster_stamp(requests->cluster->epoch, &message);
    cluster_register_preflist(requests->cluster, requests->cluster->epoch, item->bucket, item->key,
                              &preflist);
    return peers_call(requests->peers, loop_for(requests->peers, preflist.partition), what,
                      &message, (struct after){0});
}

void transaction_send(struct requests *requests, struct transaction *txn,
                      struct transaction_item *item, const struct step *step)
{
    const uint32_t timeout_ms = timeout_of(requests->env, txn);

    assert(!item->call && (txn->client || step_releases(step->kind) || step->kind == STEP_PEEK));
    item->step = step->kind;
    item->withdrawn = false;
    if (timeout_ms == 0) {
        fail_step(requests, txn, item, RPC_TIMEOUT,
                  txn->attempts > 1 ? "other transactions have kept this one from its registers"
                                    : "the time had passed before this register could be asked");
        return;
    }
    if (!requests->cluster->layout) {
        fail_step(requests, txn, item, RPC_NOT_READY, "this node is no member now; use another");
        return;
    }
    item->call =
        call_register(requests, (struct call_for){CALL_STEP, txn, (unsigned)(item - txn->items)},
                      &item->asked, step, timeout_ms);
    if (item->call)
        txn->waiting++;
    else
        fail_step(requests, txn, item, RPC_OVERLOADED, "this node has too much under way");
}

/* If this loop has a record of the home, or the client expects a value there, it is not new. */
void transaction_prime_home(struct requests *requests, struct transaction *txn)
{
    const struct rpc_item *home = &home_of(txn)->asked;
    uint8_t room[REGISTER_NAME_SIZE_MAX];
    struct key_preflist preflist;
    struct store_key key;
    struct call *call;

    if (home->write.match != 0 || home->write.condition == REGISTER_IF_EXISTS)
        return;
    cluster_register_preflist(requests->cluster, requests->cluster->epoch, home->bucket, home->key,
                              &preflist);
    key = replica_key(&preflist, bytes_of(NULL, 0), register_name(home->bucket, home->key, room));
    if (!store_lacks(requests->replica->store, &key))
        return;
    call = call_register(requests, (struct call_for){CALL_STEP, txn, 0}, home,
                         &(struct step){.kind = STEP_PEEK, .write.action = REGISTER_PUT},
                         MAX(timeout_of(requests->env, txn), CLEANUP_MS));
    if (call)
        call_abandon(call);
}

/* Nobody waits for these steps. If one is lost or overtakes its `lock`, that lock takes its turn,
 * and the ordinary `unlock` follows. */
void transaction_withdraw(struct requests *requests, struct transaction *txn)
{
    struct step step = txn->base;

    assert(is_aborted(txn) && txn->phase == TRANSACTION_LOCKS);
    if (!requests->cluster->layout)
        return;
    step.kind = STEP_UNLOCK;
    for (struct transaction_item *item = txn->items; item <= home_of(txn); item++) {
        const bool wants_lock = item->step == STEP_LOCK && (item->call || item->locked);
        struct call *call;

        if (!wants_lock || item->withdrawn || is_needed(txn, item))
            continue;
        item->withdrawn = true;
        call = call_register(requests, (struct call_for){CALL_STEP, txn, 0}, &item->asked, &step,
                             CLEANUP_MS);
        if (call)
            call_abandon(call);
    }
}
