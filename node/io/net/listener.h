/* SPDX-License-Identifier: Apache-2.0
 *
 * A listening TCP socket. When descriptors run out, or `has_room` returns false, it stops accepting
 * for half a second. Otherwise the waiting connection would wake the loop again and again. */
#pragma once

#include "proto/base/address.h"

#include <ev.h>

struct listener {
    struct ev_loop *loop;
    const char *name; /* names the port in the log */
    void *owner;      /* the callbacks find their own state through this */
    int fd;
    ev_io ready;
    ev_timer rest;
    bool (*has_room)(struct listener *listener); /* NULL if there is no limit */
    void (*on_accept)(struct listener *listener, int fd, const struct address *address);
};

/* Binds and listens. The caller then sets the callbacks and calls listener_start. */
MUST_CHECK int listener_init(struct listener *listener, const char *name,
                             const struct address *address, struct ev_loop *loop);
void listener_start(struct listener *listener);
/* Accepts all connections in the backlog now, without the usual limit for one turn. */
void listener_accept_waiting(struct listener *listener);
/* Closes the socket, which frees the port. */
void listener_stop(struct listener *listener);
