/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives the primary of Valkey or Kvrocks. A read is a GET. An update is a SET and a WAIT for one
 * replica, which are sent together and so take one round trip. */
#include "tests/bench/compare/load.h"

#include <err.h>
#include <stdlib.h>

_Static_assert(KEY_SIZE == 16 && VALUE_SIZE == 1000, "the commands below spell out these sizes");

static struct buffer commands;
static bool reads[CLIENTS];

static void append(const char *text)
{
    buffer_append(&commands, text, strlen(text));
}

static void open_redis(char **ports, unsigned count)
{
    if (count != 1)
        errx(EXIT_FAILURE, "give only the port of the primary");
    sockets_open(ports[0]);
}

static void send_redis(unsigned client, const struct operation *operation)
{
    if (operation->kind == OPERATION_CONDITIONAL)
        errx(EXIT_FAILURE, "the driver for Redis has no conditional writes");
    reads[client] = operation->kind == OPERATION_READ;
    buffer_clear(&commands);
    append(reads[client] ? "*2\r\n$3\r\nGET\r\n$16\r\n" : "*3\r\n$3\r\nSET\r\n$16\r\n");
    append(operation->key);
    append("\r\n");
    if (!reads[client]) {
        append("$1000\r\n");
        buffer_append(&commands, operation->value, VALUE_SIZE);
        append("\r\n*3\r\n$4\r\nWAIT\r\n$1\r\n1\r\n$1\r\n0\r\n");
    }
    sockets_send(client, commands.data, commands.size);
}

/* A good answer has a fixed beginning and a fixed size. WAIT answers with one digit. */
static void take_answer(unsigned client, struct buffer *input)
{
    const char *head = reads[client] ? "$1000\r\n" : "+OK\r\n:";
    const size_t size = strlen(head) + (reads[client] ? VALUE_SIZE : 1) + strlen("\r\n");

    if (memcmp(input->data, head, MIN(input->size, strlen(head))) != 0 || input->size > size)
        errx(EXIT_FAILURE, "a command failed: %.*s", (int)input->size, (const char *)input->data);
    if (input->size < size)
        return;
    buffer_clear(input);
    load_answered(client, 0);
}

static void wait_redis(void)
{
    sockets_wait(take_answer);
}

const struct driver redis_driver = {open_redis, send_redis, wait_redis};
