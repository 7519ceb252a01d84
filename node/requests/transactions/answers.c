/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the client of a transaction. The transaction goes on afterwards, until its registers are
 * unlocked. */
#include "node/requests/registers/proposer.h"
#include "node/requests/transactions/private.h"

#include <stdio.h>

/* For the method `top`, each item counts like a single request. */
static void sample_items(struct requests *requests, const struct transaction *txn)
{
    const uint64_t now_ms = requests->env->now_ms, took_us = requests->env->now_us - txn->begun_us;

    for (const struct transaction_item *item = txn->items; item < txn->items + txn->count; item++) {
        if (top_wants(&requests->clients->top, now_ms, took_us)) {
            clients_sample(requests->clients, txn->client,
                           (struct top_request){.now_ms = now_ms,
                                                .took_us = took_us,
                                                .write = item_writes(item),
                                                .on_register = true,
                                                .bucket = item->asked.bucket,
                                                .key = item->asked.key});
        }
    }
}

/* Sends what answer_buffer has. */
static void send_answer(struct requests *requests, struct transaction *txn, enum rpc_error error)
{
    struct client *client = map_get(&requests->clients->connections, txn->client);

    clients_count_answer(requests->clients,
                         (struct outcome){.client = txn->client,
                                          .bucket = home_of(txn)->asked.bucket,
                                          .method = txn->request.method,
                                          .code = error,
                                          .excused = txn->excused},
                         txn->begun_us);
    sample_items(requests, txn);
    clients_give(requests->clients, txn->client, &requests->answer, (struct after){0});
    txn->client = 0;
    transaction_leave_window(requests, txn, error == RPC_OK || error == RPC_CONFLICT);
    if (!client)
        return;
    if (is_snapshot(txn)) /* so that a connection has only a few large snapshots under way */
        client_measure(client, false, txn->shown_bytes, error == RPC_OK);
    client_discharge(requests->clients, client, txn->charged);
}

static void pack_result(const struct transaction *txn, const struct transaction_item *item,
                        struct buffer *answer)
{
    struct map_writer map;

    if (!is_snapshot(txn)) {
        pack_uint(answer, item_writes(item) ? item->version : 0);
        return;
    }
    map = pack_map_open(answer);
    pack_map_merge(&map, buffer_bytes(&item->shown));
    pack_uint(pack_key(&map, "version"), item->version);
    pack_map_close(&map);
}

/* Packs the results in the client's order. */
static void pack_results(const struct transaction *txn, struct buffer *answer)
{
    uint8_t places[RPC_TRANSACTION_ITEMS_MAX] = {0};

    for (unsigned i = 0; i < txn->count; i++)
        places[txn->items[i].index] = (uint8_t)i;
    pack_array(answer, txn->count);
    for (unsigned i = 0; i < txn->count; i++)
        pack_result(txn, &txn->items[places[i]], answer);
}

void transaction_answer(struct requests *requests, struct transaction *txn, bool knows_results)
{
    const struct layout *layout = requests->cluster->layout;
    struct buffer *answer;

    if (!txn->client)
        return;
    answer = answer_buffer(requests);
    rpc_answer_begin(answer, txn->request.id);
    pack_map(answer, 2);
    pack_entry_uint(answer, "layout", layout ? layout->digest : 0);
    pack_str(answer, is_snapshot(txn) ? "results" : "versions");
    if (knows_results)
        pack_results(txn, answer);
    else
        pack_nil(answer);
    send_answer(requests, txn, RPC_OK);
}

void transaction_refuse(struct requests *requests, struct transaction *txn,
                        struct register_outcome outcome, unsigned index)
{
    struct rpc_details details = RPC_NOT_APPLIED;
    struct rpc_refusal of_item, why;

    if (!txn->client)
        return;
    register_explain_refusal(&outcome, &of_item);
    (void)rpc_refuse(&why, of_item.error, "item %u: %s", index, of_item.message);
    details.name = why.error == RPC_CONFLICT ? "version" : NULL;
    details.number = outcome.version;
    details.item = index + 1;
    rpc_error_encode(answer_buffer(requests), txn->request.id, why.error, why.message, &details);
    client_note_error(requests->clients, why.error, why.message, txn->client);
    send_answer(requests, txn, why.error);
}

void transaction_fail(struct requests *requests, struct transaction *txn,
                      const struct rpc_refusal *why, struct rpc_details details)
{
    if (!txn->client)
        return;
    details.may_apply = is_snapshot(txn) ? RPC_UNSAID : txn->in_doubt;
    details.reason = why->reason;
    answer_pack_error(answer_buffer(requests), txn->request.id, why->error, why->message, &details,
                      txn->request.options.retry);
    client_note_error(requests->clients, why->error, why->message, txn->client);
    send_answer(requests, txn, why->error);
}
