/* SPDX-License-Identifier: Apache-2.0
 *
 * The flow control of hinted handoff. A fallback sends its hints in portions, as far as the owner's
 * credit and its own budget allow. The owner divides its budget among the fallbacks that are
 * sending, and tells each its share with every ack. Pure; node/background/hint_delivery.c reads,
 * sends and removes the hints. */
#pragma once

#include "repair/budget.h"

enum {
    HANDOFF_PORTIONS =
        16, /* under way to one owner from all senders, so that work overlaps syncs */
    HANDOFF_CREDIT_MAX = 4096,
    HANDOFF_RECORDS =
        2, /* a hint is a message of its own, and is removed: it costs so many records */
    HANDOFF_CREDIT_MS = 1000,    /* a credit expires so long after its pause */
    HANDOFF_FIRST_MAX = 128,     /* hints under way without a credit: from one sender, ... */
    HANDOFF_SHARED_MAX = 1024,   /* ... and from all nodes together */
    HANDOFF_BYTES_MAX = 4 << 20, /* no hint is begun while so much is under way */
    HANDOFF_NO_CREDIT_MS = 50, /* pause after an ack of a node before 0.2, which gives no credit */
    HANDOFF_REFUSED_MS = 500,  /* pause after a refusal or a lost link */
    HANDOFF_PASS_MS = 200,     /* pause between two passes over the hints */
};

struct handoff_credit {
    uint32_t hints;    /* that the sender may have under way; 0: not told */
    uint32_t pause_ms; /* before it sends more */
};

/* --- The fallback, for one owner --- */

struct handoff_sender {          /* all zeroes: nothing under way, may begin at once */
    unsigned under_way, portion; /* hints that are not done; those of the open portion */
    uint64_t bytes, portion_bytes;
    unsigned credit;
    uint64_t credit_until_ms, not_before_ms;
};

/* Whether one more hint fits into the portion. `nodes`: of the cluster; any of them may have hints
 * for the same owner. */
bool handoff_may_send(const struct handoff_sender *sender, const struct budget *budget,
                      unsigned nodes, uint64_t now_ms);
void handoff_sent(struct handoff_sender *sender, uint64_t bytes);
/* Closes the portion and books it. `last`: it ends a pass over the hints. */
void handoff_portion_end(struct handoff_sender *sender, struct budget *budget, bool last,
                         uint64_t now_ms);
void handoff_acked(struct handoff_sender *sender, struct handoff_credit credit, uint64_t now_ms);
void handoff_done(struct handoff_sender *sender, uint64_t bytes, bool failed, uint64_t now_ms);

/* --- The owner --- */

/* Counts its senders in periods of HANDOFF_CREDIT_MS. All zeroes: there are none. */
struct handoff_receiver {
    uint64_t period;
    unsigned senders, senders_before;
};

/* Books a hint of so many bytes that arrived. The caller keeps `sender_period` for each sender; it
 * begins as 0. */
struct handoff_credit handoff_grant(struct handoff_receiver *receiver, uint64_t *sender_period,
                                    struct budget *budget, uint64_t bytes, uint64_t now_ms);
