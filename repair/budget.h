/* SPDX-License-Identifier: Apache-2.0
 *
 * How much background work one loop may do. Hints, anti-entropy, handover and purging share one
 * budget. A loop without requests works in large *portions* (batches of records) and does not
 * pause. A loop that serves requests works in small portions, because a request may have to wait
 * for one. The portions then get a share of the loop's time, which adapts to the measured load.
 * This code does no I/O; repair/README.md has the reasons.
 *
 * The core has no clock, so it books a portion at a fixed cost for each record and byte. If
 * portions really take longer, idle time shrinks, and the share falls. If they take less,
 * background work gets less than its share. So the normal pace has a minimum of 15 %, which still
 * gives 10 % on a fast machine. */
#pragma once

#include "proto/base/bytes.h"

enum budget_limits {
    BUDGET_RECORDS_MAX = 1024,       /* in one portion, when the loop is idle */
    BUDGET_RECORD_US = 2,            /* the assumed cost of moving a record, ... */
    BUDGET_BYTES_PER_US = 300,       /* ... plus 1 us for this many bytes */
    BUDGET_SEARCH_WORK = 32768,      /* index entries that one batch of work may visit */
    BUDGET_VISITED_PER_RECORD = 512, /* visiting so many costs as much as moving a record */
    BUDGET_WHOLE = 1000,             /* shares are thousandths */
    BUDGET_LOCAL_PAUSE_MS = 1000,    /* the longest pause of local work under a rate limit */
    BUDGET_PAUSE_MS_MAX = 60000,     /* the longest pause that a message can ask for */
};

/* These numbers are sent between nodes. */
enum budget_pace { PACE_NORMAL, PACE_GENTLE, PACE_FAST, PACE_COUNT };

/* A loop's measurements. All but `now_ms` and `disk_ms` are totals since its start. */
struct budget_sample {
    uint64_t now_ms;
    uint64_t worked_us;           /* the time in which the loop did not wait for events */
    uint64_t operations;          /* clients' requests, including those that peers coordinate */
    uint64_t answered, waited_us; /* the requests that were timed, and their total latency */
    uint64_t disk_ms;             /* how long a sync has been outstanding */
};

struct budget { /* all zeroes: idle, at the normal pace */
    enum budget_pace pace;
    uint64_t bytes_per_s; /* the operator's limit; 0: none */

    struct budget_sample last;
    uint64_t serving_until_ms;     /* from then on, the loop counts as idle */
    uint64_t load;                 /* operations per second, smoothed */
    uint64_t idle_us, requests_us; /* idle time and time for requests per tick, smoothed */
    uint64_t usual_us;             /* how long requests wait without background work */
    unsigned share;                /* of the loop's time; 0: no limit */

    uint64_t spent_us;        /* time booked since the last tick */
    uint64_t booked_until_us; /* the work so far has used up the budget until this time */
    uint64_t listed_until_us; /* as `booked_until_us`, for listings of keys */
    unsigned copies, copying_ticks;
    unsigned reached; /* the part of its share that copying has lately used; 0: not measured */
};

const char *budget_pace_name(enum budget_pace pace);
MUST_CHECK bool budget_pace_of(struct bytes name, enum budget_pace *ret_pace);

/* Whether a rate limit has risen. 0 means unlimited. */
static inline bool budget_limit_rises(uint64_t before, uint64_t after)
{
    return before != 0 && (after == 0 || after > before);
}

/* A higher limit also cancels the time that was booked under the lower one. */
void budget_set_limit(struct budget *budget, uint64_t bytes_per_s);

void budget_tick(struct budget *budget, const struct budget_sample *sample);

/* Whether the loop serves 1,000 operations a second or more. Used by compaction and the scrub. */
bool budget_is_loaded(const struct budget *budget);

/* The present limits of one portion; never 0. */
unsigned budget_records(const struct budget *budget);
uint64_t budget_bytes(const struct budget *budget);
/* How many portions may be in flight. Callers add more for a long round trip. */
unsigned budget_portions(const struct budget *budget);

/* Charges a portion of work to the budget. Returns the milliseconds to pause before the next. */
unsigned budget_spend(struct budget *budget, uint64_t now_ms, unsigned records, uint64_t bytes);
/* As budget_spend, but the bytes do not count against the operator's rate limit. Under such a limit
 * the pause is kept short, because the limit may be lifted meanwhile. */
static inline unsigned budget_spend_locally(struct budget *budget, uint64_t now_ms,
                                            unsigned records, uint64_t bytes)
{
    const unsigned pause_ms = budget_spend(
        budget, now_ms, records + (unsigned)(bytes / BUDGET_BYTES_PER_US / BUDGET_RECORD_US), 0);

    return budget->bytes_per_s ? MIN(pause_ms, BUDGET_LOCAL_PAUSE_MS) : pause_ms;
}

/* Charges the reads of a listing, and returns the pause. Listings get the same share as the other
 * work, but on an account of their own: a client waits for them, so they must not queue behind
 * repair, or behind its rate limit. */
unsigned budget_spend_listing(struct budget *budget, uint64_t now_ms, unsigned records,
                              uint64_t bytes);

/* Notes that a portion was copied from or to another owner, to measure the speed of copying. */
void budget_note_copy(struct budget *budget);
/* How long copying so much would take at the present share and the measured rate. */
uint64_t budget_estimate_ms(const struct budget *budget, uint64_t records, uint64_t bytes);
/* How long an ordinary cloud disk takes to deliver so many bytes in so many reads. */
uint64_t budget_disk_ms(uint64_t reads, uint64_t bytes);
