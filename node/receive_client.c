/* SPDX-License-Identifier: Apache-2.0
 *
 * What an operator changes in files while the node runs. */
#include "node/machine.h"
#include "proto/key_ring.h"

#include <stdio.h>

enum { RELOAD_PAUSE_MS = 100 };

static void take_keys(struct node *node, struct bytes secrets)
{
    cluster_keys_replace(&node->keys, bytes_of_string(node->config.cluster_name), secrets);
    node->key_count = key_ring_ids(secrets, node->key_ids);
}

void reload_request(struct node *node, struct client *client, const struct rpc_request *request)
{
    struct rpc_details details = {-1, -1, -1, RELOAD_PAUSE_MS};
    const char *why = "the files were read a moment ago; try again";
    CLEANUP(buffer_fini) struct buffer answer = {0};

    if (node->now_ms < node->reload_ms) {
        rpc_error_encode(&answer, request->id, RPC_OVERLOADED, why, &details);
        client_note_error(node, RPC_OVERLOADED, why, client->id);
        node->counters.requests[RPC_RELOAD][RPC_OVERLOADED]++;
        client_send(node, client->id, &answer, (struct after){0});
        return;
    }
    node->reload_ms = node->now_ms + RELOAD_PAUSE_MS;
    client->requests++;
    effects_add(node->effects,
                &(struct effect){.kind = EFFECT_RELOAD, .to = client->id, .offset = request->id},
                bytes_of(NULL, 0));
}

static void answer(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients, event->from);
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    char why[RPC_MESSAGE_SIZE_MAX];

    if (event->bytes.size > 0) {
        (void)snprintf(why, sizeof(why), "%.*s", (int)event->bytes.size,
                       (const char *)event->bytes.data);
        rpc_error_encode(&buffer, (uint32_t)event->write, RPC_REFUSED, why, &RPC_NO_DETAILS);
    } else {
        rpc_answer_begin(&buffer, (uint32_t)event->write);
        pack_map(&buffer, 1);
        status_pack_keys(node->key_ids, node->key_count, &buffer);
    }
    node->counters.requests[RPC_RELOAD][event->bytes.size > 0 ? RPC_REFUSED : RPC_OK]++;
    client_send(node, event->from, &buffer, (struct after){0});
    if (client)
        client_answered(node, client);
}

void reload_event(struct node *node, const struct event *event)
{
    if (event->kind == EVENT_KEYS)
        take_keys(node, event->bytes);
    else if (event->kind == EVENT_TOKENS && event->error != 0) {
        (void)snprintf(node->tokens_error, sizeof(node->tokens_error), "%.*s",
                       (int)event->bytes.size, (const char *)event->bytes.data);
    } else if (event->kind == EVENT_TOKENS) {
        authorize_reload(node, event->bytes);
    } else {
        answer(node, event);
    }
}

/* hello, ping, status, locate and layout are answered at once, whatever the node's state. */
bool answer_local(struct node *node, const struct client *client, const struct rpc_request *request,
                  struct buffer *answer)
{
    rpc_answer_begin(answer, request->id);
    switch (request->method) {
    case RPC_HELLO:
        status_pack_hello(node, client, answer);
        return true;
    case RPC_PING:
        pack_map(answer, request->options.clock);
        if (request->options.clock) {
            pack_str(answer, "clock_ms");
            pack_uint(answer, node->now_ms);
        }
        return true;
    case RPC_STATUS:
        status_pack(node, authorize_token(node, client), answer);
        return true;
    case RPC_LAYOUT:
    case RPC_LOCATE:
    case RPC_REPAIR:
        if (!node->layout) {
            buffer_clear(answer);
            rpc_error_encode(answer, request->id, RPC_NOT_READY,
                             "this node knows no layout yet; try again or ask another node",
                             &RPC_NO_DETAILS);
        } else if (request->method == RPC_REPAIR) {
            survey_demand_all(node);
            pack_map(answer, 0);
        } else if (request->method == RPC_LAYOUT) {
            status_pack_layout(node, answer);
        } else {
            status_pack_locate(node, request->bucket, request->key, answer);
        }
        return true;
    case RPC_GET:
    case RPC_PUT:
    case RPC_DELETE:
    case RPC_RELOAD:
        return false;
    }
    return false;
}

void receive_client_garbage(struct node *node, const struct event *event)
{
    char address[ADDRESS_TEXT_SIZE];

    node->counters.garbage++;
    address_text(&event->address, address);
    effects_log(node->effects, LOG_INFO, "client-refused client=%s reason=\"%.*s\"", address,
                (int)event->bytes.size, (const char *)event->bytes.data);
}
