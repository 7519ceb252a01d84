/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks a client's transaction, and says when it begins. It waits for the window of
 * node/overload/ like a single request, with the weight of all its items. Its steps then wait for
 * no window, because a transaction that holds locks should end as soon as it can. */
#include "node/clients/deadline.h"
#include "node/requests/transactions/private.h"

#include <stdlib.h>

enum { STARTING_CHECK_MS = 10, BACK_OFF_MS = 5 };

/* --- the window --- */

static uint32_t weight_of(const struct transaction *txn)
{
    return txn->count - 1 + window_weight(txn->block.size);
}

static void refuse(struct requests *requests, struct transaction *txn,
                   const struct rpc_refusal *why)
{
    transaction_fail(requests, txn, why,
                     RPC_RETRY_AFTER(admission_retry_after_ms(why->error), false));
    transaction_free(requests, txn);
}

static void begin(struct requests *requests, struct transaction *txn, const struct client *client,
                  enum window_track track)
{
    /* Like a single request, one that waits for other regions takes no room in the window. */
    if (requests->cluster->layout->region_count == 1) {
        txn->share = window_enter(&requests->queue->window, track,
                                  queue_load(requests->queue, client->token, client->id),
                                  weight_of(txn), requests->env->now_us);
    }
    phases_begin(requests, txn);
}

/* Returns the transaction's client if it may still begin. Otherwise it ends the transaction. */
static const struct client *check_again(struct requests *requests, struct transaction *txn)
{
    const struct client *client = map_get(&requests->clients->connections, txn->client);
    struct rpc_refusal why;

    if (!client)
        (void)rpc_refuse(&why, RPC_TIMEOUT, "its client is gone");
    else if (admission_check_serving(requests, &why) == 0)
        return client;
    refuse(requests, txn, &why);
    return NULL;
}

static void take_turn(void *owner, struct ticket *ticket, bool in_time)
{
    struct requests *requests = owner;
    struct transaction *txn = CONTAINER_OF(ticket, struct transaction, ticket);
    const struct client *client;
    struct rpc_refusal why;

    if (!in_time) {
        (void)rpc_refuse(&why, RPC_OVERLOADED, QUEUE_REFUSAL_TEXT);
        refuse(requests, txn, &why);
    } else if ((client = check_again(requests, txn))) {
        queue_remove(requests->queue, ticket, weight_of(txn));
        begin(requests, txn, client, ticket->room);
    }
}

static void enter_window(struct requests *requests, struct transaction *txn,
                         const struct client *client)
{
    const enum window_track track =
        is_snapshot(txn) ? window_track_of_reads(requests->env) : TRACK_MAIN;
    const uint32_t timeout_ms = txn->request.options.timeout_ms;

    if (queue_is_open(requests->queue, track, txn->deadline_ms, timeout_ms)) {
        begin(requests, txn, client, track);
        return;
    }
    txn->phase = TRANSACTION_AWAITS_WINDOW;
    txn->ticket = (struct ticket){.deadline_ms = txn->deadline_ms,
                                  .timeout_ms = timeout_ms,
                                  .weight = weight_of(txn),
                                  .writes = !is_snapshot(txn),
                                  .track = track,
                                  .turn = take_turn,
                                  .owner = requests};
    queue_add(requests->queue, &txn->ticket, queue_load(requests->queue, client->token, client->id),
              hash64(requests->env->keys.tree_key, home_of(txn)->asked.key));
}

void transaction_leave_window(struct requests *requests, struct transaction *txn, bool succeeded)
{
    struct window *window = &requests->queue->window;

    if (txn->phase == TRANSACTION_AWAITS_WINDOW) {
        queue_remove(requests->queue, &txn->ticket, 0);
        txn->phase = TRANSACTION_AWAITS_NODE;
    }
    if (txn->share.weight == 0)
        return;
    if (succeeded) {
        window_measure(window, &txn->share, txn->request.options.timeout_ms, requests->env->now_us);
    }
    window_leave(window, &txn->share, requests->env->now_us);
    txn->share.weight = 0;
}

/* What has sent its lock back may last for a moment, so it would not help to try again at once. */
bool transaction_backs_off(struct requests *requests, struct transaction *txn)
{
    const uint64_t now_ms = requests->env->now_ms;

    if (!txn->sent_back || now_ms >= txn->deadline_ms)
        return false;
    txn->sent_back = false;
    transaction_leave_window(requests, txn, false);
    txn->phase = TRANSACTION_AWAITS_NODE;
    timers_set(&requests->transactions.timers, &txn->timer, now_ms + BACK_OFF_MS);
    return true;
}

/* --- the node and the cluster --- */

/* Whether to wait for what a node learns in its first moments: the cluster's time, from which ids
 * and expiries are made, and the features of the other members. Like a single request, a
 * transaction waits for up to a quarter of its time. */
static bool waits_for_node(const struct requests *requests, const struct transaction *txn)
{
    const uint64_t now_ms = requests->env->now_ms, begun_ms = txn->begun_us / 1000;

    if (4 * (now_ms + STARTING_CHECK_MS) >= 3 * begun_ms + txn->deadline_ms)
        return false;
    return cluster_time_is_awaited(&requests->peers->time, requests->env) ||
           (now_ms < requests->linking_until_ms &&
            cluster_lacks_feature(requests->cluster, FEATURE_TRANSACTIONS));
}

static int check_cluster(const struct requests *requests, const struct transaction *txn,
                         struct rpc_refusal *why)
{
    const char *old = cluster_lacks_feature(requests->cluster, FEATURE_TRANSACTIONS);
    bool stores_time = false;

    if (old) {
        const bool is_own = strcmp(old, requests->env->config.name) == 0; /* it will soon know */

        (void)rpc_refuse(why, is_own ? RPC_NOT_READY : RPC_REFUSED, FEATURE_LACKING_TEXT,
                         "transactions", old);
        why->reason = REASON_LACKS_FEATURE;
        return RPC_E_REFUSED;
    }
    if (txn->attempts > 0 && txn->deadline_ms <= requests->env->now_ms)
        return rpc_refuse(why, RPC_TIMEOUT, "this transaction has not got its locks in time");
    if (txn->deadline_ms <= requests->env->now_ms) {
        return rpc_refuse(why, deadline_error(&txn->request.options),
                          "the timeout of this transaction had passed when the node read it; send "
                          "it again if it is still wanted");
    }
    for (unsigned i = 0; i < txn->count; i++)
        stores_time |= txn->items[i].asked.write.ttl_ms != 0;
    return requests_check_time(requests, stores_time, true, why);
}

void transaction_admit(struct requests *requests, struct transaction *txn)
{
    const struct client *client = check_again(requests, txn);
    struct rpc_refusal why;

    if (!client)
        return;
    if (waits_for_node(requests, txn)) {
        timers_set(&requests->transactions.timers, &txn->timer,
                   requests->env->now_ms + STARTING_CHECK_MS);
    } else if (check_cluster(requests, txn, &why) != 0) {
        refuse(requests, txn, &why);
    } else {
        enter_window(requests, txn, client);
    }
}

/* --- the request --- */

static int by_name(const void *first, const void *second)
{
    const struct rpc_item *a = &((const struct transaction_item *)first)->asked,
                          *b = &((const struct transaction_item *)second)->asked;
    const int order = bytes_compare(a->bucket, b->bucket);

    return order != 0 ? order : bytes_compare(a->key, b->key);
}

/* The home keeps the request's receipt, so every repeat must get the same one. It therefore depends
 * only on the items: it is the last by name among the hot ones, or else among all. */
static void choose_home(struct transaction *txn)
{
    for (unsigned i = txn->count; i-- > 0;) {
        if (txn->items[i].asked.hot) {
            const struct transaction_item hot = txn->items[i];

            txn->items[i] = *home_of(txn);
            *home_of(txn) = hot;
            return;
        }
    }
}

/* Decodes and sorts the items in `block`. Unless it returns 0, `why` says what is wrong, and
 * `ret_index` with which item. */
static int take_items(const struct env *env, struct transaction *txn, struct rpc_refusal *why,
                      unsigned *ret_index)
{
    struct reader items = {.rest = buffer_bytes(&txn->block)};

    for (unsigned i = 0; i < txn->count; i++) {
        struct transaction_item *item = &txn->items[i];

        item->index = *ret_index = i;
        if (rpc_item_decode(&items, txn->request.method, i, &item->asked, why) != 0)
            return RPC_E_REFUSED;
        if (item->asked.write.value.size > env->config.value_bytes_max) {
            return rpc_refuse(why, RPC_TOO_LARGE,
                              "the value of item %u has %zu bytes, but value_bytes_max is %zu", i,
                              item->asked.write.value.size, (size_t)env->config.value_bytes_max);
        }
    }
    qsort(txn->items, txn->count, sizeof(*txn->items), by_name);
    for (const struct transaction_item *item = txn->items; item < home_of(txn); item++) {
        if (by_name(item, item + 1) == 0) {
            *ret_index = MAX(item[0].index, item[1].index);
            return rpc_refuse(why, RPC_BAD_REQUEST, "items %u and %u name the same register",
                              MIN(item[0].index, item[1].index), *ret_index);
        }
    }
    choose_home(txn);
    return 0;
}

/* Returns false after sending an error. */
static bool token_allows(struct requests *requests, struct client *client,
                         const struct transaction *txn)
{
    struct rpc_request one = txn->request;

    for (unsigned i = 0; requests->clients->auth.count > 0 && i < txn->count; i++) {
        one.bucket = txn->items[i].asked.bucket;
        if (!clients_allow(requests->clients, client, &one))
            return false;
    }
    return true;
}

/* What counts toward the connection's limit. Each step is a request here, and another at its
 * proposer. A paused connection answers no ping, so its client would take this node for dead. The
 * estimate therefore lets one transaction pause it only if a second would not fit into memory. */
static uint64_t charge_of(const struct env *env, const struct transaction *txn,
                          const struct client *client)
{
    const uint64_t steps = txn->block.size + txn->count * sizeof(struct request);
    const uint64_t all =
        txn->block.size + 2 * steps + (is_snapshot(txn) ? client->expected[false] : 0);

    if (2 * all > inflight_share(&env->config, INFLIGHT_TRANSACTIONS))
        return all;
    return MAX((uint64_t)txn->block.size, MIN(all, env->config.client_bytes_max / 2));
}

/* The steps need memory too, so transactions may take only a part. A single one is admitted anyway,
 * because waiting would not make more room. */
static int check_memory(const struct env *env, size_t size, struct rpc_refusal *why)
{
    const uint64_t share = inflight_share(&env->config, INFLIGHT_TRANSACTIONS);

    if (env->request_bytes == 0 || env->request_bytes + size <= share)
        return 0;
    return rpc_refuse(why, RPC_OVERLOADED,
                      "this node has too much under way (a transaction begins only while a loop's "
                      "requests take at most %zu bytes); try again later or use another",
                      (size_t)share);
}

static void set_deadline(const struct env *env, struct transaction *txn, uint64_t waited_ms)
{
    const struct rpc_options *options = &txn->request.options;

    txn->begun_us = env->now_us;
    txn->deadline_ms =
        deadline_of(options, env->now_ms, options->timeout_ms, !is_snapshot(txn), waited_ms);
    txn->excused = blame_options_are_hasty(options, env->now_ms - MIN(env->now_ms, waited_ms));
}

void transactions_begin(struct requests *requests, struct client *client,
                        const struct rpc_request *decoded, const struct event *event)
{
    struct rpc_refusal why;
    struct reader items;
    const unsigned count = rpc_items_open(decoded->value, &items, &why);
    struct transaction *txn;
    unsigned faulty = 0;

    if (count == 0 || check_memory(requests->env, items.rest.size, &why) != 0) {
        requests_refuse(requests, client->id, decoded, why.error, why.message);
        return;
    }
    txn = transaction_new(
        requests, rpc_methods[decoded->method].role == AUTH_READ ? ROLE_SNAPSHOT : ROLE_COMMIT,
        count, items.rest.size);
    txn->request = *decoded;
    txn->request.value = bytes_of(NULL, 0); /* it points into the client's message */
    buffer_append(&txn->block, items.rest.data, items.rest.size);
    if (take_items(requests->env, txn, &why, &faulty) != 0) {
        request_refuse_item(requests, client->id, decoded, &why, faulty);
    } else if (token_allows(requests, client, txn)) {
        txn->client = client->id;
        txn->charged = charge_of(requests->env, txn, client);
        client_charge(requests->clients, client, txn->charged);
        set_deadline(requests->env, txn, event->waited_ms);
        transaction_admit(requests, txn);
        return;
    }
    transaction_free(requests, txn);
}
