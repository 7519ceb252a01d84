/* SPDX-License-Identifier: Apache-2.0
 *
 * The write quorum: counts the acks of one write, finds stand-ins for owners that give none, and
 * says when the request may be answered. The object was made and written by the
 * coordinator's own replica before this machine starts.
 *
 * Pure, like read_quorum.h. It goes on after the answer until every owner that is not down, or
 * its stand-in, has the write. See deploy/manual/reference/node-protocol.md. */
#pragma once

#include "ring/layout.h"

enum write_outcome {
    WRITE_OK = 0,
    WRITE_E_UNAVAILABLE, /* too few nodes can take it; some may have it */
    WRITE_E_TIMEOUT,
};

enum write_state {
    WRITE_UNASKED = 0,
    WRITE_ASKED,
    WRITE_ACKED,
    WRITE_REFUSED, /* believed down before it was asked, or it said no, or its link broke */
};

struct write_target {
    bool owner;
    bool down;
    bool stood_in;      /* owners: a fallback was asked to take its copy */
    bool durable;       /* its ack says: synced */
    bool spare;         /* fallbacks: it was told that the quorum does not need its hint */
    uint8_t state;      /* enum write_state */
    uint8_t outcome;    /* WRITE_REFUSED: enum message_outcome */
    uint8_t stands_for; /* fallbacks: index of the owner */
    uint64_t asked_us, answered_us;
};

/* What must hold in one set of owners. */
struct owner_set {
    uint32_t owners; /* indexes in the list, by bit */
    unsigned w, pw, dw;
};

struct write_options {
    unsigned w, pw, dw;
    bool sloppy;
    struct owner_set other; /* while owners change: those that reads do not ask; else all zeroes */
};

struct write_quorum {
    struct write_options options;
    struct owner_set quorum;           /* of the owners that reads ask */
    unsigned count, owner_count, self; /* self: this node's index in the list */
    bool answered, finished;
    bool late;       /* half of the time is gone */
    uint32_t spared; /* the owners whose spare hint a fallback has declined, by bit */
    enum write_outcome outcome;
    struct {
        unsigned owners, fallbacks; /* that have it; fallbacks: for owners that do not */
        unsigned durable;
    } acks; /* as of the answer */
    /* Answered, but not WRITE_OK: the quorum that was not met, and how many took the write in time
     * (WRITE_E_TIMEOUT) or can take it. */
    enum { WRITE_LACKS_W, WRITE_LACKS_PW, WRITE_LACKS_DW } lacks;
    unsigned needed, got;
    struct write_target targets[PREFLIST_MAX];
};

struct write_event {
    enum {
        WRITE_START,  /* the local write is on its way */
        WRITE_ACK,    /* target, durable; the coordinator's own copy too */
        WRITE_FAILED, /* target, outcome */
        WRITE_DOWN,   /* target: now believed down; it may still ack */
        WRITE_HALF,   /* half of the time is gone: silent owners get stand-ins */
        WRITE_DEADLINE,
    } kind;
    unsigned target;
    bool durable;
    unsigned outcome;
    uint64_t now_us;
};

struct write_effects {
    unsigned ask_count;
    struct {
        unsigned target;
        int stands_for; /* index of the owner whose copy it is to keep; -1: its own */
    } asks[PREFLIST_MAX];
    bool answer;
};

void write_quorum_init(struct write_quorum *write, const struct write_options *options,
                       const struct preflist *list, unsigned self, const bool *down);
void write_quorum_step(struct write_quorum *write, const struct write_event *event,
                       struct write_effects *ret_effects);
