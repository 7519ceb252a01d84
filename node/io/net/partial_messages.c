/* SPDX-License-Identifier: Apache-2.0
 *
 * Bounds the memory and the time that incomplete messages take. Each connection of a set could
 * begin a large message and never end it. */
#include "node/io/clock.h"
#include "node/io/log.h"
#include "node/io/net/connection.h"

#include <errno.h>
#include <inttypes.h>

enum {
    PARTIAL_MS = 30000,        /* A message that has begun must be complete within this time. */
    PARTIAL_BYTES_PER_MS = 32, /* It also gets the time that its size takes at this rate. */
    /* A closing connection ends if its peer takes no output for this long. */
    FLUSHING_MS = 30000,
    LINGERING_MS = 1000,
    STRANGER_TIMES = 1 << 16, /* An unauthenticated peer's bytes count this many times. */
};

static uint64_t age_ms(const struct connection *connection, uint64_t now_ms)
{
    uint64_t since_ms = connection->partial_since_ms;

    return since_ms > 0 && now_ms > since_ms ? now_ms - since_ms : 0;
}

/* Returns the connection whose incomplete message has the largest product of size and age. Age
 * counts because a healthy sender completes its message soon. */
static struct connection *worst_input_holder(const struct connections *set)
{
    uint64_t now_ms = clock_us() / 1000, most = 0;
    struct connection *found = NULL;

    for (uint32_t i = 0; i < set->slot_count; i++) {
        struct connection *connection = set->slots[i].connection;
        uint64_t held = connection ? connection->kept * (1 + age_ms(connection, now_ms)) : 0;

        if (connection && connection->stranger)
            held *= STRANGER_TIMES;
        if (held <= most)
            continue;
        most = held;
        found = connection;
    }
    return found;
}

void connection_count_kept(struct connection *connection)
{
    struct connections *set = connection->set;
    bool ended = connection->state == CONNECTION_ENDED;
    size_t now = ended || connection->granted > 0 ? 0 : connection->input.kept.capacity;

    assert(set->kept >= connection->kept);
    set->kept += now - connection->kept;
    connection->kept = now;
    while (!ended && set->kept_max > 0 && set->kept > set->kept_max) {
        struct connection *other = worst_input_holder(set);

        assert(other != NULL);
        if (other->kept == set->kept)
            return; /* a single connection may exceed the limit */
        log_write(LOG_WARNING,
                  "input-overflow kind=%s kept_bytes=%zu all_bytes=%zu ms=%" PRIu64 " address=%s"
                  " allowed_bytes=%zu reason=\"it does not complete its message, and too many "
                  "others are begun\"",
                  set->type->name, other->kept, set->kept, age_ms(other, clock_us() / 1000),
                  connection_name(other).text, set->kept_max);
        connection_end(other, ENOBUFS);
        input_fini(&other->input);
    }
}

static bool overdue(const struct connection *connection, uint64_t now)
{
    uint64_t allowed = PARTIAL_MS + connection->input.need / PARTIAL_BYTES_PER_MS;

    switch (connection->state) {
    case CONNECTION_OPEN:
        return connection->partial_since_ms > 0 && now > connection->partial_since_ms + allowed;
    case CONNECTION_FLUSHING:
        return now > connection->closing_since_ms + FLUSHING_MS;
    case CONNECTION_LINGERING:
        return now > connection->closing_since_ms + LINGERING_MS;
    case CONNECTION_DIALLING: /* has a timer of its own */
    case CONNECTION_ENDED:
        break;
    }
    return false;
}

static void sweep_buffer(const struct connections *set, struct buffer *buffer)
{
    if (buffer->size == 0 && buffer->capacity > STREAM_SWEPT_SIZE_MAX)
        buffer_fini(buffer);
    connections_shrink(set, buffer);
}

static void sweep_buffers(struct connection *connection)
{
    struct connections *set = connection->set;

    connection->stalled = !connection->taking && ev_is_active(&connection->writer);
    connection->taking = false;
    set->stalled += connection->stalled ? connection->counted : 0;
    sweep_buffer(set, &connection->output.queue);
    sweep_buffer(set, &connection->content.queue);
    sweep_buffer(set, &connection->input.kept);
    connection_count_kept(connection);
}

void connections_sweep(struct connections *set, uint64_t now)
{
    set->stalled = 0;
    for (uint32_t i = 0; i < set->slot_count; i++) {
        struct connection *connection = set->slots[i].connection;

        if (connection && overdue(connection, now))
            connection_end(connection, ETIMEDOUT);
        else if (connection)
            sweep_buffers(connection);
    }
}
