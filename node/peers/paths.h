/* SPDX-License-Identifier: Apache-2.0
 *
 * A loop's *path* to another region decides what crosses the long link, and when (node/REGIONS.md).
 * Requests wait here and not in the kernel, so they can be ordered, refused and taken back.
 *
 *     paths.c     queues the calls, and sends them as the windows allow
 *     probes.c    measures the network's queue in each direction
 *     flow.c      sizes the windows */
#pragma once

#include "node/peers/flow.h"

#include <sys/queue.h>

struct peer;
struct peers;

/* In the order in which they are sent. A client waits for the first two. */
enum path_class { PATH_SMALL, PATH_LARGE, PATH_ALONE, PATH_CLASSES };

enum path_direction { PATH_OUT, PATH_IN, PATH_BOTH };

enum { PATH_SMALL_BYTES = 1 << 10, PATH_SAMPLES = 3, PATH_PROBED = 3, PATH_PERIODS = 3 };

TAILQ_HEAD(passage_list, passage);

/* The calls of one class that wait, or those of one flow that are under way. Oldest first. */
struct passages {
    struct passage_list list;
    uint64_t bytes;
};

/* The shortest times of probes to one peer, by direction. Those of one direction include the
 * difference of the clocks. */
struct probe_bases {
    int64_t ms[PATH_BOTH + 1][PATH_PERIODS]; /* the present period first */
    uint64_t period;                         /* 0: this process of the peer has answered no probe */
    unsigned open;                           /* probes without an answer */
};

struct path {
    struct flow awaited, alone, repair; /* repair flows from the region to this loop */
    struct flow served; /* repair in the other direction, for partners that keep no window */
    struct passages waiting[PATH_CLASSES], awaited_sent, alone_sent;
    uint64_t alone_ms;      /* no write without a request leaves earlier */
    uint64_t delivered_ms;  /* when a call that a client waits for was last answered */
    uint64_t full_until_ms; /* such calls have lately waited too long */
    uint64_t reply_bytes;   /* of a read, smoothed */
    int64_t repeat_bytes;   /* the budget for sending a request again */

    uint64_t round_trip_ms;
    uint32_t queue_ms[PATH_BOTH + 1][PATH_SAMPLES]; /* the last samples, by direction */
    unsigned samples, probes;
    uint64_t sampled_ms, probed_ms;
    uint64_t unprobed_bytes; /* that have crossed since the last probe */
};

/* --- requests --- */

/* Whether a request that a client would wait for must be refused. `bytes`: of its value. */
bool path_is_full(const struct peers *peers, unsigned region, uint64_t bytes, bool reads);
/* Whether the budget and the queues allow sending a request to a second owner. */
bool path_may_repeat(const struct peers *peers, unsigned region);
void path_note_repeat(struct peers *peers, unsigned region, uint64_t bytes);

/* --- repair --- */

/* How much this loop may have asked for; 0: the partner is in this region. */
uint64_t path_repair_window(const struct peers *peers, const struct peer *partner);
/* Counts an answer. Returns the pause before the next question. */
unsigned path_note_fetched(const struct peer *partner, uint64_t bytes);
/* The size of an answer for a partner before 0.4, which names none; 0: it is near. */
uint32_t path_unpaced_bytes(const struct peer *partner);
/* Counts an answer for a partner. Returns the pause to ask of it. `paced`: it keeps a window. */
unsigned path_note_served(const struct peers *peers, const struct peer *partner, uint64_t bytes,
                          bool paced);

/* --- status --- */

/* Rates and bytes are this loop's own, so those of loops and nodes add up. Times do not. */
struct path_figures {
    uint64_t round_trip_ms;       /* without queues; 0: no member there answers */
    uint64_t sent_bytes_per_s;    /* of requests, which the region has confirmed */
    uint64_t fetched_bytes_per_s; /* by repair */
    uint64_t queue_ms;            /* that a write for the region waits, here and in the network */
    uint64_t queued_bytes;        /* that wait in this loop */
};

/* All zeroes for the own region. */
struct path_figures path_figures(const struct peers *peers, unsigned region);
