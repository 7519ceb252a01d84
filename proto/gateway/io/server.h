/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives the gateway's core with libev: listeners and signals (server.c), clients' sockets
 * (sockets.c), libshoal's handles (handles.c) and the certificate (certificate.c). */
#pragma once

#include "proto/gateway/driver.h"
#include "proto/gateway/serve.h"
#include "proto/io/tls.h"

#include <stdio.h>

#include <ev.h>

enum { LISTENERS_MAX = 8 };

struct listener {
    ev_io watcher;
    enum gateway_protocol_id protocol;
};

/* The handle of a tenant, or one that probes a node. */
struct handle {
    ev_io watcher;
    LIST_ENTRY(handle) link;
    struct shoal *shoal;
    struct gateway_tenant *tenant; /* NULL: the handle probes a node */
    bool readable;
};

#define SERVER_PLAIN_TEXT                                                                          \
    "so the clients' tokens would travel in plain text. Give it --serve-certificate-file, "        \
    "listen on 127.0.0.1, or, if you trust the network, add --accept tls"

struct server {
    struct gateway gateway;
    struct gateway_settings settings;
    const struct gateway_program *program;
    struct ev_loop *loop;
    bool failed;

    struct listener listeners[LISTENERS_MAX];
    unsigned listener_count;
    ev_prepare before_wait;
    ev_check after_wait;
    ev_timer wake, sweep;
    ev_signal signals[3];

    /* It listens beyond loopback without TLS, and the operator has not accepted that for tokens. */
    bool exposes_tokens;
    size_t memory_peak; /* the most memory in use since the heap was last trimmed */

    LIST_HEAD(, handle) handles;
    struct {
        /* How many nodes of this round of probes have not answered yet, require no token, and
         * require one. */
        unsigned waiting, open, guarded;
        uint64_t next_us;
        char failure[SHOAL_ERROR_SIZE];
        bool complained;
        bool other_cluster; /* a node of this round belongs to another cluster than before */
    } probe;

    struct tls_served certificate; /* its `context` is NULL if the gateway serves without TLS */
};

static inline struct server *server_of(struct gateway *gateway)
{
    return CONTAINER_OF(gateway, struct server, gateway);
}

/* Writes a line to the log. Returns false, so that a function that fails can return its result. */
bool server_log(const char *format, ...) __attribute__((format(printf, 1, 2)));
void server_stop(struct server *server);

void sockets_adopt(struct server *server, int fd, enum gateway_protocol_id protocol);
bool sockets_flush(struct gateway_connection *connection);
void sockets_hang_up(struct gateway_connection *connection);

bool handles_open(struct gateway *gateway, struct gateway_tenant *tenant, const char *token);
void handles_close(struct gateway *gateway, struct gateway_tenant *tenant);
bool handles_abandon(struct gateway_tenant *tenant, uint64_t id);
int handles_submit_urgent(struct shoal *shoal, const struct shoal_register_request *request,
                          uint64_t *ret_id);
void handles_hurry(struct gateway_tenant *tenant, uint64_t patience_us, uint64_t until_us);
void handles_note_expired(struct gateway_tenant *tenant, uint64_t timeout_ms, uint64_t now_us);
void handles_measure(struct gateway *gateway);
void handles_trim(struct server *server); /* frees the handles' large empty buffers */
/* Calls shoal_step for the handles that have work, and takes their replies. Returns the
 * milliseconds until a handle has more work, or -1 for never. */
int handles_step(struct server *server);
/* Opens one handle for each named node, to probe it. Logs the cause and returns false if that
 * fails. */
MUST_CHECK bool probes_open(struct server *server);
/* Pings the named nodes, if the next round of probes is due. */
void probes_send(struct server *server);
void probes_close(struct server *server);

/* Loads the certificate files. If they are unusable, it logs the cause, keeps any old certificate,
 * and returns false. */
bool certificate_load(struct server *server);
/* Loads the certificate again if its files have changed. */
void certificate_watch(struct server *server);
