/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal under overload (manual/operate/overload.md). Requests wait in the list `waiting`, where
 * they can still be reordered and dropped, until a link has room. Three limits decide that:
 *
 * - Its output holds about as many bytes as its socket takes at once.
 * - If its answers are large, it is owed only as many as it delivers in a quarter of a timeout.
 * - It has fewer requests under way after the node has refused some, or has let them time out
 *   (pacing.h).
 *
 * The gateway's callers may leave long before their timeouts, which the nodes cannot know. While
 * they do, the order and the window follow the time that those callers wait. */
#pragma once

#include "proto/client/lib/dispatch.h"

enum {
    QUEUE_RETRY_AFTER_MS = 100,    /* for a request that has timed out behind others */
    QUEUE_SMALL_ANSWER_SIZE = 256, /* answers up to this size are limited only by their count */
};

/* Whether a queue of `count` requests has grown so old that its newest request should go first. */
bool queue_is_overdue(const struct client_turn *turn, const struct pending *oldest, unsigned count);
/* Returns the waiting request that should be sent or failed next. `first` is the head of the list
 * `waiting`. */
struct pending *queue_next(struct client_turn *turn, struct pending *first);

/* These adapt the limit on a link's output, after the driver has sent `size` bytes of it or has
 * found the socket full. */
void queue_note_sent(struct client *client, struct link *link, size_t size);
void queue_note_clogged(struct link *link);
/* Whether a request should wait for this node, whose output has only just filled up. */
bool queue_expects_room(struct client_turn *turn, unsigned index);

void queue_note_answer(struct client_turn *turn, const struct pending *pending, struct link *link,
                       size_t size);

/* Changes how many requests the link may have under way, by how this request's attempt ended. The
 * link has stopped counting the request. */
void queue_adjust_window(struct client_turn *turn, const struct pending *pending, struct link *link,
                         enum pacing_end end);
/* Call it when a link with nothing under way gets a request. Unless others wait, the window opens
 * fully. */
void queue_note_idle(struct client_turn *turn, struct link *link);
/* Reports that callers give up after `patience_us`. That holds until `until_us`, unless a later
 * call extends it. */
void queue_hurry(struct client *client, uint64_t patience_us, uint64_t until_us);

/* Lifts the limit that large answers have put on a link. It is called when the answers have become
 * small, or the link has fallen silent. */
void queue_forget_answers(struct link *link);
