/* SPDX-License-Identifier: Apache-2.0
 *
 * The client port: connections that carry unframed MessagePack-RPC
 * (deploy/manual/reference/client-protocol.md). Calls for a client that is gone do nothing.
 *
 * All connections together have these limits, which are lower when memory is short:
 *
 * - Unread answers may take half of `inflight_bytes_max`. Beyond half of that, 64 KiB pause a
 *   connection. Beyond all of it, the connection with the most is closed.
 * - Incomplete requests may take as much; grants.c and partial_messages.c enforce that.
 * - A connection beyond `connections_max` gets `overloaded` and is closed. If tokens are required,
 *   the oldest connection without one is closed instead.
 * - A half-closed client that reads nothing for 30 s is closed.
 * - TLS has limits of its own: node/io/tls/client_tls.h. */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/net/connection.h"
#include "node/io/net/listener.h"
#include "node/io/tls/client_tls.h"

#include <sys/queue.h>

enum { CLIENTS_SURPLUS_MAX = 64 };

struct clients_options {
    unsigned connections_max;
    /* This many further connections are accepted, only to be refused. Any others wait in the
     * backlog. */
    unsigned surplus_max;
    uint64_t unsent_bytes_max; /* for all clients: unread answers, and incomplete requests */
    struct certificates *certificates; /* the caller's; NULL: TLS is off */
};

struct client_port {
    struct connections connections;
    TAILQ_HEAD(, client_connection) strangers; /* not yet authorised, oldest first */
    struct listener listener;
    struct listener internal; /* of listen_internal; without that, its `loop` is NULL */
    struct client_tls tls;
    struct feed *feed;
    unsigned connections_max, surplus_max;
    uint64_t awake_ms;     /* when client_port_awake was last called */
    uint64_t suspended_ms; /* clock_suspended_ms at the last stall */
    uint64_t unsent_bytes_max;
};

/* Binds and listens; accepts from client_port_start on. After a failure, do not call
 * client_port_fini. */
MUST_CHECK int client_port_init(struct client_port *clients, const struct address *address,
                                const struct clients_options *options,
                                struct transfer_queue *transfers, struct feed *feed);
/* Opens the second port. Its clients share all limits with those of the first. */
MUST_CHECK int client_port_add_internal(struct client_port *clients, const struct address *address);
/* Takes new limits. Connections that are being served stay, even if they are too many now. */
void client_port_take_options(struct client_port *clients, const struct clients_options *options);
/* Bounds unread answers and incomplete requests, but not above `unsent_bytes_max`. */
void client_port_limit(struct client_port *clients, uint64_t unsent_bytes, uint64_t partial_bytes);
/* Ends overdue connections. Call it twice a second. */
void client_port_sweep(struct client_port *clients, uint64_t now_ms);
/* Why a new client would be turned away now, as a constant text. NULL: it would be served. */
const char *client_port_refusal(const struct client_port *clients);
void client_port_start(struct client_port *clients);
void client_port_stop(struct client_port *clients); /* accepts no more */
/* The loop calls this before and after it reads from sockets. After a long gap between two calls
 * the requests that have arrived meanwhile are fed with `waited_ms`, which counts against their
 * deadlines. */
void client_port_awake(struct client_port *clients, uint64_t now_ms);

void client_port_send(struct client_port *clients, uint64_t id, struct bytes bytes);
/* See connection_promise in connection.h. */
void client_port_promise(struct client_port *clients, uint64_t id, size_t size);
void client_port_promised(struct client_port *clients, uint64_t id, size_t size);
/* The client is authorised, and is never closed to make room. */
void client_port_known(struct client_port *clients, uint64_t id);
void client_port_close(struct client_port *clients, uint64_t id);
/* Closes the connection too, and logs the reason, because the client cannot be told. */
void client_port_dismiss(struct client_port *clients, uint64_t id, const char *reason);
void client_port_pause(struct client_port *clients, uint64_t id);
void client_port_resume(struct client_port *clients, uint64_t id);
void client_port_fini(struct client_port *clients);
