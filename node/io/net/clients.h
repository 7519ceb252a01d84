/* SPDX-License-Identifier: Apache-2.0
 *
 * The client port: connections that carry unframed MessagePack-RPC (PROTOCOL.md, "Clients").
 * Calls for a client that is gone do nothing. */
#pragma once

#include "node/io/feed.h"
#include "node/io/net/connection.h"
#include "node/io/net/listener.h"

enum { CLIENTS_SURPLUS_MAX = 64 };

struct clients_options {
    unsigned connections_max;
    unsigned surplus_max;      /* beyond it so many are let in to be told so; the rest waits */
    uint64_t unsent_bytes_max; /* answers that wait for all clients together; requests begun */
};

/* Its place among the strangers, who form a ring in the order in which they came. */
struct stranger {
    struct stranger *before, *after;
};

struct clients {
    struct connections connections;
    struct stranger strangers; /* the ring's end */
    struct listener listener;
    struct feed *feed;
    unsigned connections_max, surplus_max;
    uint64_t awake_ms; /* of the last clients_awake */
};

/* Binds and listens; accepts from clients_start on. After a failure clients_fini is not due. */
MUST_CHECK int clients_init(struct clients *clients, const struct address *address,
                            const struct clients_options *options, struct ev_loop *loop,
                            struct feed *feed);
void clients_start(struct clients *clients);
void clients_stop(struct clients *clients); /* accepts no more */
/* The loop calls this before and after it reads from sockets. After a long gap between two calls
 * the requests that have arrived meanwhile are fed with `waited_ms` (R-deadline). */
void clients_awake(struct clients *clients, uint64_t now_ms);

void clients_send(struct clients *clients, uint64_t id, struct bytes bytes);
/* What connection.h says of promises. */
void clients_promise(struct clients *clients, uint64_t id, size_t size);
void clients_promised(struct clients *clients, uint64_t id, size_t size);
/* It is no stranger, who makes room when there are too many. */
void clients_known(struct clients *clients, uint64_t id);
void clients_close(struct clients *clients, uint64_t id);
void clients_pause(struct clients *clients, uint64_t id);
void clients_resume(struct clients *clients, uint64_t id);
void clients_fini(struct clients *clients);
