/* SPDX-License-Identifier: Apache-2.0
 *
 * Batches the socket calls of a loop's connections. All receives of a turn go into one call of
 * transfer_all, and all its sends into another.
 *
 * A callback of one connection may end another, or move its output in memory. So no callback may
 * run from the time a batch is put together until its transfers are finished. */
#pragma once

#include "node/io/net/transfer.h"

#include <ev.h>

struct connection;

struct transfer_list {
    unsigned count;
    struct connection *at[TRANSFERS_MAX];
};

/* Only `loop` is public. */
struct transfer_queue {
    struct ev_loop *loop;
    struct io_uring *ring;
    struct transfer_list readers, writers;
    /* This watcher is never started. The first readable connection of a turn triggers it with
     * ev_feed_event. */
    ev_check receive;
    uint8_t *arrived;
};

/* The caller keeps ownership of `ring`. If it is NULL, the queue uses plain system calls. */
void transfer_queue_init(struct transfer_queue *queue, struct ev_loop *loop, struct io_uring *ring);
void transfer_queue_fini(struct transfer_queue *queue);

/* Queues a read from the connection. It happens after libev's other callbacks of this turn. */
void transfer_queue_add_reader(struct transfer_queue *queue, struct connection *connection);
/* Queues a send of the connection's output. It happens in transfer_queue_send at the latest, so
 * call that before connections_reap. */
void transfer_queue_add_writer(struct transfer_queue *queue, struct connection *connection);
void transfer_queue_send(struct transfer_queue *queue);
/* Sends one connection's output at once. Callbacks may call this. */
void transfer_queue_send_alone(struct connection *connection);
