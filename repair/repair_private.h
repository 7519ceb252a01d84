/* SPDX-License-Identifier: Apache-2.0
 *
 * The state that repair.c and priority.c share. */
#pragma once

#include "proto/base/prng.h"
#include "repair/coverage.h"
#include "repair/repair.h"

struct partner {
    struct tree_owner owner;
    uint64_t due_ms;        /* of its next turn */
    uint16_t differing;     /* sixteenths that the pass under way has still to compare */
    bool again;             /* another pass is wanted after this one */
    bool demanded, exact;   /* its next pass, and this one, use whole sums */
    uint64_t work, changed; /* of this pass, in records */
    uint64_t bytes_more;    /* that it had in each differing sixteenth, on average */
    uint64_t rest_until_ms; /* after a pass that only failed */
    bool failed;            /* a record of this pass was not merged */
    bool up;
    uint64_t round_trip_ms; /* the shortest in this pass */
    /* For each sixteenth: partitions with fewer good copies than this have had their turn. */
    uint8_t copies_done[TREE_FANOUT];
};

enum stage {
    STAGE_IDLE,
    STAGE_ROOT,
    STAGE_COMPARING,
    STAGE_GIVING_UP, /* a question has failed, and the others have yet to end */
};

struct repair {
    struct layout owners; /* of both layouts (tree_unite) */
    struct coverage coverage;
    struct exchange exchange;
    struct budget *budget;
    struct prng prng;
    struct partner *partners;
    unsigned partner_count, in_line; /* the partner that was last in line for a turn */
    const uint8_t *good_copies;
    /* The turn under way. */
    enum stage stage;
    unsigned turn, sixteenth, merging;
    struct buffer first; /* struct tree_range: the partitions that it compares; empty: all */
    uint64_t begun_ms, asked_ms[EXCHANGE_QUESTIONS_MAX];
    uint64_t answer_bytes; /* of a large recent answer with records; 0: none came yet */
    uint64_t now_ms, resume_ms;
    uint64_t wake_ms, started_ms, demanded_ms, behind_since_ms;
    enum repair_audit audit;
    uint64_t audit_ms; /* when it began */
    unsigned audited;  /* the partitions below this one are done */
    struct buffer question;
};

static inline bool partner_is_due(const struct repair *repair, const struct partner *partner)
{
    return partner->up && partner->due_ms <= repair->now_ms;
}

/* Sets the turn to the partition with the fewest good copies, and returns their number. Returns
 * UINT8_MAX if no partition that can be fetched now is worse off than the others. */
unsigned priority_find(struct repair *repair);
/* Lets that turn compare the partitions of its sixteenth that have so many good copies. */
void priority_add(struct repair *repair, unsigned copies);
