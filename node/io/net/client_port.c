/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/client_port.h"

#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/net/net.h"
#include "proto/wire/rpc.h"

#include <errno.h>
#include <stdio.h>

enum {
    /* The node stops reading from a client that pipelines large reads and leaves the answers
     * unread. If the answers under way still exceed the limit, it closes the connection. */
    OUTPUT_PAUSE = 1 << 20,
    OUTPUT_MAX = 128 << 20,
    /* Socket buffers are kept small when the limit on unread answers is below this. */
    SMALL_SOCKETS_BELOW = 24 << 20,
    SURPLUS_RETRY_MS = 1000,
    STALL_MS = 150, /* an idle loop wakes every 50 ms */
};

/* Fields are private. */
struct client_connection {
    struct tls_client base;
    TAILQ_ENTRY(client_connection) in_strangers; /* while connection.stranger is set */
    bool surplus;                                /* accepted when there were too many already */
    /* The next `stale_bytes` of the client's input lay unread while the loop stalled for
     * `stall_ms`. The kernel knows only when the last of those bytes arrived, and `last_age_ms` is
     * their age. */
    size_t stale_bytes;
    size_t stale_records; /* With TLS: how many bytes from that stall are still in the socket. */
    uint64_t stall_ms, last_age_ms;
};

static struct client_port *clients_of(struct connection *connection)
{
    return connection->set->owner;
}

static struct client_connection *client_of(struct connection *connection)
{
    return CONTAINER_OF(connection, struct client_connection, base.connection);
}

static void stranger_remove(struct connection *connection)
{
    struct client_connection *client = client_of(connection);

    if (connection->stranger)
        TAILQ_REMOVE(&clients_of(connection)->strangers, client, in_strangers);
    connection->stranger = false;
}

/* Answers the request with an error, and closes the connection. */
static void refuse(struct connection *connection, struct bytes message, enum rpc_error error,
                   enum rpc_reason reason, const char *code, const char *words)
{
    struct rpc_details details =
        RPC_RETRY_AFTER(error == RPC_OVERLOADED ? SURPLUS_RETRY_MS : RPC_UNSAID, false);
    CLEANUP(buffer_fini) struct buffer answer = {0};
    CLEANUP(buffer_fini) struct buffer scratch = {0};
    struct rpc_request request;
    struct rpc_refusal refusal;

    log_write(LOG_WARNING, "client-refused code=%s client=%s reason=\"%s\"", code,
              connection_name(connection).text, words);
    if (rpc_request_decode(message, &request, &refusal) != RPC_E_GARBAGE) {
        details.reason = reason;
        rpc_error_encode(&answer, request.id, error, words, &details);
        connection_send(connection, request.options.string_errors
                                        ? rpc_with_string_error(buffer_bytes(&answer), &scratch)
                                        : buffer_bytes(&answer));
    }
    connection_close(connection);
}

static void refuse_surplus(struct connection *connection, struct bytes message)
{
    struct client_port *clients = clients_of(connection);
    char words[RPC_MESSAGE_SIZE_MAX];

    (void)snprintf(words, sizeof(words),
                   "this node has its connections_max of %u connections at this port; use another "
                   "node or fewer connections, or set connections_max above %u and send the node "
                   "SIGHUP. Its limit of open files must allow that many",
                   clients->connections_max, clients->node_connections_max);
    clients->refused_ms = clients->awake_ms;
    refuse(connection, message, RPC_OVERLOADED, REASON_NONE, "connections_max", words);
}

/* Returns how long the client's next message may have lain unread while the loop stalled. */
static uint64_t take_waited_ms(struct client_connection *client, size_t message_size)
{
    if (client->stale_bytes == 0)
        return 0;
    if (message_size == client->stale_bytes && client->stale_records == 0)
        client->stall_ms = MIN(client->stall_ms, client->last_age_ms);
    client->stale_bytes -= MIN(client->stale_bytes, message_size);
    return client->stall_ms;
}

static void on_message(struct connection *connection, struct bytes message)
{
    struct client_connection *client = client_of(connection);
    struct client_port *clients = clients_of(connection);

    client->surplus = client->surplus && clients->connections.count > clients->connections_max;
    if (client->surplus) {
        refuse_surplus(connection, message);
        return;
    }
    if (client->base.kind == CLIENT_UNWANTED) {
        refuse(connection, message, RPC_REFUSED, REASON_TLS, "tls_required",
               "this node requires TLS and got plain text: use shoals://HOST:PORT or --tls");
        return;
    }
    if (client->base.kind == CLIENT_SURPLUS) {
        clients->tls_refused_ms = clients->awake_ms;
        refuse(connection, message, RPC_OVERLOADED, REASON_TLS, "tls_memory",
               "TLS connections have used their share of this node's memory_max; use another node, "
               "or fewer connections, or raise memory_max");
        return;
    }
    feed_event(clients->feed, (struct event){.kind = EVENT_CLIENT_BYTES,
                                             .waited_ms = take_waited_ms(client, message.size),
                                             .from = connection->id,
                                             .address = connection->address,
                                             .bytes = message});
}

static void on_refused(struct connection *connection, const char *why)
{
    feed_event(clients_of(connection)->feed, (struct event){.kind = EVENT_CLIENT_REFUSED,
                                                            .from = connection->id,
                                                            .address = connection->address,
                                                            .bytes = bytes_of_string(why)});
    /* The client cannot decode an RPC error, but this text tells it more than a bare close. */
    if (why == measure_found_proxy ||
        (why == measure_found_tls && !clients_of(connection)->tls.certificates))
        connection_send(connection, bytes_of_string(why));
    connection_close(connection);
}

static void on_finished(struct connection *connection)
{
    feed_event(clients_of(connection)->feed, (struct event){.kind = EVENT_CLIENT_FINISHED,
                                                            .from = connection->id,
                                                            .address = connection->address});
}

static void on_ended(struct connection *connection, int error)
{
    stranger_remove(connection);
    if (clients_of(connection)->tls.certificates)
        client_tls_ended(&clients_of(connection)->tls, &client_of(connection)->base);
    feed_event(clients_of(connection)->feed, (struct event){.kind = EVENT_CLIENT_CLOSED,
                                                            .from = connection->id,
                                                            .address = connection->address,
                                                            .error = error});
}

/* TLS records are larger than their content. So the records that lay unread in a stall are
 * decrypted separately, to count their content in `stale_bytes`. */
static void on_tls_bytes(struct connection *connection, struct bytes arrived)
{
    struct client_connection *client = client_of(connection);
    struct client_tls *tls = &clients_of(connection)->tls;
    const size_t stale = MIN(client->stale_records, arrived.size);

    if (!client->base.stream) {
        if (client->base.kind != CLIENT_SILENT || tls_begins(arrived))
            client->stale_bytes = 0; /* they belong to the handshake, not to requests */
        client_tls_receive_handshake(tls, &client->base, arrived);
        return;
    }
    client->stale_records -= stale;
    if (stale > 0)
        client_tls_decrypt(tls, &client->base, bytes_of(arrived.data, stale), &client->stale_bytes);
    if (stale < arrived.size)
        client_tls_decrypt(tls, &client->base, bytes_of(arrived.data + stale, arrived.size - stale),
                           NULL);
}

/* Plain connections are not `sealed`, and so skip the functions for TLS. */
static const struct connection_type client_type = {
    .name = "client",
    .size = sizeof(struct client_connection),
    .measure = measure_request,
    .output_pause = OUTPUT_PAUSE,
    .output_max = OUTPUT_MAX,
    .on_bytes = on_tls_bytes,
    .seal = client_tls_seal,
    .seal_end = client_tls_seal_end,
    .on_message = on_message,
    .on_refused = on_refused,
    .on_finished = on_finished,
    .on_ended = on_ended,
};

/* Silent and unauthenticated connections must not lock clients out. A real client authenticates
 * within moments, so the oldest such connection is closed. */
static void evict_oldest_stranger(struct client_port *clients)
{
    struct connection *connection;

    if (TAILQ_EMPTY(&clients->strangers))
        return;
    connection = &TAILQ_FIRST(&clients->strangers)->base.connection;
    log_write(LOG_WARNING,
              "client-refused code=crowded client=%s reason=\"connections_max (%u) is reached, "
              "and it had shown no token\"",
              connection_name(connection).text, clients->connections_max);
    connection_end(connection, EBUSY);
}

static bool has_room(struct listener *listener)
{
    struct client_port *clients = listener->owner;

    return clients->connections.count < clients->connections_max + clients->surplus_max;
}

static void on_accept(struct listener *listener, int fd, const struct address *address)
{
    struct client_port *clients = listener->owner;
    struct connection *connection =
        connection_new(&clients->connections, fd, address, CONNECTION_OPEN);
    struct client_connection *client = client_of(connection);

    connection->sealed = clients->tls.certificates != NULL;
    if (connection->sealed)
        client_tls_accepted(&clients->tls, &client->base);
    if (clients->connections.count > clients->connections_max)
        evict_oldest_stranger(clients);
    client->surplus = clients->connections.count > clients->connections_max;
    connection->stranger = true;
    if (clients->connections.unsent_max < SMALL_SOCKETS_BELOW)
        net_shrink_buffers(fd);
    TAILQ_INSERT_TAIL(&clients->strangers, client, in_strangers);
    feed_event(clients->feed, (struct event){.kind = EVENT_CLIENT_OPEN,
                                             .from = connection->id,
                                             .address = *address,
                                             .internal = listener == &clients->internal});
}

void client_port_take_options(struct client_port *clients, const struct clients_options *options)
{
    clients->connections_max = options->connections_max;
    clients->node_connections_max = options->node_connections_max;
    clients->surplus_max = options->surplus_max;
    clients->unsent_bytes_max = options->unsent_bytes_max;
}

static int listen_at(struct client_port *clients, struct listener *listener,
                     const struct address *address, struct ev_loop *loop)
{
    const int r = listener_init(listener, "client", address, loop);

    listener->owner = clients;
    listener->has_room = has_room;
    listener->on_accept = on_accept;
    return r;
}

static void each_listener(struct client_port *clients, void (*act)(struct listener *listener))
{
    act(&clients->listener);
    if (clients->internal.loop)
        act(&clients->internal);
}

int client_port_add_internal(struct client_port *clients, const struct address *address)
{
    return listen_at(clients, &clients->internal, address, clients->listener.loop);
}

int client_port_init(struct client_port *clients, const struct address *address,
                     const struct clients_options *options, struct transfer_queue *transfers,
                     struct feed *feed)
{
    int r;

    *clients = (struct client_port){.feed = feed, .suspended_ms = clock_suspended_ms()};
    client_port_take_options(clients, options);
    TAILQ_INIT(&clients->strangers);
    r = listen_at(clients, &clients->listener, address, transfers->loop);
    if (r < 0)
        return r;
    connections_init(&clients->connections, &client_type, transfers, clients);
    client_port_limit(clients, options->unsent_bytes_max, options->unsent_bytes_max);
    if (!options->certificates)
        return 0;
    return client_tls_init(&clients->tls, options->certificates, &clients->connections, feed);
}

void client_port_limit(struct client_port *clients, uint64_t unsent_bytes, uint64_t partial_bytes)
{
    struct connections *set = &clients->connections;

    set->unsent_max = MIN(unsent_bytes, clients->unsent_bytes_max);
    set->kept_max = MIN(partial_bytes, clients->unsent_bytes_max);
    set->granted_max = MIN(partial_bytes, clients->unsent_bytes_max / 4);
    set->spare_max = set->kept_max / 4;
}

void client_port_sweep(struct client_port *clients, uint64_t now_ms)
{
    if (clients->tls.certificates)
        client_tls_sweep(&clients->tls, now_ms);
    connections_sweep(&clients->connections, now_ms);
}

static unsigned count_strangers(const struct client_port *clients)
{
    const struct client_connection *client;
    unsigned count = 0;

    for (client = TAILQ_FIRST(&clients->strangers); client;
         client = TAILQ_NEXT(client, in_strangers))
        count++;
    return count;
}

const char *client_port_refusal(const struct client_port *clients)
{
    const struct client_tls *tls = &clients->tls;
    const unsigned strangers = count_strangers(clients); /* they are closed to make room */

    if (clients->connections.count >= clients->connections_max + strangers)
        return "it has reached connections_max, and refuses new clients";
    if (tls->certificates && tls->counts[CLIENT_TLS] >= tls->connections_max + strangers)
        return "TLS connections have used their share of memory_max, and it refuses new ones";
    if (ev_is_active(&clients->listener.rest) || ev_is_active(&clients->internal.rest))
        return "it accepts no clients, for lack of descriptors or memory";
    return NULL;
}

void client_port_start(struct client_port *clients)
{
    each_listener(clients, listener_start);
    if (clients->tls.certificates)
        client_tls_sweep(&clients->tls, 0); /* the core learns of the certificate */
}

void client_port_stop(struct client_port *clients)
{
    each_listener(clients, listener_stop);
}

/* Notes how much of the client's input lay unread during a stall of the loop. The machine was
 * suspended for `suspended_ms` of that stall. TCP's clock omits that time, so it is added here. */
static void note_stall(struct connection *connection, uint64_t stall_ms, uint64_t suspended_ms)
{
    struct client_connection *client = client_of(connection);
    const size_t unread = net_unread(connection->fd);
    const bool stale = client->stale_bytes || client->stale_records;

    client->stall_ms = stale ? MAX(client->stall_ms, stall_ms) : stall_ms;
    client->stale_records = client->base.stream ? unread : 0;
    client->stale_bytes = connection->input.kept.size + unread - client->stale_records;
    if (client->stale_bytes || client->stale_records)
        client->last_age_ms = MIN(net_silent_ms(connection->fd), client->stall_ms) + suspended_ms;
}

void client_port_awake(struct client_port *clients, uint64_t now_ms)
{
    const struct connections *set = &clients->connections;
    uint64_t gap_ms = clients->awake_ms ? now_ms - clients->awake_ms : 0;
    const uint64_t before_ms = clients->suspended_ms;

    clients->awake_ms = now_ms;
    if (gap_ms < STALL_MS)
        return;
    clients->suspended_ms = clock_suspended_ms();
    each_listener(clients, listener_accept_waiting);
    for (uint32_t i = 0; i < set->slot_count; i++) {
        struct connection *connection = set->slots[i].connection;

        if (connection && connection->state == CONNECTION_OPEN)
            note_stall(connection, gap_ms, MAX(clients->suspended_ms, before_ms) - before_ms);
    }
}

void client_port_send(struct client_port *clients, uint64_t id, struct bytes bytes)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_send(connection, bytes);
}

void client_port_promise(struct client_port *clients, uint64_t id, size_t size)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_promise(connection, size);
}

void client_port_release_promise(struct client_port *clients, uint64_t id, size_t size)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_release_promise(connection, size);
}

void client_port_mark_authorised(struct client_port *clients, uint64_t id)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (!connection)
        return;
    stranger_remove(connection);
}

void client_port_close(struct client_port *clients, uint64_t id)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_close(connection);
}

void client_port_dismiss(struct client_port *clients, uint64_t id, const char *reason)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (!connection || connection->state != CONNECTION_OPEN)
        return;
    log_write(LOG_WARNING, "client-closed client=%s reason=\"%s\"",
              connection_name(connection).text, reason);
    connection_close(connection);
}

void client_port_pause(struct client_port *clients, uint64_t id)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_pause(connection);
}

void client_port_resume(struct client_port *clients, uint64_t id)
{
    struct connection *connection = connection_find(&clients->connections, id);

    if (connection)
        connection_resume(connection);
}

void client_port_fini(struct client_port *clients)
{
    each_listener(clients, listener_stop);
    connections_fini(&clients->connections);
    if (clients->tls.certificates)
        client_tls_fini(&clients->tls);
}
