/* SPDX-License-Identifier: Apache-2.0
 *
 * Events that arose while the core was at work, with copies of their bytes. First in, first out.
 * Pure. */
#pragma once

#include "node/base/effect.h"

/* All zeroes is empty. Fields are private. */
struct event_queue {
    struct event *at; /* bytes.data is not valid in here: the bytes follow each other below */
    unsigned first, count, capacity; /* a ring */
    struct buffer bytes;
    size_t bytes_first; /* where the first event's bytes begin */
};

void event_queue_push(struct event_queue *queue, const struct event *event);
/* ret_event->bytes are borrowed until the next event is pushed. */
MUST_CHECK bool event_queue_pop(struct event_queue *queue, struct event *ret_event);
void event_queue_fini(struct event_queue *queue);
