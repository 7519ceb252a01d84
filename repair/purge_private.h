/* SPDX-License-Identifier: Apache-2.0
 *
 * What the leading and the answering side of purging share. */
#pragma once

#include "repair/purge.h"

enum {
    PURGE_LAG = 2,                     /* epochs from k to the one that all have announced */
    PURGE_FIRST_EPOCH = 2 + PURGE_LAG, /* in which a key can be purged */
    PURGE_EPOCHS = 8,                  /* whose marks are kept */
    PURGE_PERIODS = 12,                /* in the delay */
    PURGE_ITEM_SIZE = 16,
};

/* Numbers are on the wire. */
enum purge_step { PURGE_IDLE, PURGE_HELD, PURGE_COMPARE, PURGE_COMMIT, PURGE_CONFIRM, PURGE_HINTS };
enum purge_verdict {
    PURGE_NO,
    PURGE_YES,
    PURGE_NO_VOTE,
    PURGE_ALSO_UNCONFIRMED, /* confirm: it has the same record, and doubts it, too */
    PURGE_OBSOLETE, /* confirm: it has received all records of that age, and lacks this one */
    PURGE_SILENT,   /* never sent */
};
enum { PURGE_ALL_VERDICTS = PURGE_KINDS }; /* the kind of a confirm; nodes before 0.2 know three */

/* A search through all partitions that this loop leads. */
struct purge_round {
    bool running;
    uint64_t next;  /* position */
    uint64_t epoch; /* k when it began */
    uint64_t begun_ms;
};

struct purge {
    struct purge_config config;
    struct epoch *epoch;
    const struct layout *layout; /* its readers' */
    bool announced;
    uint64_t now_ms, wall_ms, entered_ms;
    uint64_t first_epoch;            /* of this run */
    uint64_t entered[PURGE_EPOCHS];  /* marks of the log, by the epoch's number */
    uint64_t horizons[PURGE_EPOCHS]; /* this loop's, when it entered each */
    struct purge_moment {
        uint64_t now_ms, wall_ms, sequence;
    } moments[PURGE_PERIODS + 1]; /* one a period, the newest first */

    struct purge_round rounds[PURGE_KINDS];
    uint64_t next_ms, since_ms, blocker;
    bool blocked;               /* in this round of erasing */
    struct purge_search oldest; /* for keys that have waited since `oldest_ms` */
    uint64_t oldest_ms, oldest_next_ms;

    uint64_t lead_all_k; /* this loop leads all its partitions up to a round with this k */
    bool leads_all;      /* in the present round */

    uint64_t k;           /* of the questions */
    bool held_known;      /* for k: */
    uint64_t earliest_ms; /* of the members' wall clocks */
    uint8_t held[PURGE_SHARDS / 8];

    uint64_t hints_epoch, hints_next_ms; /* of the question about hints */
    uint64_t common;                     /* the least horizon in its answers */

    enum purge_step step;
    bool failed;
    struct buffer partners; /* struct merkle_owner: those of this step */
    unsigned asked, answered;
    enum purge_kind kind;
    unsigned count;
    struct merkle_item items[PURGE_PORTION_MAX];
    uint8_t verdicts[PURGE_PORTION_MAX]; /* of each item: those that were given, by bit */
    struct buffer question;
};

bool purge_stable_since(const struct purge *purge, uint64_t k);
/* The mark at which this run entered epoch k. 0: there is none, or owners have changed since. */
uint64_t purge_mark_of(const struct purge *purge, uint64_t k);
/* The newest moment that lies the whole delay back; all zeroes if there is none. */
struct purge_moment purge_delayed(const struct purge *purge);
/* The Unix time. A jump forward counts only when it has lasted for the delay. */
uint64_t purge_wall_ms(const struct purge *purge);
struct merkle_owner purge_self(const struct purge *purge);
