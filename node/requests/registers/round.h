/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the replies to one round of a proposer. Owners are bits, by their index in the place. */
#pragma once

#include "node/cluster/cluster.h"

enum round_kind { ROUND_READ, ROUND_PREPARE, ROUND_ACCEPT };

enum round_result {
    ROUND_OPEN,
    ROUND_AGREED,
    ROUND_REJECTED,  /* a quorum may be there, but it does not agree */
    ROUND_NO_QUORUM, /* too many owners are down, have refused, or do not vote */
};

struct round {
    enum round_kind kind;
    uint32_t owners;       /* those that reads ask; a majority of them must vote and agree */
    uint32_t other_owners; /* while the key moves, a majority of these must agree, too */
    uint32_t open;         /* they may still reply */
    uint32_t agreed, objected;
    uint32_t without_vote;
    unsigned last;                  /* the owner that has replied last */
    uint8_t refusals[PREFLIST_MAX]; /* enum message_outcome; MESSAGE_ABSENT: it does not vote */
};

void round_init(struct round *round, enum round_kind kind, const struct place *place);
void round_reply(struct round *round, unsigned owner, bool agrees, bool votes);
/* MESSAGE_DONE: the owner cannot be reached. */
void round_refusal(struct round *round, unsigned owner, enum message_outcome outcome);
/* Whether these owners are enough, unless more of them turn out to have no vote. */
bool round_is_quorum(const struct round *round, uint32_t owners);
enum round_result round_result(const struct round *round);
