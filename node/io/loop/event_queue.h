/* SPDX-License-Identifier: Apache-2.0
 *
 * A first-in, first-out queue for the events that arise while the core is handling another event.
 * It keeps copies of their bytes. */
#pragma once

#include "node/base/effect.h"

/* A zeroed struct is an empty queue. Its fields are private. */
struct event_queue {
    /* The events in `at` have no valid `bytes.data`. Their bytes lie one after the other in
     * `bytes`. */
    struct event *at;
    unsigned first, count, capacity; /* `at` is a ring buffer */
    struct buffer bytes;
    size_t bytes_first; /* where the first event's bytes begin */
};

void event_queue_push(struct event_queue *queue, const struct event *event);
/* Takes the oldest event, or returns false if the queue is empty. The event's bytes are valid until
 * the next push. */
MUST_CHECK bool event_queue_pop(struct event_queue *queue, struct event *ret_event);
void event_queue_fini(struct event_queue *queue);
