/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether the store may have been restored from an older copy. A restored owner and a
 * lagging one could form a majority that lacks an acknowledged write. So a partition of such a
 * store votes on registers only after a comparison with all its other owners. repair/README.md
 * lists the evidence. */
#pragma once

#include "proto/wire/message.h"

struct replica;

/* Why partitions must be compared before they vote on registers, from the mildest reason to the
 * gravest. */
enum distrust {
    DISTRUST_NONE,
    DISTRUST_EARLIER,
    DISTRUST_CUT,
    DISTRUST_CRASHED,
    DISTRUST_COPIED,
    DISTRUST_OLDER,
    DISTRUST_LOST
};

struct trust {
    /* It is never DISTRUST_LOST, because votes.catching_up records that case. */
    enum distrust distrust;
    uint64_t starts;         /* the count of starts, as in store/state */
    bool objected;           /* a member knew a later start than this one */
    uint64_t first_sequence; /* records below it are from before this run */
};

/* Call this if the log ends in a torn write. */
void trust_revoke_after_log_cut(struct replica *replica);
void trust_greeted(struct replica *replica, const struct message *hello);
/* How many partitions do not vote on registers yet, and why. */
unsigned trust_waiting(const struct replica *replica, enum distrust *ret_why);
/* The cause and the remedy, or "" for DISTRUST_NONE. */
const char *trust_explain(enum distrust distrust);
