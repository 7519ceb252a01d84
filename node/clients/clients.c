/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "proto/memory.h"

enum {
    EXPECTED_BYTES = 1 << 20, /* by a new client: so it begins with few requests under way, ... */
    EXPECTED_BLIND_BYTES = 2 << 10, /* ... but for writes, whose bytes are there already */
    REFUSED_LOG_MS = 1000,
};

void client_check_limits(struct node *node, struct client *client)
{
    bool full = client->requests >= node->config.client_requests_max ||
                client->bytes >= node->config.client_bytes_max;
    enum effect_kind kind = full ? EFFECT_CLIENT_PAUSE : EFFECT_CLIENT_RESUME;

    if (full == client->paused)
        return;
    client->paused = full;
    effects_add(node->effects, &(struct effect){.kind = kind, .to = client->id}, bytes_of(NULL, 0));
}

static void close_if_finished(struct node *node, const struct client *client)
{
    if (client->finished && client->requests == 0)
        effects_add(node->effects, &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = client->id},
                    bytes_of(NULL, 0));
}

void client_answered(struct node *node, struct client *client)
{
    assert(client->requests > 0);
    client->requests--;
    client_check_limits(node, client);
    close_if_finished(node, client);
}

void client_send(struct node *node, uint64_t client, const struct buffer *buffer,
                 struct after after)
{
    const struct client *to = map_get(&node->clients, client);
    CLEANUP(buffer_fini) struct buffer scratch = {0};
    struct bytes answer = buffer_bytes(buffer);

    if (!to)
        return;
    if (to->string_errors)
        answer = rpc_with_string_error(answer, &scratch);
    effects_add(node->effects,
                &(struct effect){.kind = EFFECT_CLIENT_SEND, .to = client, .after = after}, answer);
}

/* The line of the log is written where the client is, for only there its address is known. */
void client_note_error(struct node *node, enum rpc_error error, const char *message,
                       uint64_t client)
{
    const struct client *from = map_get(&node->clients, client);
    char address[ADDRESS_TEXT_SIZE];

    if (!from)
        return;
    node->counters.errors++;
    if (error == RPC_OVERLOADED)
        overload_refused(&node->overload, node->now_us);
    if (node->now_ms < node->refused_log_ms[error])
        return;
    node->refused_log_ms[error] = node->now_ms + REFUSED_LOG_MS;
    address_text(&from->address, address);
    effects_log(node->effects, LOG_INFO, "request-refused code=%s client=%s reason=\"%s\"",
                rpc_error_text(error), address, effects_quote(message).text);
}

void requests_client_open(struct node *node, const struct event *event)
{
    struct client *client = mem_alloc(sizeof(*client));

    client->id = event->from;
    client->address = event->address;
    client->expected[false] = EXPECTED_BYTES;
    client->expected[true] = EXPECTED_BLIND_BYTES;
    client->token = -1;
    map_set(&node->clients, client->id, client);
    authorize_tell(node, client);
}

void requests_client_finished(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients, event->from);

    if (!client)
        return;
    client->finished = true;
    close_if_finished(node, client);
}

void requests_client_closed(struct node *node, const struct event *event)
{
    mem_free(map_remove(&node->clients, event->from));
}

void requests_close_clients(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->clients, &cursor, &entry))
        effects_add(node->effects, &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = entry.key},
                    bytes_of(NULL, 0));
}
