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
    struct gateway_tenant *tenant; /* NULL: it probes */
    bool readable;
};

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

    size_t memory_peak; /* since the heap was last trimmed */

    LIST_HEAD(, handle) handles;
    struct {
        /* nodes in this round: not yet answered, without tokens, with tokens */
        unsigned waiting, open, guarded;
        uint64_t next_us;
        char failure[SHOAL_ERROR_SIZE];
        bool complained;
    } probe;

    struct tls_served certificate; /* without a context: plain text */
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
void handles_measure(struct gateway *gateway);
void handles_trim(struct server *server); /* frees the buffers that they do not use now */
/* Steps the handles that have work. Returns the milliseconds until one has more; -1: never. */
int handles_step(struct server *server);
MUST_CHECK bool probes_open(struct server *server); /* false: the cause was printed */
void probes_send(struct server *server);            /* if a round is due */
void probes_close(struct server *server);

/* False: the cause was printed, and the old certificate stays in use. */
bool certificate_load(struct server *server);
void certificate_watch(struct server *server); /* loads it if its files have changed */
