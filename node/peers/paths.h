/* SPDX-License-Identifier: Apache-2.0
 *
 * A *path* is a loop's queue for one other region. It decides which calls are sent there, and when
 * (node/REGIONS.md). Calls wait here and not in the kernel, so they can be reordered, refused and
 * cancelled.
 *
 *     paths.c         queues the calls, and sends them as the windows allow
 *     queue_delay.c   measures the network's queue in each direction
 *     flow.c          sizes the windows */
#pragma once

#include "node/peers/flow.h"

#include <sys/queue.h>

struct peer;
struct peers;

/* The classes of calls, in the order in which they are sent: small and large calls that a client
 * waits for, and then calls that none waits for. */
enum path_class { PATH_SMALL, PATH_LARGE, PATH_ALONE, PATH_CLASSES };

enum path_direction { PATH_OUT, PATH_IN, PATH_BOTH };

enum { PATH_SMALL_BYTES = 1 << 10, PATH_SAMPLES = 3, PATH_PROBED = 3, PATH_PERIODS = 3 };

TAILQ_HEAD(passage_list, passage);

/* A list of queued or sent calls, oldest first. */
struct passages {
    struct passage_list list;
    uint64_t bytes;
};

/* The shortest times of probes to one peer, by direction. A one-way time includes the offset
 * between the two clocks. */
struct probe_bases {
    int64_t ms[PATH_BOTH + 1][PATH_PERIODS]; /* the present period first */
    /* The number of the present period, or 0 if the peer has answered no probe since its start. */
    uint64_t period;
    unsigned open; /* probes without an answer */
};

struct path {
    /* The flows of calls that a client waits for, of calls that none waits for, and of the repair
     * data that this loop fetches from the region. */
    struct flow awaited, alone, repair;
    /* The repair data for partners that have no flow control of their own. */
    struct flow served;
    struct passages waiting[PATH_CLASSES], awaited_sent, alone_sent;
    uint64_t alone_ms;     /* no PATH_ALONE call is sent before this time */
    uint64_t delivered_ms; /* when a call that a client waits for was last answered */
    /* After calls have waited long, the path counts as full until this time. */
    uint64_t full_until_ms;
    uint64_t reply_bytes; /* the smoothed size of a read's reply */
    int64_t repeat_bytes; /* the budget for sending a request again */

    uint64_t round_trip_ms;
    uint32_t queue_ms[PATH_BOTH + 1][PATH_SAMPLES]; /* the last samples, by direction */
    unsigned samples, probes;
    uint64_t sampled_ms, probed_ms;
    uint64_t unprobed_bytes; /* bytes that have crossed since the last probe */
};

/* --- requests --- */

/* Whether a request that a client would wait for must be refused. `bytes` is the size of its
 * value. */
bool path_is_full(const struct peers *peers, unsigned region, uint64_t bytes, bool reads);
/* Whether a request may be sent again, to a second owner in that region. That needs empty queues,
 * and some of `repeat_bytes` left. */
bool path_may_repeat(const struct peers *peers, unsigned region);
void path_note_repeat(struct peers *peers, unsigned region, uint64_t bytes);

/* --- repair --- */

/* How many bytes of repair this loop may have outstanding. 0: the partner is in this region. */
uint64_t path_repair_window(const struct peers *peers, const struct peer *partner);
/* Counts a fetched answer. Returns the pause before the next request, in ms. */
unsigned path_note_fetched(const struct peer *partner, uint64_t bytes);
/* How many bytes to send in an answer to a question that names no size, as offers do. 0: the
 * partner is in this region. */
uint32_t path_unpaced_bytes(const struct peer *partner);
/* Counts an answer to a partner. Returns the pause that the partner should make, in ms. `paced`:
 * the partner does its own flow control. */
unsigned path_note_served(const struct peers *peers, const struct peer *partner, uint64_t bytes,
                          bool paced);

/* --- status --- */

/* What `status` shows of one path. The rates and bytes cover only this loop, so they may be summed
 * over loops and nodes. The times must not be summed. */
struct path_figures {
    uint64_t round_trip_ms;       /* excluding queues; 0: no member of the region answers */
    uint64_t sent_bytes_per_s;    /* the requests that the region has confirmed */
    uint64_t fetched_bytes_per_s; /* what repair has fetched from the region */
    uint64_t queue_ms;     /* how long a write for the region waits, here and in the network */
    uint64_t queued_bytes; /* the bytes that wait in this loop */
};

/* Returns the figures of the path to that region, or all zeroes for this node's own region. */
struct path_figures path_figures(const struct peers *peers, unsigned region);
