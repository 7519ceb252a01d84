/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's HTTP port: messages, paths, queries, conditions and JSON. It has no handle, so each
 * request that is admitted fails. A client gets the same answers whether its bytes arrive at once
 * or in pieces, and no memory stays behind. */
#include "proto/gateway/driver.h"

#include <stdlib.h>

/* NOLINTBEGIN(*-reserved-identifier,readability-identifier-naming,cert-dcl*) */
uint64_t __wrap_shoal_unix_ms(const struct shoal *shoal);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The Idempotency-Keys of the corpus stay new. */
uint64_t __wrap_shoal_unix_ms(const struct shoal *)
{
    return UINT64_C(0x01a300000000);
}
/* NOLINTEND(*-reserved-identifier,readability-identifier-naming,cert-dcl*) */

static bool open_tenant(struct gateway *, struct gateway_tenant *, const char *)
{
    return true;
}

static void close_tenant(struct gateway *, struct gateway_tenant *)
{
}

static bool flush(struct gateway_connection *connection)
{
    buffer_append(connection->socket, connection->output.data, connection->output.size);
    buffer_clear(&connection->output);
    return true;
}

static void hang_up(struct gateway_connection *)
{
}

static void serve(struct bytes input, size_t piece, struct buffer *answers)
{
    static const struct gateway_driver driver = {
        .open = open_tenant, .close = close_tenant, .flush = flush, .hang_up = hang_up};
    static const struct gateway_settings settings = {.hosts = "a, b", .connections_max = 1};
    struct gateway_connection *client;
    struct gateway gateway;

    gateway_init(&gateway, &settings, &driver);
    client = gateway_accept(&gateway, GATEWAY_HTTP, answers);
    for (size_t at = 0; at < input.size; at += piece) {
        buffer_append(&client->input, input.data + at, MIN(piece, input.size - at));
        gateway_received(client, piece);
        while (gateway_wake_us(&gateway) != UINT64_MAX)
            gateway_run(&gateway);
    }
    if (client->calls > 0 || (client->progress & GATEWAY_WORKING))
        abort();
    gateway_fini(&gateway);
    if (gateway.memory != 0)
        abort();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(buffer_fini) struct buffer whole = {0};
    CLEANUP(buffer_fini) struct buffer pieces = {0};

    serve(bytes_of(data, size), size, &whole);
    serve(bytes_of(data, size), 1 + size % 7, &pieces);
    /* The metrics show how many bytes wait. */
    if (!bytes_equal(buffer_bytes(&whole), buffer_bytes(&pieces)) &&
        !memmem(data, size, "metrics", 7))
        abort();
    return 0;
}
