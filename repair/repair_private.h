/* SPDX-License-Identifier: Apache-2.0
 *
 * The state that repair.c, turns.c and priority.c share. */
#pragma once

#include "proto/base/prng.h"
#include "repair/coverage.h"
#include "repair/repair.h"

struct partner {
    struct merkle_owner owner;
    uint64_t due_ms;    /* of its next turn */
    uint64_t pass_ms;   /* when its last pass began */
    uint16_t differing; /* a bit for each sixteenth of the ring still to compare */
    bool again;         /* another pass is wanted after this one */
    /* The partner has asked for a comparison (REPAIR_WANTED), to measure replication lag. */
    bool waits;
    bool stood_back; /* in this pass, it has yielded to a partner that `waits` */
    /* Whether to compare full 8-byte sums instead of digests. `demanded` is for the next pass, and
     * `exact` for the present one. */
    bool demanded, exact;
    uint64_t work, changed; /* this pass's cost in records, and the records that changed */
    /* How many more bytes the partner stores than this loop, divided by the number of ranges that
     * differ. */
    uint64_t bytes_more;
    uint64_t rest_until_ms; /* back-off after a failed pass that changed nothing */
    bool failed;            /* a record of this pass was not merged */
    bool up;
    uint64_t round_trip_ms; /* the shortest in this pass */
    uint64_t window;        /* the bytes that may be in flight, as of its last answer */
    /* For each sixteenth of the ring, the progress of priority.c in this pass. Partitions with
     * fewer good copies than this have already been given priority. */
    uint8_t copies_done[MERKLE_FANOUT];
};

enum stage {
    STAGE_IDLE,
    STAGE_ROOT,
    STAGE_COMPARING,
    STAGE_GIVING_UP, /* a question has failed, and the others have yet to end */
};

/* Partners that take turns: those in this region, or those in all others. */
struct turns {
    bool far;
    struct exchange exchange;
    struct partner *partners;
    unsigned partner_count, in_line; /* `in_line` is the round-robin index */
    /* The turn under way. */
    enum stage stage;
    unsigned turn, sixteenth, merging;
    /* The ranges (struct merkle_range) that the turn compares. If empty, it compares all of
     * `sixteenth`. */
    struct buffer first;
    uint64_t begun_ms, asked_ms[EXCHANGE_QUESTIONS_MAX];
    uint64_t answer_bytes; /* expected size of an answer with records; 0: none came yet */
    uint64_t resume_ms;
    /* The latest time at which a turn with another region begins its second round. */
    uint64_t yields_until_ms;
    struct budget link; /* enforces the rate limit between regions */
};

struct repair {
    struct layout owners; /* the owners in the old and the new layout (merkle_unite) */
    struct coverage coverage;
    struct budget *budget;
    struct prng prng;
    const uint8_t *good_copies;
    struct turns near, far;
    uint64_t now_ms, wake_ms, started_ms, demanded_ms, behind_since_ms;
    uint64_t partition_bytes; /* the mean partition size at the fullest partner, during a refill */
    uint64_t passed_on_ms;    /* when another owner last passed records on */
    enum repair_audit audit;
    uint64_t audit_ms; /* when it began */
    unsigned audited;  /* the partitions below this one are done */
    struct buffer question;
};

static inline bool partner_is_due(const struct repair *repair, const struct partner *partner)
{
    return partner->up && partner->due_ms <= repair->now_ms;
}

/* Starts the next pass soon, but not before `rest_until_ms`. Otherwise a fetch that fails and
 * stalls the loop would trigger itself again. */
static inline void partner_hurry(struct partner *partner)
{
    partner->again = true;
    partner->due_ms = partner->demanded ? 0 : partner->rest_until_ms;
}

static inline bool repair_lacks_data(const struct repair *repair)
{
    return repair_any_behind(repair) || repair->coverage.uncopied > 0;
}

/* Notes that a partner's root has this many bytes more than this loop's. */
void repair_note_root(struct repair *repair, const struct merkle_view *view, uint64_t bytes_more);

/* These are in turns.c. In events and effects, questions to other regions have the numbers from
 * EXCHANGE_QUESTIONS_MAX up. */
void turns_ask(struct repair *repair, struct turns *turns, struct repair_effects *effects);
void turns_answer(struct repair *repair, struct turns *turns, const struct repair_event *event,
                  struct repair_effects *effects);
uint64_t turns_wake_ms(const struct repair *repair, const struct turns *turns);

/* priority.c, for the partners in this region. */
/* Gives the next turn to the partition with the fewest good copies, and returns how many it has.
 * Returns UINT8_MAX if no fetchable partition is worse off than the rest. */
unsigned priority_find(struct repair *repair);
/* Adds to that turn the partitions in its sixteenth of the ring that have `copies` good copies. */
void priority_add(struct repair *repair, unsigned copies);
