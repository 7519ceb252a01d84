/* SPDX-License-Identifier: Apache-2.0
 *
 * A listening TCP socket. When descriptors run out, or its owner has no room, it rests for a
 * moment: the connection that cannot be accepted would wake the loop again at once. */
#pragma once

#include "proto/base/address.h"

#include <ev.h>

struct listener {
    struct ev_loop *loop;
    const char *name; /* in the log */
    void *owner;      /* for the functions below */
    int fd;
    ev_io ready;
    ev_timer rest;
    bool (*has_room)(struct listener *listener); /* NULL: always */
    void (*on_accept)(struct listener *listener, int fd, const struct address *address);
};

/* Binds and listens. The caller then sets the functions and calls listener_start. */
MUST_CHECK int listener_init(struct listener *listener, const char *name,
                             const struct address *address, struct ev_loop *loop);
void listener_start(struct listener *listener);
void listener_accept_waiting(struct listener *listener); /* the whole backlog, now */
void listener_stop(struct listener *listener);           /* accepts no more; frees the port */
