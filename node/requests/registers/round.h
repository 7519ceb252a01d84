/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the replies to one round of a proposer. Owners are bits, by their index in the voters. */
#pragma once

#include "node/cluster/cluster.h"

enum { VOTERS_MAX = 2 * LAYOUT_ALL_OWNERS_MAX };

__extension__ typedef unsigned __int128 owner_bits;

static inline owner_bits owner_bit(unsigned owner)
{
    return (owner_bits)1 << owner;
}

static inline unsigned owner_first(owner_bits owners)
{
    return (uint64_t)owners ? (unsigned)__builtin_ctzll((uint64_t)owners)
                            : 64U + (unsigned)__builtin_ctzll((uint64_t)(owners >> 64));
}

/* A register's owners in all regions and both layouts. The owners in the preference list come
 * first, with the same indexes. */
struct voters {
    unsigned count, region_count;
    bool moves;
    owner_bits asked[REGIONS_MAX]; /* the owners that reads ask */
    owner_bits other[REGIONS_MAX]; /* with `moves`: those of the other layout */
    uint16_t member[VOTERS_MAX];
};

void voters_init(struct voters *voters, const struct key_preflist *preflist);
/* Whether `owners` lacks a majority of the region's owners in either layout. A layout without
 * owners there does not count. */
bool voters_miss_region(const struct voters *voters, owner_bits owners, unsigned region);

enum round_kind { ROUND_READ, ROUND_PREPARE, ROUND_ACCEPT };

enum round_result {
    ROUND_OPEN,
    ROUND_AGREED,
    ROUND_REJECTED,  /* a quorum may be reachable, but it does not agree */
    ROUND_NO_QUORUM, /* too many owners are down, have refused, or do not vote */
};

struct round {
    enum round_kind kind;
    const struct voters *voters; /* borrowed */
    owner_bits open;             /* the owners that may still reply */
    owner_bits agreed, objected;
    owner_bits without_vote;
    bool awaits_holder; /* see round_await_holder */
    bool all_suffice, holder_objects;
    uint64_t holder_run;
    unsigned last;                /* the owner that has replied last */
    uint8_t refusals[VOTERS_MAX]; /* by owner: its message_outcome; MESSAGE_ABSENT: no vote */
};

void round_init(struct round *round, enum round_kind kind, const struct voters *voters);
/* Makes the read also wait for the ballot's holder, the process with this `run`, because only it
 * knows all that it has proposed. With `all_suffice`, only the present owners can have its
 * proposals, so the agreement of all of them will do instead. */
void round_await_holder(struct round *round, uint64_t run, bool all_suffice);
/* Call it after round_reply, with the `run` of the ballots that this owner holds, or 0 if it has
 * not said. */
void round_note_run(struct round *round, unsigned owner, uint64_t run);
void round_reply(struct round *round, unsigned owner, bool agrees, bool votes);
/* The outcome MESSAGE_DONE means that the owner cannot be reached. */
void round_refusal(struct round *round, unsigned owner, enum message_outcome outcome);
/* Whether these owners are enough, unless more of them turn out to have no vote. */
bool round_is_quorum(const struct round *round, owner_bits owners);
/* Whether an open round depends on owners that a plain quorum would not need, because a voter has
 * objected or the holder has not replied. */
bool round_is_in_doubt(const struct round *round);
enum round_result round_result(const struct round *round);
