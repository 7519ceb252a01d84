/* SPDX-License-Identifier: Apache-2.0
 *
 * One TCP connection on loopback for each client of the load generator. */
#include "tests/bench/compare/load.h"

#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { READ_SIZE = 128 << 10 };

static struct {
    int epoll, fds[CLIENTS];
    struct buffer inputs[CLIENTS];
} sockets;

void sockets_open(char **ports, unsigned count)
{
    sockets.epoll = epoll_create1(EPOLL_CLOEXEC);
    for (unsigned i = 0; i < CLIENTS; i++) {
        const char *port = ports[i % count];
        const struct sockaddr_in address = {.sin_family = AF_INET,
                                            .sin_port = htons((uint16_t)strtoul(port, NULL, 10)),
                                            .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
        struct epoll_event event = {.events = EPOLLIN, .data.u32 = i};
        const int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

        if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof(address)) < 0 ||
            setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
            epoll_ctl(sockets.epoll, EPOLL_CTL_ADD, fd, &event) < 0)
            err(EXIT_FAILURE, "connecting to port %s", port);
        sockets.fds[i] = fd;
    }
}

void sockets_send(unsigned client, const void *data, size_t size)
{
    if (send(sockets.fds[client], data, size, MSG_NOSIGNAL) != (ssize_t)size)
        err(EXIT_FAILURE, "sending a request");
}

void sockets_wait(void (*take)(unsigned client, struct buffer *input))
{
    struct epoll_event events[CLIENTS];
    const int wait_ms = transfers_wait_ms();
    const int count = epoll_wait(sockets.epoll, events, CLIENTS, wait_ms);

    if (count == 0 && wait_ms == SILENCE_MS)
        errx(EXIT_FAILURE, "the server does not answer");
    for (int i = 0; i < count; i++) {
        const unsigned client = events[i].data.u32;
        struct buffer *input = &sockets.inputs[client];
        ssize_t got;

        buffer_reserve(input, READ_SIZE);
        got = read(sockets.fds[client], input->data + input->size, READ_SIZE);
        if (got <= 0)
            errx(EXIT_FAILURE, "the server has closed a connection");
        input->size += (size_t)got;
        take(client, input);
    }
}
