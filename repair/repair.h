/* SPDX-License-Identifier: Apache-2.0
 *
 * Anti-entropy of one loop: decides when to compare with which other owner, and which partitions
 * vote. Events in, effects out; node/background/anti_entropy.c moves the bytes.
 *
 * A pass with a partner compares the roots, then each sixteenth of the ring that differs. Partners
 * take turns by sixteenths, so a record that two partners have is fetched once. Within a turn
 * several questions are under way. Partitions that lack data here, and have fewer good copies than
 * other such partitions, get turns of their own before the rest.
 *
 * Partners in other regions take turns among themselves, so that repair within a region never waits
 * for a long round trip. Such a turn compares all sixteenths that differ, in two rounds. The first
 * fetches only the partitions of which this loop is the region's first owner. The other owners do
 * the same, and all pass their records on. The second round fetches what is still missing then.
 * The turns with that region's other owners, which have nearly the same records, need one round. */
#pragma once

#include "repair/budget.h"
#include "repair/exchange.h"

enum {
    REPAIR_INTERVAL_MS = 4000,                         /* between two passes with one partner */
    REPAIR_FAR_INTERVAL_MS = 20000,                    /* the same in another region */
    REPAIR_QUESTIONS_MAX = 2 * EXCHANGE_QUESTIONS_MAX, /* under way, here and to other regions */
};

struct repair_config {
    const struct layout *layout, *next; /* the old and the new owners; `next` may be NULL */
    bool copying;                       /* what only `next` gives to this loop must be fetched */
    bool unsettled;        /* no comparison counts for a vote or a copy before REPAIR_SETTLED */
    struct repair *former; /* of the epoch before, or NULL: what was behind there stays so */
    struct merkle_owner self;
    struct merkle_source source; /* borrowed, like the budget */
    struct budget *budget;
    const uint8_t *good_copies; /* of each partition, as far as is known; borrowed, too */
    const uint64_t *appended;   /* the number of the store's last write; borrowed, or NULL */
    uint64_t far_bytes_per_s;   /* that may be fetched from other regions; 0: no limit */
    uint64_t seed;
};

enum repair_event_kind {
    /* These may have effects. */
    REPAIR_TICK = 1,  /* repair_wake_ms is reached */
    REPAIR_ANSWER,    /* number, bytes, recovering; pause_ms: the partner asks for it */
    REPAIR_NO_ANSWER, /* number: the question was refused or lost */
    REPAIR_MERGED,    /* number: all records of that effect; changed: how many brought news */
    /* These have none. */
    REPAIR_NOT_MERGED, /* partition: one of those records could not be read or stored */
    REPAIR_UP,         /* partner: it can be asked, on a new link */
    REPAIR_DOWN,       /* partner */
    REPAIR_LOST,       /* partition: it lacks data that it had */
    REPAIR_LOST_ALL,
    REPAIR_DOUBT,     /* the store may be from a backup */
    REPAIR_AWAY,      /* this node may have missed writes */
    REPAIR_DEMAND,    /* an operator wants everything compared now */
    REPAIR_SETTLED,   /* every member has announced the epoch */
    REPAIR_AUDIT,     /* begins an audit */
    REPAIR_HURRY,     /* the next comparisons should begin now */
    REPAIR_ROOM,      /* the disk has room again */
    REPAIR_PASSED_ON, /* another owner in this region has passed on records that it fetched */
    REPAIR_WANTED,    /* partner, since_ms: it wants a comparison that begins after that time */
};

/* An audit is done when every partition was compared with all its other owners, by whole sums. It
 * is cancelled if an owner may have lost data meanwhile: a record could have moved from that owner
 * to one that was already compared. */
enum repair_audit { AUDIT_NONE, AUDIT_RUNNING, AUDIT_DONE };

struct repair_event {
    enum repair_event_kind kind;
    uint64_t now_ms, since_ms;
    uint64_t window; /* ANSWER: the bytes that may be under way from the partner; 0: no limit */
    struct merkle_owner partner;
    unsigned number, partition, changed, pause_ms;
    bool recovering; /* the partner has lost data */
    struct bytes bytes;
};

/* At most one of the two is set. The views live until the next step. */
struct repair_effects {
    struct bytes question; /* send it to `partner`, then feed ANSWER or NO_ANSWER */
    struct bytes records;  /* merge them (exchange_record_next), then feed MERGED */
    struct merkle_owner partner;
    unsigned number;       /* of the question: below REPAIR_QUESTIONS_MAX, and not under way */
    uint32_t answer_bytes; /* the size to ask for; 0: the partner's budget decides */
};

struct repair_status {
    unsigned partitions;         /* that this loop owns; of these: */
    unsigned recovering;         /* do not vote */
    unsigned behind;             /* do not vote, or are stale */
    unsigned incoming, uncopied; /* are new here in a copying epoch; of those, are not complete */
    unsigned demanded;           /* were not compared with all other owners since the last DEMAND */
    uint64_t behind_bytes;       /* estimated from the sizes of the partners' trees */
    uint64_t behind_since_ms;    /* 0: nothing is behind */
    uint64_t compared_ms; /* the oldest comparison, or the start; UINT64_MAX: none is needed */
};

struct repair;

struct repair *repair_new(const struct repair_config *config, uint64_t now_ms);
void repair_set_far_rate(struct repair *repair, uint64_t bytes_per_s); /* a new `far_bytes_per_s` */
void repair_free(struct repair *repair);
void repair_step(struct repair *repair, const struct repair_event *event,
                 struct repair_effects *ret_effects);
uint64_t repair_wake_ms(const struct repair *repair); /* UINT64_MAX: nothing is due */

/* Answers a partner's question, as exchange_answer. `bytes`: the size that it asks for, or 0. */
MUST_CHECK int repair_answer(const struct repair *repair, struct bytes question, uint32_t bytes,
                             struct exchange_answer *ret_answer);

/* Whether the question with this number goes to another region. */
static inline bool repair_asks_far(unsigned number)
{
    return number >= EXCHANGE_QUESTIONS_MAX;
}

bool repair_votes(const struct repair *repair, unsigned partition);
/* Whether the partition is being refilled, or copied to this loop. */
bool repair_must_fetch(const struct repair *repair, unsigned partition);
bool repair_all_vote(const struct repair *repair);
/* Whether the partition is not doubted, and the records fetched for that are within `synced`. */
bool repair_trusts(const struct repair *repair, unsigned partition, uint64_t synced);
/* The same for all partitions. False while the loop has none, or has not copied its new ones. */
bool repair_trusts_all(const struct repair *repair, uint64_t synced);
unsigned repair_doubted(const struct repair *repair); /* partitions */
/* This loop has all that the partner had at the time that is returned. 0: no time is known. */
uint64_t repair_compared_ms(const struct repair *repair, struct merkle_owner partner);
enum repair_audit repair_audit(const struct repair *repair);
/* Whether reads may switch to the new owners as far as this loop is concerned. */
bool repair_copied(const struct repair *repair);
/* Whether reads should ask this loop last: for this partition, for some partition. */
bool repair_behind(const struct repair *repair, unsigned partition);
bool repair_any_behind(const struct repair *repair);
/* Visits all partitions. */
void repair_status(const struct repair *repair, struct repair_status *ret_status);
