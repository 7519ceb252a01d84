/* SPDX-License-Identifier: Apache-2.0
 *
 * Load for a redis on loopback, like `shoal bench --mode update`. Each connection sends DEPTH SETs
 * of random keys and one WAIT 1, reads the replies, and begins again. Prints one line of JSON. With
 * VALUE_SIZE 0 it sends INCR instead of SET. redis-benchmark cannot mix two commands. With `get` it
 * sends only GETs, of keys that all have a value of that size.
 *
 *     redis_load PORT CONNECTIONS DEPTH KEYS VALUE_SIZE SECONDS [get] */
#include "deploy/tool/cli/histogram.h"
#include "proto/base/bytes.h"
#include "proto/base/prng.h"
#include "proto/client/shoal.h"

#include <arpa/inet.h>
#include <err.h>
#include <inttypes.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <unistd.h>

enum { CONNECTIONS_MAX = 256, VALUE_SIZE_MAX = 64 << 10, SILENCE_MS = 30000 };

struct client {
    int fd;
    uint64_t lines_due, sent_us;
};

static struct {
    uint64_t port, connections, depth, keys, value_size, seconds;
    bool gets;
    struct client clients[CONNECTIONS_MAX];
    struct prng prng;
    uint8_t value[VALUE_SIZE_MAX]; /* random letters, because some servers compress */
    struct buffer commands;
    struct histogram latencies;
} load;

static void send_commands(struct client *client)
{
    static const char wait[] = "*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n";
    struct buffer *commands = &load.commands;
    char head[128];

    buffer_clear(commands);
    for (uint64_t i = 0; i < load.depth && load.value_size == 0; i++) {
        (void)snprintf(head, sizeof(head), "*2\r\n$4\r\nINCR\r\n$16\r\nsum%013" PRIu64 "\r\n",
                       prng_below(&load.prng, load.keys));
        buffer_append(commands, head, strlen(head));
    }
    for (uint64_t i = 0; i < load.depth && load.gets; i++) {
        (void)snprintf(head, sizeof(head), "*2\r\n$3\r\nGET\r\n$16\r\nkey%013" PRIu64 "\r\n",
                       prng_below(&load.prng, load.keys));
        buffer_append(commands, head, strlen(head));
    }
    for (uint64_t i = 0; i < load.depth && load.value_size > 0 && !load.gets; i++) {
        (void)snprintf(head, sizeof(head),
                       "*3\r\n$3\r\nSET\r\n$16\r\nkey%013" PRIu64 "\r\n$%" PRIu64 "\r\n",
                       prng_below(&load.prng, load.keys), load.value_size);
        buffer_append(commands, head, strlen(head));
        buffer_append(commands, load.value, load.value_size);
        buffer_append(commands, "\r\n", 2);
    }
    if (!load.gets)
        buffer_append(commands, wait, strlen(wait));
    client->lines_due = load.gets ? 2 * load.depth : load.depth + 1;
    client->sent_us = shoal_now_us();
    if (write(client->fd, commands->data, commands->size) != (ssize_t)commands->size)
        err(EXIT_FAILURE, "write");
}

/* A value takes two lines, other replies one. Only errors and absent keys have a '-'. True: all
 * have come. */
static bool read_replies(struct client *client)
{
    static char replies[2 * VALUE_SIZE_MAX];
    const ssize_t got = read(client->fd, replies, sizeof(replies));

    if (got <= 0 || memchr(replies, '-', (size_t)got))
        errx(EXIT_FAILURE, "redis failed: %.*s", (int)MAX(got, 0), replies);
    for (const char *at = replies; (at = memchr(at, '\n', (size_t)(replies + got - at))); at++)
        client->lines_due--;
    return client->lines_due == 0;
}

static void start_client(struct client *client, int epoll)
{
    const struct sockaddr_in address = {.sin_family = AF_INET,
                                        .sin_port = htons((uint16_t)load.port),
                                        .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};

    client->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connect(client->fd, (const struct sockaddr *)&address, sizeof(address)) < 0 ||
        setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) < 0 ||
        epoll_ctl(epoll, EPOLL_CTL_ADD, client->fd, &event) < 0)
        err(EXIT_FAILURE, "connect");
    send_commands(client);
}

static void run(uint64_t end_us)
{
    const int epoll = epoll_create1(EPOLL_CLOEXEC);
    struct epoll_event events[CONNECTIONS_MAX];

    for (uint64_t i = 0; i < load.connections; i++)
        start_client(&load.clients[i], epoll);
    for (uint64_t active = load.connections; active > 0;) {
        const int count = epoll_wait(epoll, events, CONNECTIONS_MAX, SILENCE_MS);

        if (count == 0)
            errx(EXIT_FAILURE, "redis does not answer");
        for (int i = 0; i < count; i++) {
            struct client *client = events[i].data.ptr;

            if (!read_replies(client))
                continue;
            histogram_add(&load.latencies, shoal_now_us() - client->sent_us);
            if (shoal_now_us() < end_us)
                send_commands(client);
            else
                active--;
        }
    }
}

int main(int argc, char **argv)
{
    uint64_t *const numbers[] = {&load.port, &load.connections, &load.depth,
                                 &load.keys, &load.value_size,  &load.seconds};
    const uint64_t begun_us = shoal_now_us();
    uint64_t requests;

    load.gets = strcmp(argv[argc - 1], "get") == 0;
    argc -= load.gets;
    for (unsigned i = 0; argc == 1 + ARRAY_SIZE(numbers) && i < ARRAY_SIZE(numbers); i++)
        *numbers[i] = strtoull(argv[1 + i], NULL, 10);
    if (load.keys == 0 || load.connections > CONNECTIONS_MAX || load.value_size > VALUE_SIZE_MAX)
        errx(EXIT_FAILURE,
             "usage: redis_load PORT CONNECTIONS DEPTH KEYS VALUE_SIZE SECONDS [get]");
    load.prng.state = begun_us;
    for (uint64_t i = 0; i < load.value_size; i++)
        load.value[i] = (uint8_t)('A' + prng_below(&load.prng, 'z' - 'A'));
    run(begun_us + load.seconds * 1000000);
    requests = load.latencies.count * load.depth;
    printf("{\"requests\": %" PRIu64 ", \"per_second\": %" PRIu64 ", \"p50_us\": %" PRIu64
           ", \"p99_us\": %" PRIu64 ", \"p999_us\": %" PRIu64 "}\n",
           requests, requests * 1000000 / (shoal_now_us() - begun_us),
           histogram_quantile(&load.latencies, 500), histogram_quantile(&load.latencies, 990),
           histogram_quantile(&load.latencies, 999));
    return EXIT_SUCCESS;
}
