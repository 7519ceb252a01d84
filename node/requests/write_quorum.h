/* SPDX-License-Identifier: Apache-2.0
 *
 * The write quorum, W in Dynamo's N, R and W, and the sloppy quorum. A write goes to all owners of
 * its key, but the client need not wait for the slowest. The write succeeds when `w` nodes have
 * acknowledged it, of which `pw` must be owners, and `dw` must have synced it to their disks.
 *
 * A strict quorum would fail while too many owners are down. A sloppy quorum sends the copy of such
 * an owner to the next fallback in the preference list, and counts the fallback's acknowledgement
 * towards `w`. We say that the fallback stands in for the owner. It keeps the copy as a hint, and
 * delivers it when the owner is back (repair/hinted_handoff.h). The price is that a read can miss
 * the write until then, unless `pw` and `pr` together exceed N.
 *
 * This state machine follows one write. Before anything is stored, write_quorum_is_in_reach says
 * whether the write can succeed at all. The first event comes when the coordinator's own replica
 * has begun to store it. The machine does no I/O. The caller (writing.c) passes in one event at a
 * time, sends the copies that the effects list, and answers the client when `answered` becomes
 * true. The machine goes on after that, so that an owner which fails late still gets a hint. The
 * caller frees it when `finished` becomes true.
 *
 * Source: sections 4.5 and 4.6 of the Dynamo paper. node/PROTOCOL.md has the messages. */
#pragma once

#include "ring/layout.h"

enum write_outcome {
    WRITE_OK = 0,
    WRITE_E_UNAVAILABLE, /* Too few nodes can take the write, but some may have stored it. */
    WRITE_E_TIMEOUT,
};

enum write_state : uint8_t {
    WRITE_UNASKED = 0,
    WRITE_ASKED,
    WRITE_ACKED,
    WRITE_REFUSED, /* It was believed down, said no, lost its link, or missed the deadline. */
};

/* One node of the preference list. */
struct write_target {
    bool owner;
    bool down;
    bool stood_in; /* A fallback was asked to take this owner's copy. */
    bool durable;  /* It has acknowledged that the write is synced to its disk. */
    bool spare;    /* This fallback was told that the quorum does not need its hint. */
    enum write_state state;
    uint8_t outcome;    /* Why it is WRITE_REFUSED, as an enum message_outcome. */
    uint8_t stands_for; /* The index of the owner for which this fallback stands in. */
    uint64_t asked_us, answered_us;
};

/* A set of owners, and the quorums that the write must reach among them. While a partition moves,
 * there are two such sets, its old and its new owners, and the write must satisfy both. */
struct owner_set {
    uint32_t owners; /* Bit i is set if entry i of the preference list is in the set. */
    unsigned w, pw, dw;
};

struct write_options {
    unsigned w, pw, dw;
    bool sloppy;
    /* The request's `n` if that is less than the number of owners, and otherwise 0. Reads with that
     * `n` ask the first owners of the list, so the write waits for those while they are up. */
    unsigned preferred;
    uint32_t removed; /* Bit i is set if entry i of the preference list was given up. */
    /* While the partition moves: the old or the new owners, whichever reads do not ask. Otherwise
     * all zeroes. */
    struct owner_set other;
};

struct write_quorum {
    struct write_options options;
    struct owner_set quorum; /* The owners that reads ask. */
    unsigned count;          /* The length of the preference list. */
    unsigned owner_count;    /* The owners of both sets, which come first in the list. */
    unsigned self;           /* This node's index in the list. */
    bool answered, finished;
    bool some_down; /* A node of the list was believed down at the start. */
    bool late;      /* Half of the request's time has passed. */
    /* Bit i is set if a fallback has declined a hint for owner i that the quorum did not need. */
    uint32_t spared;
    enum write_outcome outcome;
    /* The acknowledgements at the time of the answer, which the client is told. A fallback counts
     * only if its owner has not acknowledged the write as well. */
    struct {
        unsigned owners, fallbacks, durable;
    } acks;
    /* After a failure, these give the error message its figures: which quorum was missed, how many
     * nodes it needed, and how many took the write in time or could still have taken it. */
    enum { WRITE_LACKS_W, WRITE_LACKS_PW, WRITE_LACKS_DW } lacks;
    unsigned needed, got;
    struct write_target targets[PREFLIST_MAX];
};

struct write_event {
    enum {
        WRITE_START,  /* The coordinator's own replica has begun to store the write. */
        WRITE_ACK,    /* `target`, which may be the coordinator itself, has stored it. */
        WRITE_FAILED, /* `target` has not stored it, for the reason in `outcome`. */
        WRITE_DOWN,   /* `target` is now believed down, but may still acknowledge. */
        WRITE_HALF,   /* Half of the time has passed, so silent owners get stand-ins. */
        WRITE_DEADLINE,
    } kind;
    unsigned target;
    bool durable;
    unsigned outcome;
    uint64_t now_us;
};

/* What the caller must do after an event: send these copies, and perhaps answer the client. */
struct write_effects {
    unsigned ask_count;
    struct {
        unsigned target;
        int stands_for; /* The index of the owner for which it keeps a hint, or -1 for an owner. */
    } asks[PREFLIST_MAX];
    bool answer;
};

/* `down` says for each entry of the list whether this node believes it to be down. */
void write_quorum_init(struct write_quorum *write, const struct write_options *options,
                       const struct preflist *list, unsigned self, const bool *down);
/* Whether the nodes that are believed up can make the quorum. It must be called before the first
 * step. After false, the quorum has failed with WRITE_E_UNAVAILABLE, and takes no steps. */
MUST_CHECK bool write_quorum_is_in_reach(struct write_quorum *write);
void write_quorum_step(struct write_quorum *write, const struct write_event *event,
                       struct write_effects *ret_effects);
