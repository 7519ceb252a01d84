/* SPDX-License-Identifier: Apache-2.0
 *
 * Bounds the output that waits for all connections of a set together. */
#include "node/io/log.h"
#include "node/io/net/connection.h"

#include <errno.h>

enum { STALLED_TIMES = 64 }; /* A stalled connection's bytes count this many times. */

static bool is_stalled(const struct connection *connection)
{
    return connection->stalled && !connection->taking;
}

static size_t weight(const struct connection *connection)
{
    return connection->counted * (is_stalled(connection) ? STALLED_TIMES : 1);
}

static size_t oversized_rest(struct connections *set)
{
    const struct connection *connection = connection_find(set, set->oversized_id);

    return connection && !is_stalled(connection) ? MIN(connection->counted, set->oversized) : 0;
}

void connection_note_oversized(struct connection *connection, size_t size)
{
    struct connections *set = connection->set;

    if (oversized_rest(set) >= size)
        return;
    set->oversized_id = connection->id;
    set->oversized = size;
}

static struct connection *worst_output_holder(const struct connections *set)
{
    struct connection *most = NULL;

    for (uint32_t i = 0; i < set->slot_count; i++) {
        struct connection *connection = set->slots[i].connection;

        if (connection && (!most || weight(connection) > weight(most)))
            most = connection;
    }
    assert(most && most->counted > 0);
    return most;
}

/* Brings the unsent output back below its limit at once, because the end of the turn may be far
 * off. It first tries to send to the connection that holds the most, and closes it if its socket is
 * full. */
void connections_limit_unsent(struct connections *set)
{
    while (set->unsent > set->unsent_max && set->unsent - oversized_rest(set) > set->unsent_max) {
        struct connection *connection = worst_output_holder(set);

        if (connection_queued(connection) > 0 && !ev_is_active(&connection->writer)) {
            transfer_queue_send_alone(connection);
            continue;
        }
        log_write(
            LOG_WARNING,
            "output-overflow kind=%s unsent_bytes=%zu all_bytes=%zu address=%s allowed_bytes=%zu "
            "reason=\"it has the most unread answers, and the node holds too many\"",
            set->type->name, connection->counted, set->unsent, connection_name(connection).text,
            set->unsent_max);
        connection_end(connection, ENOBUFS);
        output_fini(&connection->content);
        output_fini(&connection->output);
    }
}
