/* SPDX-License-Identifier: Apache-2.0
 *
 * The simulators' clock: a heap of events ordered by (time, order of pushing), so that equal
 * times never depend on memory layout and one seed gives one run.
 *
 * A driver is a loop: pop, then hand the event to network_deliver (network.h) or act on it.
 * Popping advances `now_us`. An event cannot be taken back: a timer that may be replaced carries a
 * generation in `number`, and the driver ignores generations that are not the current one. A
 * frozen node's events are pushed again, as popped, for the moment when it thaws; that keeps their
 * order. */
#pragma once

#include "proto/base/bytes.h"

/* Kinds below HEAP_KIND_DRIVER belong to the network; drivers count up from HEAP_KIND_DRIVER. */
enum { HEAP_KIND_NETWORK = 0, HEAP_KIND_DRIVER = 16 };

struct heap_event {
    uint64_t at_us;
    uint64_t seq; /* set by heap_push: breaks ties */
    uint32_t kind;
    uint32_t node;   /* whom it reaches, for freezing and tracing */
    uint64_t number; /* free for whoever pushed it */
    void *data;      /* free for whoever pushed it; the heap neither reads nor frees it */
};

struct heap {
    struct heap_event *events; /* private */
    size_t count;              /* events waiting */
    size_t capacity;           /* private */
    uint64_t next_seq;         /* private */
    uint64_t now_us;           /* time of the event popped last */
    uint64_t trace;            /* fingerprint of everything popped and traced so far */
};

/* An empty heap is all zeroes, at time 0; no init is needed. */

/* Adds `event`; its time must not have passed. `seq` is assigned here. */
void heap_push(struct heap *heap, struct heap_event event);

/* The usual case: an event of the driver's own. */
static inline void heap_push_at(struct heap *heap, uint64_t at_us, uint32_t kind, uint32_t node,
                                uint64_t number)
{
    heap_push(heap,
              (struct heap_event){.at_us = at_us, .kind = kind, .node = node, .number = number});
}

/* Takes the earliest event, advances `now_us` and mixes (time, kind, node) into `trace`. False
 * when nothing waits. */
bool heap_pop(struct heap *heap, struct heap_event *ret_event);

/* Time of the earliest event; UINT64_MAX when nothing waits. */
uint64_t heap_next_us(const struct heap *heap);

/* Mixes bytes, or a number, into `trace`: whatever a run must repeat exactly. */
void heap_trace(struct heap *heap, struct bytes bytes);
void heap_trace_number(struct heap *heap, uint64_t number);

/* Frees the heap's own memory: an empty heap again, at time 0. If SIM_TRACES is set, it first
 * prints the trace, for tests/sim/traces.py. */
void heap_fini(struct heap *heap);
