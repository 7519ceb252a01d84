/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/io/socket.h"

#include "proto/client/shoal.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

const char *socket_reason(int error)
{
    switch (-error) {
    case ECONNREFUSED:
        return "refused the connection: nothing listens there";
    case ECONNRESET:
    case EPIPE:
        return "broke the connection";
    case ETIMEDOUT:
        return "did not answer";
    case EHOSTUNREACH:
    case ENETUNREACH:
        return "cannot be reached from here";
    case EMFILE:
    case ENFILE:
        return "could not be connected: too many open files here (see ulimit -n)";
    case EACCES:
    case EPERM:
        return "may not be connected from here";
    default:
        return "could not be connected";
    }
}

/* Splits "host:port" and "[v6]:port"; the text was checked by endpoint_address_valid. */
static void split(const char *address, char host[static SHOAL_NODE_SIZE], const char **ret_port)
{
    const char *colon = strrchr(address, ':');
    const bool brackets = address[0] == '[';
    const size_t size = (size_t)(colon - address) - (brackets ? 2 : 0);

    assert(size < SHOAL_NODE_SIZE);
    memcpy(host, address + brackets, size);
    host[size] = '\0';
    *ret_port = colon + 1;
}

static int dial(const struct addrinfo *at, int *ret_fd)
{
    const int one = 1;
    int fd;

    fd = socket(at->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, at->ai_protocol);
    if (fd < 0)
        return -errno;
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if (connect(fd, at->ai_addr, at->ai_addrlen) < 0 && errno != EINPROGRESS) {
        const int error = -errno;

        (void)close(fd);
        return error;
    }
    *ret_fd = fd;
    return 0;
}

static const char *resolve_reason(int error, bool numeric_only)
{
    if (numeric_only && error == EAI_NONAME)
        return "is a name, and names are not looked up (numeric_only)";
    if (error == EAI_AGAIN)
        return "is a name that cannot be resolved now: no name server answered";
    if (error == EAI_MEMORY)
        return "could not be resolved: out of memory";
    return "is a name that does not resolve: no such host";
}

int socket_dial(const struct socket_target *target, struct socket_dialled *ret_dialled)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICSERV |
                                               (target->numeric_only ? AI_NUMERICHOST : 0)};
    struct socket_dialled dialled = {.fd = -1, .reason = ""};
    char host[SHOAL_NODE_SIZE];
    struct addrinfo *all, *at;
    const char *port;
    int r;

    split(target->address, host, &port);
    r = getaddrinfo(host, port, &hints, &all);
    if (r) {
        dialled.reason = resolve_reason(r, target->numeric_only);
        *ret_dialled = dialled;
        return -EHOSTUNREACH;
    }
    for (at = all; at; at = at->ai_next)
        dialled.addresses++;
    at = all;
    assert(dialled.addresses > 0);
    for (unsigned i = 0; i < target->attempt % dialled.addresses; i++)
        at = at->ai_next;
    r = dial(at, &dialled.fd);
    freeaddrinfo(all);
    if (r < 0)
        dialled.reason = socket_reason(r);
    *ret_dialled = dialled;
    return r;
}

int socket_connected(int fd)
{
    int error = 0;
    socklen_t size = sizeof(error);

    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
        return -errno;
    return -error;
}
