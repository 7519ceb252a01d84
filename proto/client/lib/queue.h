/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal under overload (manual/operate/overload.md). Requests wait in the list `waiting`, where
 * they can still be reordered and dropped, until a link has room in its windows:
 *
 * - Its output holds about as many bytes as its socket takes at once.
 * - If its answers are large, it is owed only as many as it delivers in a quarter of a timeout.
 *
 * The gateway's callers may leave long before their timeouts, which the nodes cannot know. While
 * they do, the newest requests go first, and a third window keeps the queue out of the nodes. */
#pragma once

#include "proto/client/lib/dispatch.h"

enum {
    QUEUE_RETRY_AFTER_MS = 100,    /* for a request that has timed out behind others */
    QUEUE_SMALL_ANSWER_SIZE = 256, /* answers up to this size are limited only by their count */
};

/* Whether the newest of `count` requests should go before their oldest. */
bool queue_is_overdue(const struct client_turn *turn, const struct pending *oldest, unsigned count);
/* The waiting request to send or to end next, given the first in the list. */
struct pending *queue_next(struct client_turn *turn, struct pending *first);

/* The driver has sent so many bytes of the link's output, or has found its socket full. */
void queue_note_sent(struct client *client, struct link *link, size_t size);
void queue_note_clogged(struct link *link);
/* Whether a request should wait for this node, whose output has only just filled up. */
bool queue_expects_room(struct client_turn *turn, unsigned index);

void queue_note_answer(struct client_turn *turn, const struct pending *pending, struct link *link,
                       size_t size);
/* Reports that callers give up after `patience_us`. That holds until `until_us`, unless a later
 * call extends it. */
void queue_hurry(struct client *client, uint64_t patience_us, uint64_t until_us);
/* While queue_hurry is in effect, the first is called after each answer, and the second before
 * requests are sent. */
void queue_note_haste(struct client_turn *turn, const struct pending *pending, struct link *link);
void queue_review_hurry(struct client_turn *turn);

/* A silent link is not busy with answers, so their size does not limit it. */
void queue_forget_answers(struct link *link);
