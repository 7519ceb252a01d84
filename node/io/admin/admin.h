/* SPDX-License-Identifier: Apache-2.0
 *
 * The admin port is a read-only HTTP/1.1 server for the dashboard, /metrics, the probes and /status
 * (deploy/manual/operate/monitoring.md). It sees the node only through the snapshots that its
 * admin_source provides. If a new snapshot takes longer than ADMIN_WAIT_MS, it shows the previous
 * one.
 *
 * A connection carries one request and lives for five seconds at most. When all slots are taken the
 * oldest connection is closed, so one client cannot lock others out.
 *
 * With TLS, the first byte of a connection tells it from plain text. The probes answer with and
 * without TLS. They need no client certificate, because a kubelet has none. */
#pragma once

#include "node/io/admin/host.h"
#include "node/io/net/listener.h"
#include "node/io/tls/certificates.h"
#include "node/node.h"

#include <ev.h>

enum { ADMIN_CONNECTIONS_MAX = 32, ADMIN_WAIT_MS = 100 };

struct admin;

/* The dashboard's HTML page, which dashboard/embed.py generates. */
extern const struct bytes admin_page;

/* Flags for what a snapshot holds in addition to the metrics. */
enum { ADMIN_STATUS = 1, ADMIN_DASHBOARD = 2 };

/* Supplies the pages. Its functions run on the server's loop, and must not block. */
struct admin_source {
    struct admin
        *admin; /* admin_init sets this, so that the source can call admin_snapshot_ready */
    /* Requests a new snapshot, and returns the number with which admin_snapshot_ready will announce
     * it. 0 means that there is no need to wait. */
    uint64_t (*ask)(struct admin_source *source, unsigned extras);
    /* The remaining callbacks each serve one page. The three probes return whether they pass, and
     * otherwise give a reason. The others append the page's text. */
    void (*metrics)(struct admin_source *source, struct buffer *text);
    bool (*ready)(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE]);
    bool (*caught_up)(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE]);
    bool (*warmed_up)(struct admin_source *source, char ret_why[static NODE_ERROR_SIZE]);
    void (*status)(struct admin_source *source, struct buffer *json);
    void (*dashboard)(struct admin_source *source, struct buffer *json);
};

struct admin_connection {
    struct admin *admin;
    int fd; /* -1: free */
    struct address address;
    uint64_t number;
    bool asked, finished; /* the request has arrived; the answer has been sent completely */
    struct http_request request;
    bool heard, shaken;     /* its first byte has arrived; its handshake is complete */
    struct tls_stream *tls; /* NULL: plain text */
    uint64_t awaited;       /* the number of the snapshot that the answer waits for, or 0 */
    struct buffer input, output;
    size_t sent;
    ev_io reader, writer;
    ev_timer deadline, patience;
};

struct admin {
    struct ev_loop *loop;
    struct admin_source *source;       /* owned by the caller */
    const struct node_config *config;  /* owned by the caller */
    struct certificates *certificates; /* the caller sets this before admin_start if TLS is on */
    bool loopback;
    struct listener listener;
    uint64_t accepted;
    struct admin_connection connections[ADMIN_CONNECTIONS_MAX];
};

/* Returns 0, or -errno if it cannot listen at the address. */
MUST_CHECK int admin_init(struct admin *admin, const struct address *address,
                          const struct node_config *config, struct ev_loop *loop,
                          struct admin_source *source);
void admin_start(struct admin *admin);
/* Announces that all snapshots up to this number are ready. */
void admin_snapshot_ready(struct admin *admin, uint64_t snapshot);
void admin_fini(struct admin *admin);
