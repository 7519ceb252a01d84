/* SPDX-License-Identifier: Apache-2.0
 *
 * Put coordinator: counts the acks of one write, finds stand-ins for owners that give none, and
 * says when the request may be answered. Deletes too. The object was made and written by the
 * coordinator's own replica before this machine starts (R-coordinator).
 *
 * Pure, like get_coordinator.h. It goes on after the answer until every owner that is not down, or
 * its stand-in, has the write. PROTOCOL.md, "Put". */
#pragma once

#include "ring/layout.h"

enum put_outcome {
    PUT_OK = 0,
    PUT_E_UNAVAILABLE, /* too few nodes can take it; some may have it */
    PUT_E_TIMEOUT,
};

enum put_state {
    PUT_UNASKED = 0,
    PUT_ASKED,
    PUT_ACKED,
    PUT_REFUSED, /* believed down before it was asked, or it said no, or its link broke */
};

struct put_target {
    bool owner;
    bool down;
    bool stood_in;      /* owners: a fallback was asked to take its copy */
    bool durable;       /* its ack says: synced */
    uint8_t state;      /* enum put_state */
    uint8_t outcome;    /* PUT_REFUSED: enum message_outcome */
    uint8_t stands_for; /* fallbacks: index of the owner */
    uint64_t asked_us, answered_us;
};

/* What must hold in one set of owners. */
struct put_quorum {
    uint32_t owners; /* indexes in the list, by bit */
    unsigned w, pw, dw;
};

struct put_options {
    unsigned w, pw, dw;
    bool sloppy;
    struct put_quorum other; /* while owners change: those that reads do not ask; else all zeroes */
};

struct put_coordinator {
    struct put_options options;
    struct put_quorum quorum;          /* of the owners that reads ask */
    unsigned count, owner_count, self; /* self: this node's index in the list */
    bool answered, finished;
    enum put_outcome outcome;
    struct {
        unsigned owners, fallbacks; /* that have it; fallbacks: for owners that do not */
        unsigned durable;
    } acks; /* as of the answer */
    /* Answered, but not PUT_OK: the quorum that was not met, and how many took the write in time
     * (PUT_E_TIMEOUT) or can take it. */
    enum { PUT_LACKS_W, PUT_LACKS_PW, PUT_LACKS_DW } lacks;
    unsigned needed, got;
    struct put_target targets[PREFLIST_MAX];
};

struct put_event {
    enum {
        PUT_START,  /* the local write is on its way */
        PUT_ACK,    /* target, durable; the coordinator's own copy too */
        PUT_FAILED, /* target, outcome */
        PUT_DOWN,   /* target: now believed down; it may still ack */
        PUT_HALF,   /* half of the time is gone: silent owners get stand-ins */
        PUT_DEADLINE,
    } kind;
    unsigned target;
    bool durable;
    unsigned outcome;
    uint64_t now_us;
};

struct put_effects {
    unsigned ask_count;
    struct {
        unsigned target;
        int stands_for; /* index of the owner whose copy it is to keep; -1: its own */
    } asks[PREFLIST_MAX];
    bool answer;
};

void put_coordinator_init(struct put_coordinator *put, const struct put_options *options,
                          const struct preflist *list, unsigned self, const bool *down);
void put_coordinator_step(struct put_coordinator *put, const struct put_event *event,
                          struct put_effects *ret_effects);
