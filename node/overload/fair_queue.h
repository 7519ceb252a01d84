/* SPDX-License-Identifier: Apache-2.0
 *
 * The order in which waiting requests begin. The queue is a tree of *lines*: each token has a line
 * of connections, each connection a line of keys, and each key a line of requests. A line exists
 * only while something waits in it.
 *
 * Tokens take turns, and so do the connections of a token and the keys of a connection. So a greedy
 * client or a hot key mostly delays itself. After a heavy request, its line sits out some
 * turns (Shreedhar, Varghese, "Efficient Fair Queuing Using Deficit Round Robin", 1996).
 *
 * The requests for one key on one connection always begin in their order. */
#pragma once

#include "proto/base/map.h"

#include <sys/queue.h>

enum fair_level { FAIR_TOKEN, FAIR_CONNECTION, FAIR_KEY, FAIR_LEVELS };

/* A place in a line. Embed one in whatever waits. */
struct fair_place {
    struct fair_line *line;
    TAILQ_ENTRY(fair_place) in_line;
    uint64_t old_ms; /* for a request: when it will have waited for half as long as it may */
    bool light;      /* for a request: fair_queue_next_light may return it */
};

TAILQ_HEAD(fair_places, fair_place);

struct fair_queue {
    struct fair_places tokens;
    TAILQ_HEAD(fair_lines, fair_line) light_tokens; /* those that have a light request */
    struct map lines[FAIR_LEVELS];                  /* struct fair_line, by name */
    struct map keys;                                /* struct fair_key, by name */
};

typedef bool fair_filter(void *context, struct fair_place *place);

void fair_queue_init(struct fair_queue *queue);
void fair_queue_fini(struct fair_queue *queue); /* it must be empty */
/* `names` are the numbers of the request's token, connection and key. */
void fair_queue_add(struct fair_queue *queue, struct fair_place *place,
                    const uint64_t names[static FAIR_LEVELS]);
/* Returns the request whose turn it is. Unless the caller removes it, it has missed that turn. */
struct fair_place *fair_queue_next(struct fair_queue *queue, uint64_t now_ms);
/* The same, but returns NULL if that request is not `wanted`. It then stays the next one of its
 * connection. */
struct fair_place *fair_queue_next_if(struct fair_queue *queue, uint64_t now_ms,
                                      fair_filter *wanted, void *context);
/* Gives an extra turn to a connection whose next request is light and `wanted`. These turns go
 * round separately, so they cost no token or connection its place. Returns NULL if it finds none.
 */
struct fair_place *fair_queue_next_light(struct fair_queue *queue, uint64_t now_ms,
                                         fair_filter *wanted, void *context);
/* Whether a request waits in the line of this connection, or in that of this key within it. */
bool fair_queue_has_line(const struct fair_queue *queue, const uint64_t names[static FAIR_LEVELS],
                         enum fair_level level);
/* `weight` is that of the work which the request now begins, or 0. */
void fair_queue_remove(struct fair_queue *queue, struct fair_place *place, uint32_t weight);
/* Notes that this request has waited in vain. Its connection's newest requests then go first, for
 * as long as its oldest is old. Before that, the oldest go first however old they are, so that a
 * pipeline which fits into its timeouts loses nothing. */
void fair_queue_note_overrun(const struct fair_place *place);

static inline bool fair_queue_is_empty(const struct fair_queue *queue)
{
    return TAILQ_EMPTY(&queue->tokens);
}
