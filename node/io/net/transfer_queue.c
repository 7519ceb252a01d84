/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/net/transfer_queue.h"

#include "node/io/net/connection.h"
#include "proto/base/memory.h"

enum {
    /* The readable connections of a set share this many bytes in a turn. */
    READ_SIZE = 256 << 10,
    /* Each gets at least this, or the rest of a message that it has begun. */
    READ_SIZE_MIN = 4 << 10,
    READ_CURBED = 1 << 10,  /* Each gets only this much under overload, or if memory is short. */
    READ_OPENING = 2 << 10, /* the first message of a TLS client fits */
    ARRIVED_SIZE = TRANSFERS_MAX * READ_SIZE_MIN,
};

static_assert(ARRIVED_SIZE >= READ_SIZE, "each round of receives makes progress");

/* Returns how many bytes to read from the connection. The limit keeps turns short, so that many
 * clients cannot delay the answers from other nodes. */
static size_t read_size(const struct connection *connection)
{
    const struct connections *set = connection->set;
    size_t kept = connection->input.kept.size, need = connection->input.need;
    size_t share = (size_t)READ_SIZE / MAX(set->readers, set->readers_before);

    if (connection->opening)
        return READ_OPENING;
    if (connection->granted > 0 || connections_buffer_much_input(set, 0))
        share = 0;
    share = set->curbed ? READ_CURBED : MAX(share, READ_SIZE_MIN);
    if (set->granted_max > 0 && set->kept > set->kept_max / 2)
        share = READ_CURBED;
    return MIN(READ_SIZE, MAX(share, need > kept ? need - kept : 0));
}

/* Reads from the connections in `readers`, beginning at `next`, until `arrived` is full. Returns
 * the index at which it stopped. */
static unsigned receive_some(struct transfer_queue *queue, unsigned next)
{
    struct transfer transfers[TRANSFERS_MAX];
    struct connection *from[TRANSFERS_MAX];
    unsigned count = 0;

    for (size_t used = 0; next < queue->readers.count; next++) {
        struct connection *connection = queue->readers.at[next];
        const size_t size = read_size(connection);

        if (!ev_is_active(&connection->reader)) /* it was paused or ended meanwhile */
            continue;
        if (used + size > ARRIVED_SIZE)
            break;
        transfers[count] = (struct transfer){connection->fd, queue->arrived + used, size, 0};
        from[count++] = connection;
        used += size;
    }
    transfer_all(queue->ring, TRANSFER_RECEIVE, transfers, count);
    for (unsigned i = 0; i < count; i++)
        connection_after_receive(from[i], transfers[i].data, transfers[i].result);
    return next;
}

static void receive(struct transfer_queue *queue)
{
    for (unsigned next = 0; next < queue->readers.count;)
        next = receive_some(queue, next);
    queue->readers.count = 0;
}

static void on_receive(struct ev_loop *, ev_check *watcher, int)
{
    receive(CONTAINER_OF(watcher, struct transfer_queue, receive));
}

void transfer_queue_add_reader(struct transfer_queue *queue, struct connection *connection)
{
    if (queue->readers.count == 0)
        ev_feed_event(queue->loop, &queue->receive, EV_CHECK);
    connection->set->readers++;
    queue->readers.at[queue->readers.count++] = connection;
    if (queue->readers.count == TRANSFERS_MAX)
        receive(queue);
}

static void send_to(struct io_uring *ring, struct connection *const *writers, unsigned writer_count)
{
    struct transfer transfers[TRANSFERS_MAX];
    struct connection *to[TRANSFERS_MAX];
    unsigned count = 0;

    for (unsigned i = 0; i < writer_count; i++)
        connection_seal(writers[i]);
    for (unsigned i = 0; i < writer_count; i++) {
        const struct bytes pending = output_pending(&writers[i]->output);

        writers[i]->send_result = 0;
        if (writers[i]->state == CONNECTION_ENDED || pending.size == 0)
            continue;
        transfers[count] = (struct transfer){writers[i]->fd, (void *)pending.data, pending.size, 0};
        to[count++] = writers[i];
    }
    transfer_all(ring, TRANSFER_SEND, transfers, count);
    for (unsigned i = 0; i < count; i++) {
        const size_t sent = (size_t)MAX(transfers[i].result, 0);

        output_sent(&to[i]->output, sent);
        to[i]->set->traffic.sent_bytes += sent;
        to[i]->set->traffic.sends++;
        to[i]->send_result = transfers[i].result;
        connection_count_unsent(to[i]);
    }
    for (unsigned i = 0; i < writer_count; i++)
        connection_after_send(writers[i]);
}

void transfer_queue_send(struct transfer_queue *queue)
{
    for (unsigned i = 0; i < queue->writers.count; i++)
        /* Cleared only now, so that no connection enters the list twice. */
        queue->writers.at[i]->dirty = false;
    send_to(queue->ring, queue->writers.at, queue->writers.count);
    queue->writers.count = 0;
}

void transfer_queue_send_alone(struct connection *connection)
{
    send_to(NULL, &connection, 1);
}

void transfer_queue_add_writer(struct transfer_queue *queue, struct connection *connection)
{
    assert(connection->dirty);
    queue->writers.at[queue->writers.count++] = connection;
    if (queue->writers.count == TRANSFERS_MAX)
        transfer_queue_send(queue);
}

void transfer_queue_init(struct transfer_queue *queue, struct ev_loop *loop, struct io_uring *ring)
{
    *queue =
        (struct transfer_queue){.loop = loop, .ring = ring, .arrived = mem_alloc(ARRIVED_SIZE)};
    ev_check_init(&queue->receive, on_receive);
    ev_set_priority(&queue->receive, EV_MINPRI);
}

void transfer_queue_fini(struct transfer_queue *queue)
{
    assert(queue->readers.count == 0 && queue->writers.count == 0);
    mem_free(TAKE(queue->arrived));
}
