/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulators' network: opaque bytes between numbered endpoints, over the shared event heap,
 * from one seed. Two services:
 *
 *  - datagrams: lost, repeated, delayed and reordered as the conditions of the directed pair say;
 *  - streams: reliable and ordered like TCP. Loss costs them time (retransmission), a blocked
 *    direction stalls them, and a stall of `stream_timeout_us` breaks them. Boundaries between
 *    writes are kept unless `cut_per_million` says otherwise: readers must not rely on them.
 *
 * Use: pop an event from the heap; if network_owns it, call network_deliver, which says what, if
 * anything, reached endpoint `at`. Freezing is the driver's: push a frozen node's event again.
 * Everything is repeatable: same seed and same calls, same deliveries, same heap trace.
 *
 * A process with several sockets is either several endpoints or one endpoint with several `tag`s.
 * Endpoints may stand at sites. All traffic from one site to another shares a line, which adds its
 * own delay, has a rate and a queue (network_line.c), and can be cut.
 * Not modelled: slow start, bandwidth within a site, half-closed streams, lost acknowledgements of
 * a stream (a stream's direction stalls only while that direction is blocked; connecting needs
 * both). */
#pragma once

#include "proto/base/prng.h"
#include "tests/sim/world/heap.h"

#include <sys/queue.h>

/* What one direction of one pair does to what is sent now. All zeroes: perfect and instant. */
struct network_conditions {
    uint32_t loss_per_million;
    uint32_t repeat_per_million; /* datagrams only: delivered twice, at different times */
    uint32_t cut_per_million;    /* streams only: a write arrives in two pieces */
    uint32_t delay_min_us;
    uint32_t delay_max_us;     /* uniform between the two */
    uint32_t slow_per_million; /* delayed up to slow_max_us more: reordering, clogging */
    uint32_t slow_max_us;
    bool blocked;           /* nothing passes in this direction */
    bool streams_blocked;   /* only datagrams do */
    bool datagrams_blocked; /* only streams do */
};

/* A local network that works: 100 to 500 us, nothing lost. */
static const struct network_conditions network_lan = {.delay_min_us = 100, .delay_max_us = 500};

enum { NETWORK_SITES = 5, NETWORK_ANYWHERE = NETWORK_SITES /* near every site */ };

struct network_line { /* from one site to another */
    uint32_t delay_us;
    uint64_t bytes_per_s; /* 0: no limit */
    uint32_t queue_us;    /* the delay of its full queue; 0: no limit */
    bool cut;
    uint64_t carried_bytes;
    uint64_t busy_until_us; /* it has sent its queue by then */
    struct buffer turns;    /* the flows that wait for room in the queue */
};

enum network_down {
    NETWORK_KILLED = 1, /* the process: its kernel resets its streams and refuses new ones */
    NETWORK_POWERED_OFF /* the machine: silence; what it had sent but was not delivered is lost */
};

typedef uint32_t network_stream; /* never reused within a run; 0 is no stream */

enum network_event_kind {
    NETWORK_NOTHING,   /* an event of the network's own; nothing for the driver */
    NETWORK_DATAGRAM,  /* `bytes` from `from` */
    NETWORK_ACCEPTED,  /* `from` opened `stream` with `tag` */
    NETWORK_CONNECTED, /* the stream that `at` opened stands */
    NETWORK_BYTES,     /* on `stream` */
    NETWORK_CLOSED,    /* the peer closed `stream`, after everything it wrote; it is over */
    NETWORK_BROKEN     /* `stream` was reset, refused or timed out; it is over */
};

struct network_event {
    enum network_event_kind kind;
    unsigned at;           /* the endpoint that it happens to */
    unsigned from;         /* the other one */
    network_stream stream; /* 0 for datagrams */
    uint32_t tag;          /* of the stream */
    struct bytes bytes;    /* DATAGRAM, BYTES: borrowed until the next network_deliver */
};

struct network_packet; /* something under way; private */

struct network_flow { /* one direction of a stream; private */
    struct network_packet *first, *last;
    size_t unsent;             /* bytes not delivered yet */
    uint64_t last_us;          /* when the last packet queued is due */
    uint64_t stalled_since_us; /* 0: not stalled */
    unsigned tries;
    struct network_packet *waiting; /* the first that has not wholly entered the line */
    size_t entered;                 /* bytes of that one */
    bool has_turn;                  /* it is in the line's `turns` */
    bool backs_off;                 /* nothing enters until the first packet's time in the heap */
};

struct network_stream_state { /* private; [0] is the side that connected */
    unsigned endpoint[2];
    uint32_t tag;
    enum { SIDE_NONE, SIDE_CONNECTING, SIDE_OPEN, SIDE_BREAKING, SIDE_OVER } side[2];
    struct network_flow flow[2]; /* [i]: what side i sends */
};

/* Public: the counters, sites, lines and `stream_timeout_us`. The rest is private. */
struct network {
    struct heap *heap;
    struct prng prng;
    unsigned endpoints;
    uint64_t stream_timeout_us;            /* 20 s after network_init */
    struct network_conditions *conditions; /* [from * endpoints + to] */
    enum network_down *down;               /* 0: up */
    struct network_stream_state *streams;  /* [id]; 0 unused */
    uint32_t streams_count, streams_capacity;
    LIST_HEAD(, network_packet) packets; /* every one that exists */
    struct network_packet *delivered;    /* whose bytes the last event borrows */
    uint64_t *sent_datagrams;            /* by sender; the lost ones included */
    uint64_t *sent_bytes;                /* by sender: datagram bytes without headers */
    uint8_t *sites;                      /* by endpoint; NETWORK_ANYWHERE after network_init */
    struct network_line lines[NETWORK_SITES][NETWORK_SITES];
};

/* `heap` must outlive the network. All endpoints are up, all pairs as `network_lan`. */
void network_init(struct network *network, struct heap *heap, unsigned endpoints, uint64_t seed);
void network_fini(
    struct network *network); /* its events may still be in the heap: do not deliver */

/* Conditions hold for what is sent from now on; `blocked` also stops what is under way. */
void network_set_all(struct network *network, const struct network_conditions *conditions);
struct network_conditions *network_between(struct network *network, unsigned from, unsigned to);
void network_block(struct network *network, unsigned from, unsigned to, bool blocked); /* one way */

/* Blocks both ways every pair whose groups differ (group[endpoint]), unblocks all others. */
void network_split(struct network *network, const uint8_t *group);
void network_heal(struct network *network); /* unblocks every pair */

/* Takes an endpoint down, or up again. Its own streams end without an event for it: the process
 * that held them is gone. Datagrams that arrive while it is down are lost. */
void network_take_down(struct network *network, unsigned endpoint, enum network_down how);
void network_bring_up(struct network *network, unsigned endpoint);
bool network_is_down(const struct network *network, unsigned endpoint);
bool network_refuses(const struct network *network, unsigned endpoint); /* it is NETWORK_KILLED */

/* Sends a copy of `bytes`. `from` must be up. */
void network_send(struct network *network, unsigned from, unsigned to, struct bytes bytes);

/* Opens a stream; CONNECTED or BROKEN will tell. `tag` is shown to both sides: a port, a lane. */
network_stream network_connect(struct network *network, unsigned from, unsigned to, uint32_t tag);

/* Queues a copy of `bytes`; dropped without a word when the stream is over (as a socket may). It
 * may be called before CONNECTED. */
void network_write(struct network *network, network_stream stream, unsigned endpoint,
                   struct bytes bytes);

/* What `endpoint` wrote and the peer has not received: a driver's model of a full socket. */
size_t network_unsent(const struct network *network, network_stream stream, unsigned endpoint);
/* Whether some of that still waits for room in its line, as unsent bytes in a socket do. */
bool network_is_waiting(const struct network *network, network_stream stream, unsigned endpoint);
/* What TCP would measure now, with the queues of the lines in both directions. */
uint64_t network_round_trip_us(struct network *network, unsigned one, unsigned other);

/* Ends the stream after what was written; no further event for `endpoint`. Closing one that is
 * over does nothing. */
void network_close(struct network *network, network_stream stream, unsigned endpoint);

/* A fault: the stream is reset and what is under way is lost. Each open side gets BROKEN. */
void network_break(struct network *network, network_stream stream);

static inline bool network_owns(const struct heap_event *event)
{
    return event->kind < HEAP_KIND_DRIVER;
}

/* Turns a popped event into what happened. Mixes it into the heap's trace. */
void network_deliver(struct network *network, const struct heap_event *event,
                     struct network_event *ret_event);
