/* SPDX-License-Identifier: Apache-2.0
 *
 * The client port: connections that carry unframed MessagePack-RPC
 * (deploy/manual/reference/client-protocol.md). Calls for a client that is gone do nothing.
 *
 * The port enforces these limits on all its connections together. They are lower when memory is
 * short.
 *
 * - Unread answers may take half of `inflight_bytes_max`. When half of that limit is used, the node
 *   stops reading from each connection that has 64 KiB unread. When all of it is used, the node
 *   closes the connection that has the most.
 * - Incomplete requests have a limit of the same size (grants.c and partial_messages.c).
 * - A connection beyond `connections_max` gets `overloaded` and is closed. If tokens are required,
 *   the oldest connection without one is closed instead.
 * - A half-closed client that reads nothing for 30 s is closed.
 * - TLS has limits of its own (node/io/tls/client_tls.h). */
#pragma once

#include "node/io/loop/feed.h"
#include "node/io/net/connection.h"
#include "node/io/net/listener.h"
#include "node/io/tls/client_tls.h"

#include <sys/queue.h>

enum { CLIENTS_SURPLUS_MAX = 64 };

struct clients_options {
    unsigned connections_max;
    unsigned node_connections_max; /* that of all loops together, for error messages */
    /* The port accepts this many connections beyond `connections_max`, only to send them an error.
     * Further ones wait in the kernel's backlog. */
    unsigned surplus_max;
    /* The limit on the unread answers of all clients. Their incomplete requests have the same
     * limit. */
    uint64_t unsent_bytes_max;
    struct certificates *certificates; /* owned by the caller; NULL if TLS is off */
};

struct client_port {
    struct connections connections;
    TAILQ_HEAD(, client_connection) strangers; /* not yet authorised, oldest first */
    struct listener listener;
    struct listener internal; /* for listen_internal; its `loop` is NULL if that is not set */
    struct client_tls tls;
    struct feed *feed;
    unsigned connections_max, node_connections_max, surplus_max;
    /* When a client was last refused because of `connections_max`, and for lack of memory for TLS.
     * These are times like `awake_ms`, or 0 for never. */
    uint64_t refused_ms, tls_refused_ms;
    uint64_t awake_ms;     /* when client_port_awake was last called */
    uint64_t suspended_ms; /* the result of clock_suspended_ms when the loop last stalled */
    uint64_t unsent_bytes_max;
};

/* Binds the port and listens. Connections are accepted only after client_port_start. If this fails,
 * do not call client_port_fini. */
MUST_CHECK int client_port_init(struct client_port *clients, const struct address *address,
                                const struct clients_options *options,
                                struct transfer_queue *transfers, struct feed *feed);
/* Also listens at the address of `listen_internal`. The clients of both ports share all limits. */
MUST_CHECK int client_port_add_internal(struct client_port *clients, const struct address *address);
/* Applies new limits. Existing connections stay open, even if they exceed the new limit. */
void client_port_take_options(struct client_port *clients, const struct clients_options *options);
/* Sets the limits on unread answers and on incomplete requests. Neither becomes higher than
 * `unsent_bytes_max`. */
void client_port_limit(struct client_port *clients, uint64_t unsent_bytes, uint64_t partial_bytes);
/* Ends overdue connections. Call it twice a second. */
void client_port_sweep(struct client_port *clients, uint64_t now_ms);
/* Returns the reason for which a new client would be refused now, as a constant string. Returns
 * NULL if it would be served. */
const char *client_port_refusal(const struct client_port *clients);
void client_port_start(struct client_port *clients);
/* Closes the listening sockets. Existing connections stay open. */
void client_port_stop(struct client_port *clients);
/* Detects that the loop has stalled. The loop calls this before and after it reads from sockets. If
 * the gap between two calls is long, the requests that arrived during the gap get that time as
 * their `waited_ms`, which counts against their deadlines. */
void client_port_awake(struct client_port *clients, uint64_t now_ms);

void client_port_send(struct client_port *clients, uint64_t id, struct bytes bytes);
/* These call connection_promise and connection_release_promise (connection.h) for the client `id`.
 */
void client_port_promise(struct client_port *clients, uint64_t id, size_t size);
void client_port_release_promise(struct client_port *clients, uint64_t id, size_t size);
/* Marks the client as authorised. From now on it is never closed to make room for another one. */
void client_port_mark_authorised(struct client_port *clients, uint64_t id);
void client_port_close(struct client_port *clients, uint64_t id);
/* Closes the connection like client_port_close. It also logs the reason, because the client cannot
 * be told. */
void client_port_dismiss(struct client_port *clients, uint64_t id, const char *reason);
void client_port_pause(struct client_port *clients, uint64_t id);
void client_port_resume(struct client_port *clients, uint64_t id);
void client_port_fini(struct client_port *clients);
