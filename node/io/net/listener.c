/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/listener.h"

#include "node/io/log.h"
#include "node/io/loop/timer.h"
#include "node/io/net/net.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { ACCEPTS_PER_TURN = 64 };
static const double rest_s = 0.5;

static void pause_accepting(struct listener *listener, const char *why)
{
    log_write(LOG_WARNING, "accept-paused port=%s reason=\"%s\"", listener->name, why);
    ev_io_stop(listener->loop, &listener->ready);
    timer_start(listener->loop, &listener->rest, rest_s);
}

/* Returns true if it has accepted a connection, so that another one may be waiting. */
static bool accept_one(struct listener *listener)
{
    struct sockaddr_storage socket = {0};
    socklen_t size = sizeof(socket);
    struct address address;
    int fd;

    if (listener->has_room && !listener->has_room(listener)) {
        pause_accepting(listener, "no room for more connections");
        return false;
    }
    fd = accept4(listener->fd, (struct sockaddr *)&socket, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
    if (fd >= 0) {
        address = net_from_socket(&socket);
        listener->on_accept(listener, fd, &address);
        return true;
    }
    if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
        pause_accepting(listener, strerror(errno));
    return false; /* otherwise the backlog is empty */
}

static void on_ready(struct ev_loop *, ev_io *watcher, int)
{
    struct listener *listener = CONTAINER_OF(watcher, struct listener, ready);
    unsigned accepted = 0;

    while (accepted < ACCEPTS_PER_TURN && accept_one(listener))
        accepted++;
}

static void on_rested(struct ev_loop *loop, ev_timer *watcher, int)
{
    struct listener *listener = CONTAINER_OF(watcher, struct listener, rest);

    ev_io_start(loop, &listener->ready);
}

int listener_init(struct listener *listener, const char *name, const struct address *address,
                  struct ev_loop *loop)
{
    int fd = net_listen(address, SOCK_STREAM);

    *listener = (struct listener){.loop = loop, .name = name, .fd = fd};
    if (fd < 0)
        return fd;
    ev_io_init(&listener->ready, on_ready, fd, EV_READ);
    ev_init(&listener->rest, on_rested);
    return 0;
}

void listener_start(struct listener *listener)
{
    assert(listener->on_accept != NULL);
    ev_io_start(listener->loop, &listener->ready);
}

void listener_accept_waiting(struct listener *listener)
{
    unsigned accepted = 0;

    while (accepted < SOMAXCONN && ev_is_active(&listener->ready) && accept_one(listener))
        accepted++;
}

void listener_stop(struct listener *listener)
{
    if (listener->fd < 0)
        return;
    ev_io_stop(listener->loop, &listener->ready);
    ev_timer_stop(listener->loop, &listener->rest);
    (void)close(listener->fd);
    listener->fd = -1;
}
