/* SPDX-License-Identifier: Apache-2.0
 *
 * Decodes and authorises what clients send. Gets, puts and deletes go on to node/requests, lists
 * and drops to node/listing; the other methods are answered here. */
#include "node/machine.h"
#include "node/status/status.h"
#include "proto/crypto/key_ring.h"

#include <stdio.h>

enum { RELOAD_PAUSE_MS = 100 };

static void replace_keys(struct node *node, struct bytes secrets)
{
    assert(secrets.size % CLUSTER_KEY_SIZE == 0);
    cluster_keys_replace(&node->env.keys, bytes_of_string(node->env.config.cluster_name), secrets);
    node->env.key_count = key_ring_ids(secrets, node->env.key_ids);
}

static void reload_request(struct node *node, struct client *client,
                           const struct rpc_request *request)
{
    struct rpc_details details = {-1, -1, -1, RELOAD_PAUSE_MS};
    const char *why = "the files were read a moment ago (at most ten times a second); try again";
    CLEANUP(buffer_fini) struct buffer answer = {0};

    assert(request->method == RPC_RELOAD);
    if (node->env.now_ms < node->reload_ms) {
        rpc_error_encode(&answer, request->id, RPC_OVERLOADED, why, &details);
        client_note_error(&node->clients, RPC_OVERLOADED, why, client->id);
        node->env.counters.requests[RPC_RELOAD][RPC_OVERLOADED]++;
        clients_send(&node->clients, client->id, &answer, (struct after){0});
        return;
    }
    node->reload_ms = node->env.now_ms + RELOAD_PAUSE_MS;
    client_owe_answer(client);
    effects_add(node->env.effects,
                &(struct effect){.kind = EFFECT_RELOAD, .to = client->id, .offset = request->id},
                bytes_of(NULL, 0));
}

static void answer_reload(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients.connections, event->from);
    CLEANUP(buffer_fini) struct buffer buffer = {0};
    char why[RPC_MESSAGE_SIZE_MAX];

    assert(event->kind == EVENT_RELOADED);
    if (event->bytes.size > 0) {
        (void)snprintf(why, sizeof(why), "%.*s", (int)event->bytes.size,
                       (const char *)event->bytes.data);
        rpc_error_encode(&buffer, (uint32_t)event->write, RPC_REFUSED, why, &RPC_NO_DETAILS);
    } else {
        rpc_answer_begin(&buffer, (uint32_t)event->write);
        pack_map(&buffer, 1);
        status_pack_keys(node->env.key_ids, node->env.key_count, &buffer);
    }
    node->env.counters.requests[RPC_RELOAD][event->bytes.size > 0 ? RPC_REFUSED : RPC_OK]++;
    clients_send(&node->clients, event->from, &buffer, (struct after){0});
    if (client)
        client_answered(&node->clients, client);
}

void receive_reload(struct node *node, const struct event *event)
{
    if (event->kind == EVENT_KEYS)
        replace_keys(node, event->bytes);
    else if (event->kind == EVENT_TOKENS && event->error != 0)
        tokens_reload_failed(&node->clients, event->bytes);
    else if (event->kind == EVENT_TOKENS)
        tokens_reload(&node->clients, event->bytes);
    else
        answer_reload(node, event);
}

/* One at a time: a plan takes the time of the control, which must also answer probes. */
static void ask_control(struct node *node, struct client *client, const struct rpc_request *request,
                        struct bytes bytes)
{
    struct loop_status sum;

    assert(rpc_is_command(request->method));
    if (node->asks_control) {
        requests_refuse(&node->requests, client->id, request, RPC_OVERLOADED,
                        "another change of members is being planned; try again");
        return;
    }
    node->asks_control = true;
    client_owe_answer(client);
    loops_sum(node, &sum);
    note_tell(
        node->env.effects, MACHINE_CONTROL,
        &(struct note){.kind = NOTE_COMMAND,
                       .id = client->id,
                       .live_bytes = sum.live_bytes,
                       .copy_ms = budget_estimate_ms(&node->env.budget, sum.keys, sum.live_bytes) /
                                  node->env.config.loops},
        bytes, (struct after){0});
}

void receive_answer(struct node *node, const struct note *note, struct bytes bytes)
{
    struct client *client = map_get(&node->clients.connections, note->id);
    CLEANUP(buffer_fini) struct buffer answer = {0};

    assert(node->asks_control);
    node->asks_control = false;
    node->env.counters.requests[note->method][rpc_answer_code(bytes)]++;
    buffer_append(&answer, bytes.data, bytes.size);
    clients_send(&node->clients, note->id, &answer, (struct after){0});
    if (client)
        client_answered(&node->clients, client);
}

/* For the methods that are answered at once, in any state of the node. */
static void pack_answer(struct node *node, const struct client *client,
                        const struct rpc_request *request, struct buffer *answer)
{
    rpc_answer_begin(answer, request->id);
    switch (request->method) {
    case RPC_HELLO:
        status_pack_hello(node, client, answer);
        break;
    case RPC_PING:
        pack_map(answer, request->options.clock);
        if (request->options.clock) {
            pack_str(answer, "clock_ms");
            pack_uint(answer, node->env.now_ms);
        }
        break;
    case RPC_STATUS:
        status_pack(node, client, answer);
        break;
    case RPC_TOP:
        clients_pack_top(&node->clients, client, answer);
        break;
    case RPC_LAYOUT:
    case RPC_LOCATE:
    case RPC_REPAIR:
        if (!node->env.cluster_id[0]) { /* it has no layout, or has given that up */
            buffer_clear(answer);
            rpc_error_encode(answer, request->id, RPC_NOT_READY,
                             "this node knows no layout yet; try again or ask another node",
                             &RPC_NO_DETAILS);
        } else if (request->method == RPC_REPAIR && node->cluster.is_out) {
            buffer_clear(answer);
            rpc_error_encode(answer, request->id, RPC_NOT_READY, node->cluster.forming,
                             &RPC_NO_DETAILS);
        } else if (request->method == RPC_REPAIR) {
            repair_status_demand_all(&node->background, request->options.lost);
            pack_map(answer, 0);
        } else if (request->method == RPC_LAYOUT) {
            status_pack_layout(node, answer);
        } else {
            status_pack_locate(node, request->bucket, request->key, answer);
        }
        break;
    case RPC_GET:
    case RPC_PUT:
    case RPC_DELETE:
    case RPC_LIST:
    case RPC_DROP:
    case RPC_RELOAD:
    case RPC_ADD:
    case RPC_REMOVE:
    case RPC_REPLACE:
    case RPC_WEIGHT:
    case RPC_ZONE:
    case RPC_CANCEL:
    case RPC_HOLD:
    case RPC_PACE:
        assert(false);
        break;
    }
}

static void answer_at_once(struct node *node, const struct client *client,
                           const struct rpc_request *request)
{
    CLEANUP(buffer_fini) struct buffer answer = {0};

    pack_answer(node, client, request, &answer);
    node->env.counters.requests[request->method][rpc_answer_code(buffer_bytes(&answer))]++;
    clients_send(&node->clients, client->id, &answer, (struct after){0});
}

void receive_client_garbage(struct node *node, const struct address *from, struct bytes why)
{
    char address[ADDRESS_TEXT_SIZE];

    node->env.counters.garbage++;
    address_text(from, address);
    effects_log(node->env.effects, LOG_INFO, "client-refused client=%s reason=\"%.*s\"", address,
                (int)why.size, (const char *)why.data);
}

void receive_client(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients.connections, event->from);
    struct rpc_request decoded;
    struct rpc_refusal refusal;
    int r = rpc_request_decode(event->bytes, &decoded, &refusal);

    if (!client || (r == 0 && decoded.notification))
        return;
    if (r == RPC_E_GARBAGE) {
        receive_client_garbage(node, &client->address,
                               bytes_of_string("not a MessagePack-RPC message"));
        effects_add(node->env.effects,
                    &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = event->from},
                    bytes_of(NULL, 0));
        return;
    }
    client_take_options(client, &decoded.options);
    if (!clients_allow(&node->clients, client, &decoded))
        return;
    if (r == RPC_E_REFUSED)
        requests_refuse(&node->requests, event->from, &decoded, refusal.error, refusal.message);
    else if (decoded.method == RPC_GET || decoded.method == RPC_PUT || decoded.method == RPC_DELETE)
        requests_begin(&node->requests, client, &decoded, event);
    else if (rpc_is_command(decoded.method))
        ask_control(node, client, &decoded, event->bytes);
    else if (decoded.method == RPC_LIST || decoded.method == RPC_DROP)
        listing_begin(&node->listing, client, &decoded, event->waited_ms);
    else if (decoded.method == RPC_RELOAD)
        reload_request(node, client, &decoded);
    else
        answer_at_once(node, client, &decoded);
}
