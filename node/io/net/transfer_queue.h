/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers the socket calls of a loop's connections: one transfer_all for the receives of a turn,
 * and one for its sends.
 *
 * A callback of one connection may end another, or move its output in memory. So no callback runs
 * between the choice of descriptors and buffers and the end of the transfers. */
#pragma once

#include "node/io/net/transfer.h"

#include <ev.h>

struct connection;

struct transfer_list {
    unsigned count;
    struct connection *at[TRANSFERS_MAX];
};

/* Fields are private, but for `loop`. */
struct transfer_queue {
    struct ev_loop *loop;
    struct io_uring *ring;
    struct transfer_list readers, writers;
    ev_check receive; /* never started: the first reader of a turn feeds it */
    uint8_t *arrived;
};

/* `ring` is the caller's; NULL: plain system calls. */
void transfer_queue_init(struct transfer_queue *queue, struct ev_loop *loop, struct io_uring *ring);
void transfer_queue_fini(struct transfer_queue *queue);

/* The connection is read after libev's other callbacks of this turn. */
void transfer_queue_add_reader(struct transfer_queue *queue, struct connection *connection);
/* Its output leaves with transfer_queue_send at the latest, which must come before
 * connections_reap. */
void transfer_queue_add_writer(struct transfer_queue *queue, struct connection *connection);
void transfer_queue_send(struct transfer_queue *queue);
/* Sends one connection's output at once. Callbacks may call this. */
void transfer_queue_send_alone(struct connection *connection);
