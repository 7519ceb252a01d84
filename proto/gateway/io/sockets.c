/* SPDX-License-Identifier: Apache-2.0
 *
 * The sockets of clients, with or without TLS. */
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/gateway/io/server.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>

enum { READ_SIZE = 64 << 10, TIGHT_READ_SIZE = 4 << 10, KEEPALIVE_S = 120 };
enum { CHUNK_SIZE = 256 << 10 };

/* A piece of output that waits until `wire` is empty. One large buffer would have to be copied as
 * it grows, and could not be freed before all of it is sent. */
struct chunk {
    STAILQ_ENTRY(chunk) link;
    struct buffer bytes;
    size_t sealed; /* with TLS: how many of the bytes were encrypted into `wire` */
};

struct client_socket {
    ev_io watcher;
    struct gateway_connection *connection;
    struct tls_stream *tls;
    /* With TLS, `greeted` says that the client's first bytes have arrived, and `shaking` that the
     * handshake is not complete. */
    bool greeted, shaking;
    bool shut; /* the end of the stream was sent */
    struct buffer wire;
    size_t sent; /* how many bytes of `wire` were sent */
    STAILQ_HEAD(, chunk) chunks;
    size_t chunks_size;
};

static void push_chunk(struct client_socket *socket)
{
    struct chunk *chunk = mem_alloc(sizeof(*chunk));

    chunk->bytes = socket->connection->output;
    socket->connection->output = (struct buffer){0};
    socket->chunks_size += chunk->bytes.size;
    STAILQ_INSERT_TAIL(&socket->chunks, chunk, link);
}

/* Removes the first chunk, and returns its buffer, which the caller must free. */
static struct buffer pop_chunk(struct client_socket *socket)
{
    CLEANUP(mem_freep) struct chunk *chunk = STAILQ_FIRST(&socket->chunks);

    STAILQ_REMOVE_HEAD(&socket->chunks, link);
    socket->chunks_size -= chunk->bytes.size;
    return chunk->bytes;
}

static void drop_chunks(struct client_socket *socket)
{
    while (!STAILQ_EMPTY(&socket->chunks))
        mem_free(pop_chunk(socket).data);
}

/* Discards the TLS state and the output, and has the connection closed. An alert or error message
 * that is in `wire` already is still sent. */
static void give_up_tls(struct client_socket *socket)
{
    tls_free(TAKE(socket->tls));
    drop_chunks(socket);
    buffer_clear(&socket->connection->output);
    socket->connection->progress = GATEWAY_CLOSE;
}

static void take_records(struct client_socket *socket, struct bytes arrived)
{
    struct gateway_connection *connection = socket->connection;
    struct server *server = server_of(connection->gateway);
    int r = 0;

    if (!socket->greeted && !tls_begins(arrived)) {
        text_append(&socket->wire, connection->protocol->needs_tls);
        give_up_tls(socket);
        return;
    }
    socket->greeted = true;
    if (socket->shaking)
        r = tls_handshake(socket->tls, &arrived, &socket->wire);
    if (socket->shaking && r == 0)
        tls_names_note(&server->certificate.names, server->certificate.context, socket->tls,
                       socket->watcher.fd);
    socket->shaking = r != 0;
    if (r == 0)
        r = tls_open(socket->tls, arrived, &connection->input, &socket->wire);
    if (r == TLS_E_CLOSED)
        connection->input_ended = true;
    else if (r == TLS_E_FAILED)
        give_up_tls(socket);
}

static bool is_transient(int error)
{
    return error == EAGAIN || error == EINTR;
}

static void on_socket(struct ev_loop *, ev_io *watcher, int events)
{
    static uint8_t data[READ_SIZE];
    struct client_socket *socket = CONTAINER_OF(watcher, struct client_socket, watcher);
    struct gateway_connection *connection = socket->connection;
    /* Read less while memory is tight, because thousands of sockets may be read before their
     * protocols can ask for room. */
    const size_t room = connection->held < READ_SIZE && gateway_memory_is_tight(connection->gateway)
                            ? TIGHT_READ_SIZE
                            : READ_SIZE;
    const ssize_t size = events & EV_READ ? recv(watcher->fd, data, room, 0) : -1;
    const bool is_broken = size < 0 && (events & EV_READ) && !is_transient(errno);

    if (size > 0 && socket->tls)
        take_records(socket, bytes_of(data, (size_t)size));
    else if (size > 0)
        buffer_append(&connection->input, data, (size_t)size);
    else if (size == 0 || (is_broken && connection->protocol->finishes_input))
        connection->input_ended = true;
    else if (is_broken)
        gateway_hang_up(connection);
    gateway_received(connection, (size_t)MAX(size, 0));
}

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value));
}

void sockets_adopt(struct server *server, int fd, enum gateway_protocol_id protocol)
{
    struct client_socket *socket = mem_alloc(sizeof(*socket));
    const char *refusal = gateway_protocol(protocol)->refusal;

    STAILQ_INIT(&socket->chunks);
    socket->connection = gateway_accept(&server->gateway, protocol, socket);
    if (!socket->connection) {
        char request[4096];

        /* Unread input would make the kernel reset the connection, and drop the refusal. */
        (void)recv(fd, request, sizeof(request), 0);
        if (!server->certificate.context)
            (void)send(fd, refusal, strlen(refusal), MSG_NOSIGNAL);
        (void)close(fd);
        mem_free(socket);
        return;
    }
    set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    set_option(fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    set_option(fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S);
    ev_io_init(&socket->watcher, on_socket, fd, EV_READ);
    ev_io_start(server->loop, &socket->watcher);
    if (!server->certificate.context)
        return;
    socket->connection->encrypted = socket->shaking = true;
    socket->tls = tls_accept(server->certificate.context, false);
    if (!socket->tls)
        gateway_hang_up(socket->connection);
}

/* Encrypts the next piece of the output. Working in pieces keeps a large answer from being in
 * memory twice. */
static bool seal_next(struct client_socket *socket)
{
    struct chunk *chunk;
    size_t size;

    if (STAILQ_EMPTY(&socket->chunks) && socket->connection->output.size > 0)
        push_chunk(socket);
    chunk = STAILQ_FIRST(&socket->chunks);
    if (!chunk) {
        if (socket->connection->progress & GATEWAY_CLOSE)
            tls_close(socket->tls, &socket->wire);
        return true;
    }
    size = MIN(chunk->bytes.size - chunk->sealed, CHUNK_SIZE);
    if (tls_seal(socket->tls, bytes_of(chunk->bytes.data + chunk->sealed, size), &socket->wire) !=
        0)
        return false;
    chunk->sealed += size;
    if (chunk->sealed == chunk->bytes.size)
        mem_free(pop_chunk(socket).data);
    return true;
}

/* Moves output to `wire` when that is empty, so that no bytes are ever shifted. */
static bool fill_wire(struct client_socket *socket)
{
    struct gateway_connection *connection = socket->connection;

    buffer_fini(&socket->wire);
    socket->sent = 0;
    if (connection->encrypted && socket->tls && !socket->shaking)
        return seal_next(socket);
    if (connection->encrypted) {
        buffer_clear(&connection->output);
    } else if (!STAILQ_EMPTY(&socket->chunks)) {
        socket->wire = pop_chunk(socket);
    } else {
        socket->wire = connection->output;
        connection->output = (struct buffer){0};
    }
    return true;
}

static bool send_wire(struct client_socket *socket)
{
    for (;;) {
        ssize_t size;

        if (socket->sent == socket->wire.size && !fill_wire(socket))
            return false;
        if (socket->wire.size == 0)
            return true;
        size = send(socket->watcher.fd, socket->wire.data + socket->sent,
                    socket->wire.size - socket->sent, MSG_NOSIGNAL);
        if (size < 0 && (is_transient(errno) || !socket->connection->protocol->finishes_input))
            return is_transient(errno);
        /* The client has left, so its output is discarded. The connection stays open, because the
         * kernel still delivers the requests that the client had sent. */
        if (size < 0)
            size = (ssize_t)(socket->wire.size - socket->sent);
        socket->sent += (size_t)size;
        gateway_sent(socket->connection, (size_t)size);
    }
}

bool sockets_flush(struct gateway_connection *connection)
{
    struct ev_loop *loop = server_of(connection->gateway)->loop;
    struct client_socket *socket = connection->socket;
    int events;

    if (!send_wire(socket))
        return false;
    if (connection->output.size >= CHUNK_SIZE)
        push_chunk(socket);
    connection->unsent = socket->wire.size + socket->chunks_size;
    if ((connection->progress & GATEWAY_CLOSE) && connection->unsent == 0) {
        if (connection->input_ended || (!socket->shut && shutdown(socket->watcher.fd, SHUT_WR) < 0))
            return false;
        socket->shut = true;
    } else if (socket->shaking && connection->progress == 0) {
        connection->progress = GATEWAY_PARTIAL; /* a handshake has the deadline of a request */
    }
    events = (gateway_wants_input(connection) ? EV_READ : 0) | (connection->unsent ? EV_WRITE : 0);
    if (events != (socket->watcher.events & (EV_READ | EV_WRITE))) {
        ev_io_stop(loop, &socket->watcher);
        ev_io_modify(&socket->watcher, events);
        if (events)
            ev_io_start(loop, &socket->watcher);
    }
    return true;
}

void sockets_hang_up(struct gateway_connection *connection)
{
    struct client_socket *socket = TAKE(connection->socket);

    ev_io_stop(server_of(connection->gateway)->loop, &socket->watcher);
    (void)close(socket->watcher.fd);
    tls_free(socket->tls);
    drop_chunks(socket);
    buffer_fini(&socket->wire);
    mem_free(socket);
}
