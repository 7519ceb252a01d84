/* SPDX-License-Identifier: Apache-2.0
 *
 * The method `follow` (node/FOLLOWING.md). node/waiting holds the request, and asks for a page
 * whenever something may have changed. The page passes through the loops of this node, and each
 * adds to it in one *round* with the owners of its partitions. During a copy it passes through
 * them twice, and the first pass takes only the *news*.
 *
 *     round.c       begins a round, moves the bookmarks at its end, and sends the page on
 *     questions.c   asks the owners for their changes, and decides whose answers count
 *     settling.c    chooses the page's keys, and makes sure that a majority has each one
 *     resets.c      decides when a partition is reset, and records why
 *     reporting.c   an owner's side
 *     cursor.c      the encoding of the bookmarks */
#pragma once

#include "node/listing/follow/cursor.h"
#include "node/listing/private.h"

/* What an owner says of one partition. */
enum report_state {
    REPORTED_NONE,    /* It has not answered, or its copy does not vote. */
    REPORTED_DAMAGED, /* It cannot read a changed record. */
    REPORTED_VOID,    /* The follower has no valid bookmark there. */
    REPORTED_CUT,     /* It has more changes than it has sent. */
    REPORTED_WHOLE,
};

struct report {
    uint8_t state;
    uint8_t cause;       /* of REPORTED_VOID: an enum reset_cause */
    uint16_t ask, count; /* an index in round->asks; the number of records */
    uint64_t next;       /* for the new bookmark */
    uint64_t sum;        /* of the hashes of all the partition's records */
    struct bytes records;
};

struct reported_record {
    uint64_t sequence;
    struct bytes key, object;
};

static inline struct reported_record reported_record_read(struct reader *reader)
{
    struct reported_record record = {.sequence = reader_u64(reader)};

    record.key = reader_bytes(reader, reader_u16(reader));
    record.object = reader_bytes(reader, reader_u32(reader));
    return record;
}

/* One loop of an owner, and its answer for all the partitions that it was asked about. */
struct follow_ask {
    unsigned member, loop;
    uint64_t link; /* Later messages of the round must take the same one. */
    struct call *call;
    struct buffer reports; /* u32: indexes in round->reports */
    struct buffer answer;
    struct bookmark now;
    const char *trouble; /* NULL: it has answered. */
    bool may_answer_soon;
};

/* A changed key. The sets have a bit for each owner of its partition. */
struct follow_key {
    unsigned row, rank; /* `rank`: its earliest place in a report */
    struct bytes key, object;
    struct buffer merged; /* holds `object`, unless that looks into an answer */
    unsigned reported, known, holders;
    uint64_t sequences[LAYOUT_OWNERS_MAX]; /* at the owners that have reported it */
    struct call *calls[LAYOUT_OWNERS_MAX];
    enum { KEY_LEFT_OUT, KEY_READING, KEY_WRITING, KEY_SETTLED } stage;
};

/* What the rounds so far have found. It goes from loop to loop as it lies in memory. */
struct follow_page {
    uint64_t origin; /* the link to the loop that has the client */
    unsigned first;  /* the partition whose changes come first */
    unsigned loops_done, keys, values, resets;
    unsigned causes; /* a bit for each enum reset_cause that has made a reset due */
    bool takes_news; /* This is the first of two passes through the loops. */
    bool is_behind;
    bool cursor_matters;  /* The client should get the new cursor even without changes. */
    bool lacks_bookmarks; /* An owner is back, and still differs from the others. */
    struct rpc_refusal failure;
};

struct follow_round {
    struct timer timer;
    enum { ROUND_ASKING, ROUND_SETTLING, ROUND_PASSED_ON } stage;
    uint64_t link, call, hedge_ms, asking_ends_ms, deadline_ms;
    uint64_t charged;           /* in env->request_bytes */
    struct epoch *epoch;        /* Held, so that no purge overtakes a record of this round. */
    struct rpc_request request; /* looks into `encoded` */
    struct follow_cursor cursor;
    struct follow_page page;
    struct buffer entries, resets; /* of the page, packed */
    struct buffer news;            /* for each entry of the first pass: hashes of key and object */

    unsigned rows;          /* this loop's partitions, from page.first on around the ring */
    struct report *reports; /* for each row, one of each owner */
    struct follow_ask *asks;
    struct follow_key *keys; /* by row, and then oldest first */
    unsigned ask_count, key_count, calls;
    uint64_t read_bytes;
    struct call *onward;
    uint8_t encoded[];
};

static inline unsigned follow_partition(const struct listing *listing,
                                        const struct follow_round *round, unsigned row)
{
    const struct node_config *config = &listing->env->config;

    if (round->cursor.count == 1)
        return round->cursor.first;
    return (round->page.first / config->loops + row) % round->rows * config->loops + config->loop;
}

static inline struct report *follow_reports(const struct follow_round *round, unsigned row)
{
    return &round->reports[(size_t)row * round->cursor.owners];
}

/* The set of the row's owners whose report has at least this state. */
static inline unsigned follow_owners(const struct follow_round *round, unsigned row,
                                     enum report_state least)
{
    unsigned set = 0;

    for (unsigned i = 0; i < round->cursor.owners; i++)
        set |= (unsigned)(follow_reports(round, row)[i].state >= least) << i;
    return set;
}

static inline bool follow_is_majority(const struct follow_round *round, unsigned owners)
{
    return (unsigned)__builtin_popcount(owners) > round->cursor.owners / 2;
}

/* A question whose bookmark has two equal numbers asks only for deleted and expiring keys. An owner
 * before 0.7 reports all keys instead, which costs only repeats. */
static inline bool bookmark_asks_for_endings(struct bookmark bookmark)
{
    return bookmark.reset != 0 && bookmark.reset == bookmark.next;
}

static inline void follow_charge(struct listing *listing, struct follow_round *round, size_t bytes)
{
    round->charged += bytes;
    listing->env->request_bytes += bytes;
}

/* round.c */
void follow_begin(struct listing *listing, uint64_t link, const struct message *message);
void follow_reply(struct listing *listing, const struct call_for *call,
                  const struct message *reply);
void follow_wake(struct listing *listing);
void follow_fini(struct listing *listing);

/* questions.c */
void questions_begin(struct listing *listing, struct follow_round *round);
void questions_take(struct listing *listing, struct follow_round *round, unsigned number,
                    const struct message *reply);
bool questions_are_done(struct listing *listing, struct follow_round *round);
void questions_end(struct follow_round *round);
/* NULL: the owner is down, or its link has broken since the round began. */
struct peer *questions_peer(const struct listing *listing, const struct follow_round *round,
                            const struct follow_ask *ask);
/* Notes in the page why too few of the row's owners have answered. */
void questions_explain(const struct listing *listing, struct follow_round *round, unsigned row);

/* settling.c. It is done when round->calls is 0. */
void settling_begin(struct listing *listing, struct follow_round *round);
void settling_take(struct listing *listing, struct follow_round *round, unsigned target,
                   const struct message *reply);
void settling_fini(struct follow_round *round);

/* resets.c */
void resets_end_row(struct listing *listing, struct follow_round *round, unsigned row);
/* Counts and logs the resets that the page has made due, and names their main cause. */
void resets_report(struct listing *listing, const struct follow_round *round,
                   struct map_writer *answer);

/* reporting.c */
void reporting_begin(struct listing *listing, uint64_t link, const struct message *message);
