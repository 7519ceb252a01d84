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

struct batch_list {
    unsigned count;
    struct connection *at[TRANSFERS_MAX];
};

/* Fields are private, but for `loop`. */
struct batch {
    struct ev_loop *loop;
    struct io_uring *ring;
    struct batch_list readers, writers;
    ev_check receive; /* never started: the first reader of a turn feeds it */
    uint8_t *arrived;
};

/* `ring` is the caller's; NULL: plain system calls. */
void batch_init(struct batch *batch, struct ev_loop *loop, struct io_uring *ring);
void batch_fini(struct batch *batch);

/* The connection is read after libev's other callbacks of this turn. */
void batch_add_reader(struct batch *batch, struct connection *connection);
/* Its output leaves with batch_send at the latest, which must come before connections_reap. */
void batch_add_writer(struct batch *batch, struct connection *connection);
void batch_send(struct batch *batch);
/* Sends one connection's output at once. Callbacks may call this. */
void batch_send_alone(struct connection *connection);
