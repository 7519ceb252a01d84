/* SPDX-License-Identifier: Apache-2.0 */
#include "node/io/loop/event_queue.h"

#include "proto/base/memory.h"

enum { BYTES_KEPT_MAX = 1 << 20 }; /* a larger buffer is freed when the queue is empty */

static void grow(struct event_queue *queue)
{
    unsigned capacity = MAX(16U, queue->capacity * 2);
    struct event *at = mem_resize(NULL, capacity, sizeof(*at));

    for (unsigned i = 0; i < queue->count; i++)
        at[i] = queue->at[(queue->first + i) % queue->capacity];
    mem_free(queue->at);
    queue->at = at;
    queue->first = 0;
    queue->capacity = capacity;
}

void event_queue_push(struct event_queue *queue, const struct event *event)
{
    if (queue->count == queue->capacity)
        grow(queue);
    if (queue->count == 0) {
        queue->bytes_first = 0;
        buffer_clear(&queue->bytes);
        if (queue->bytes.capacity > BYTES_KEPT_MAX)
            buffer_fini(&queue->bytes);
    }
    queue->at[(queue->first + queue->count++) % queue->capacity] = *event;
    buffer_append(&queue->bytes, event->bytes.data, event->bytes.size);
}

bool event_queue_pop(struct event_queue *queue, struct event *ret_event)
{
    if (queue->count == 0)
        return false;
    *ret_event = queue->at[queue->first];
    ret_event->bytes.data = NULL;
    if (ret_event->bytes.size > 0)
        ret_event->bytes.data = queue->bytes.data + queue->bytes_first;
    queue->bytes_first += ret_event->bytes.size;
    queue->first = (queue->first + 1) % queue->capacity;
    queue->count--;
    return true;
}

void event_queue_fini(struct event_queue *queue)
{
    mem_free(queue->at);
    buffer_fini(&queue->bytes);
    *queue = (struct event_queue){0};
}
