/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/footprint.h"

enum { KEPT_SIZE_MAX = 128 << 10 };

size_t client_footprint(const struct client *client)
{
    const struct pending_table *table = &client->pending;
    const struct endpoints *endpoints = &client->endpoints;
    size_t size = table->capacity * sizeof(*table->at) + table->bytes + table->reply_bytes;

    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct link *links = endpoints->at[i].links;

        for (unsigned lane = 0; links && lane < endpoints->lanes; lane++)
            size += links[lane].in.capacity + links[lane].out.capacity;
    }
    return size;
}

static void trim(struct buffer *buffer)
{
    if (buffer->size == 0 && buffer->capacity > KEPT_SIZE_MAX)
        buffer_fini(buffer);
}

void client_trim(struct client *client)
{
    const struct endpoints *endpoints = &client->endpoints;

    pending_trim(&client->pending);
    for (unsigned i = 0; i < endpoints->count; i++) {
        struct link *links = endpoints->at[i].links;

        for (unsigned lane = 0; links && lane < endpoints->lanes; lane++) {
            trim(&links[lane].in);
            trim(&links[lane].out);
        }
    }
}
