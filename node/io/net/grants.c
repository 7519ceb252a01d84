/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets only a few large messages arrive at a time when memory is short. Such a message is read only
 * after its whole size has been reserved, and that reservation is called a *grant*. The other
 * messages wait in their sockets, so many healthy senders are slowed down instead of closed.
 *
 * A connection with a grant has a buffer for its whole message, which counts in `granted` instead
 * of `kept`. One that falls silent loses its grant, and partial_messages.c may then end it. */
#include "node/io/clock.h"
#include "node/io/net/connection.h"
#include "node/io/net/net.h"

#include <string.h>

enum {
    SMALL_SIZE = 16 << 10, /* a message that lacks at most this much needs no grant */
    /* A message's buffer gets this much extra room, for the options that follow a large value and
     * for any further bytes of the last read. */
    TAIL_SIZE = 8 << 10,
    /* A connection keeps its grant while it sends this many bytes within PATIENCE_MS. */
    PROGRESS_SIZE = 4 << 10,
    /* This timeout halves with each revoked grant, and doubles again with each completed
     * message. */
    PATIENCE_MS = 1024,
    HALVINGS_MAX = 4, /* the limit on those halvings */
    CHECK_MS = 10,
};

/* The first grant may exceed the limit, so that a message of any size can arrive. */
static bool has_room(const struct connections *set, const struct connection *connection)
{
    if (set->granted == 0)
        return set->intake > 0;
    return set->granted + connection->input.need <= MIN((uint64_t)set->granted_max, set->intake);
}

static bool needs_grant(const struct connections *set, size_t size)
{
    return connections_buffer_much_input(set, size) ||
           set->granted + set->kept + size > set->intake;
}

static void grant(struct connection *connection)
{
    struct connections *set = connection->set;
    struct buffer *kept = &connection->input.kept;

    assert(connection->input.need > kept->size);
    set->granted += connection->input.need - connection->granted;
    connection->granted = connection->input.need;
    if (kept->capacity < connection->input.need)
        buffer_reserve(kept, connection->input.need + TAIL_SIZE - kept->size);
    connection->progress_size = kept->size;
    connection->progress_ms = clock_us() / 1000;
}

void connection_ask_grant(struct connection *connection, bool blocked)
{
    struct connections *set = connection->set;
    const struct input *input = &connection->input;
    const size_t missing = input->need - MIN(input->need, input->kept.size);

    if (connection->granted > 0) {
        if (missing > 0 && (input->need > connection->granted ||
                            input->kept.size >= connection->progress_size + PROGRESS_SIZE))
            grant(connection);
        return;
    }
    if (blocked || connection->stranger || missing <= SMALL_SIZE || !needs_grant(set, input->need))
        return;
    if (set->waiting.count == 0 && has_room(set, connection)) {
        grant(connection);
        return;
    }
    connection->late = true;
    id_list_add(&set->waiting, connection->id);
}

/* Releases the connection's grant. Any bytes of the next message move into a small buffer, so that
 * the large one can be freed. */
void connection_return_grant(struct connection *connection)
{
    struct buffer *kept = &connection->input.kept, rest = {0};

    if (connection->granted == 0)
        return;
    connection->set->granted -= connection->granted;
    /* The message may have become a request, and the owner sets `intake` only once in a turn. */
    connection->set->intake -= MIN(connection->set->intake, (uint64_t)connection->granted);
    connection->granted = 0;
    if (connection->state == CONNECTION_ENDED || kept->size > kept->capacity / 2)
        return;
    buffer_append(&rest, kept->data, kept->size);
    buffer_fini(kept);
    *kept = rest;
}

void connection_complete_grant(struct connection *connection)
{
    connection->set->halvings -= connection->set->halvings > 0;
    connection_return_grant(connection);
}

/* Takes the grants away from senders that have fallen silent. A sender whose bytes wait in the
 * socket keeps its grant, because then it is this node that was slow. */
static void revoke_idle_grants(struct connections *set, uint64_t now_ms)
{
    const unsigned patience_ms = PATIENCE_MS >> set->halvings;

    for (uint32_t i = 0; i < set->slot_count; i++) {
        struct connection *connection = set->slots[i].connection;

        if (!connection || connection->granted == 0 ||
            now_ms < connection->progress_ms + patience_ms ||
            (ev_is_active(&connection->reader) && net_unread(connection->fd) >= PROGRESS_SIZE))
            continue;
        set->halvings += set->halvings < HALVINGS_MAX;
        connection_return_grant(connection);
        connection_count_kept(connection);
    }
}

/* Alternates between the oldest and the newest waiting connection. So none starves, and a flood of
 * clients that never complete their messages does not hold up a later client. */
void connections_give_grants(struct connections *set)
{
    struct id_list *waiting = &set->waiting;
    const uint64_t now_ms = clock_us() / 1000;

    if (now_ms >= set->grants_checked_ms + CHECK_MS) {
        set->grants_checked_ms = now_ms;
        revoke_idle_grants(set, now_ms);
    }
    while (waiting->count > 0) {
        const unsigned at = set->grants % 2 ? waiting->count - 1 : 0;
        struct connection *connection = connection_find(set, waiting->at[at]);

        if (connection && connection->state == CONNECTION_OPEN) {
            /* The rest of its last read may have brought the bytes that it has asked for. */
            if (connection->input.need > connection->input.kept.size) {
                if (!has_room(set, connection))
                    return;
                grant(connection);
            }
            connection_count_kept(connection);
            id_list_add(&set->late, connection->id);
            set->grants++;
        }
        waiting->count--;
        memmove(&waiting->at[at], &waiting->at[at + 1], (waiting->count - at) * sizeof(uint64_t));
    }
}
