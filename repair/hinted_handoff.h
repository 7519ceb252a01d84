/* SPDX-License-Identifier: Apache-2.0
 *
 * Hinted handoff, which brings an owner the writes that it missed while it was down. With a sloppy
 * quorum (node/requests/write_quorum.h), a fallback stores such a write as a *hint*: a copy that
 * names the owner for which it is meant. When the owner is back, the fallback sends it the hint,
 * and removes the hint once the owner has synced it. If a hint is lost, anti-entropy (repair.h)
 * brings the write later.
 *
 * node/replica/hint_intake.c decides whether a fallback takes a hint, and
 * node/background/hint_delivery.c reads, sends and removes the hints. This file is the flow
 * control, which keeps all fallbacks together from overwhelming an owner that has just returned. A
 * fallback sends its hints in portions, as far as its own budget for background work allows. The
 * owner divides its budget among the fallbacks that are sending, and each acknowledgement tells a
 * fallback its share, the *credit*.
 *
 * Source: section 4.6 of the Dynamo paper. The flow control is our addition. */
#pragma once

#include "repair/budget.h"

enum {
    /* An owner lets all senders together have this many portions in flight, so that it can work on
     * some while others are being synced. */
    HANDOFF_PORTIONS = 16,
    HANDOFF_CREDIT_MAX = 4096,
    /* A hint counts as this many records in a budget, because it needs a message of its own and
     * must be removed afterwards. */
    HANDOFF_RECORDS = 2,
    HANDOFF_CREDIT_MS = 1000, /* A credit expires this long after its pause has ended. */
    HANDOFF_FIRST_MAX = 128,  /* A sender without a credit may have this many hints in flight. */
    /* In a large cluster it may have fewer, so that all senders together stay below this number. */
    HANDOFF_SHARED_MAX = 1024,
    /* A sender begins no further hint while this many bytes are in flight. */
    HANDOFF_BYTES_MAX = 4 << 20,
    HANDOFF_REFUSED_MS = 500, /* The pause after a refusal or a lost link. */
    HANDOFF_PASS_MS = 200,    /* The pause between two passes over the hints. */
};

struct handoff_credit {
    uint32_t hints;    /* How many hints the sender may have in flight. */
    uint32_t pause_ms; /* How long the sender must wait before it sends more. */
};

/* --- The fallback, for one owner --- */

struct handoff_sender { /* A zeroed sender has nothing in flight, and may begin at once. */
    /* The number of hints in flight, and the number in the current portion. */
    unsigned under_way, portion;
    uint64_t bytes, portion_bytes;
    unsigned credit;
    uint64_t credit_until_ms, not_before_ms;
};

/* Returns whether one more hint may be sent in this portion. `nodes` is the size of the cluster,
 * because any node may have hints for the same owner. */
bool handoff_may_send(const struct handoff_sender *sender, const struct budget *budget,
                      unsigned nodes, uint64_t now_ms);
void handoff_sent(struct handoff_sender *sender, uint64_t bytes);
/* Ends the portion, and charges it to the budget. `last` is true if it also ends a pass over the
 * hints. */
void handoff_portion_end(struct handoff_sender *sender, struct budget *budget, bool last,
                         uint64_t now_ms);
void handoff_acked(struct handoff_sender *sender, struct handoff_credit credit, uint64_t now_ms);
/* Takes a hint out of those in flight, whether it was delivered or has failed. */
void handoff_done(struct handoff_sender *sender, uint64_t bytes, bool failed, uint64_t now_ms);

/* --- The owner --- */

/* Counts the fallbacks that have sent hints in this period of HANDOFF_CREDIT_MS, and in the one
 * before. A zeroed receiver has seen none. */
struct handoff_receiver {
    uint64_t period;
    unsigned senders, senders_before;
};

/* Charges a hint that has arrived to the owner's budget, and returns the credit for its sender. The
 * caller keeps a `sender_period` for each sender, which begins as 0. */
struct handoff_credit handoff_grant(struct handoff_receiver *receiver, uint64_t *sender_period,
                                    struct budget *budget, uint64_t bytes, uint64_t now_ms);
