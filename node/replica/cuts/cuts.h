/* SPDX-License-Identifier: Apache-2.0
 *
 * This loop's part in the cuts of backups (node/CUTS.md). A cut begins with a *pause*, in which the
 * loop stores none of its registers. Once the cut is *made*, the writes go on, and the loop reports
 * the record that each of them replaces.
 *
 * Whenever the loop cannot do that, it ends its part in the cut. It never fails a write for it.
 *
 *     cuts.c     the pauses, and when a cut ends
 *     reports.c  the former states of one cut
 *     intents.c  the transactions that are under way */
#pragma once

#include "node/replica/cuts/reports.h"

/* Each kind of token has its own pauses and its own memory, so that one team's token cannot use up
 * what a backup of the whole cluster needs. */
enum cut_kind { CUT_OF_ALL, CUT_OF_SOME, CUT_KINDS };

enum {
    CUTS_PER_KIND = 8,
    CUT_PAUSE_SHARE = 10,   /* a loop owes a rest of nine times the length of each pause */
    CUT_REST_OWED_MS = 150, /* and begins no pause while it owes more than this */
    CUT_IDLE_MS = 60000,    /* a cut ends if nobody has asked for so long */
    CUT_YIELDS_MS = 5000,   /* or after so long, if a new cut needs its room */
};

struct cut {
    uint64_t id;
    enum cut_kind kind;
    struct buffer choice; /* its buckets (proto/wire/choice.h) */
    uint64_t vote_losses; /* replica->votes.losses when it began */
    bool is_paused;
    uint64_t paused_us; /* when the pause began */
    uint64_t until_ms;  /* when the pause runs out, or else when the cut is idle */
    struct map homes;   /* the digests of further registers that the pause covers */
    struct reports reports;
};

struct cuts {
    struct cut *at[CUT_KINDS * CUTS_PER_KIND];
    unsigned count, paused_count;
    uint64_t rested_us[CUT_KINDS]; /* from this time on, it owes no rest */
    struct replica_list delayed;   /* the operations that wait for the end of a pause */
    struct map batches;            /* see reports.c */
};

struct cut_order {
    uint64_t id;
    enum cut_kind kind;
    struct bytes choice;
    uint32_t pause_ms; /* the pause lasts at most so long */
};

/* --- for node/cutting --- */

/* Whether this loop's records could count in a round of each of its registers. */
bool cuts_may_take_part(const struct replica *replica);
/* Begins a pause. Returns NULL if the loop must rest, or has too many cuts. */
struct cut *cuts_pause(struct replica *replica, const struct cut_order *order);
uint32_t cuts_rest_ms(const struct replica *replica, enum cut_kind kind);
/* Returns NULL unless the loop has kept that cut intact. It counts as a question. */
struct cut *cuts_find(struct replica *replica, const struct cut_order *order);

/* These take lists of names (proto/wire/cut.h). */
void cut_pause_homes(struct cut *cut, struct bytes homes);
void cut_make(struct replica *replica, struct cut *cut, struct bytes homes);
void cut_report_names(struct replica *replica, struct cut *cut, struct bytes names);
void cut_end(struct replica *replica, struct cut *cut);

/* --- for writers --- */

bool cuts_pause_covers(const struct cuts *cuts, struct bytes name);
/* Call them before a register's record is replaced, and before any record is erased. */
void cuts_note_write(struct replica *replica, const struct store_key *key);
void cuts_note_erasure(struct replica *replica, const struct merkle_item *item);

/* --- for the loop --- */

/* Ends the cuts whose time is over, and reads reports ahead. */
void cuts_step(struct replica *replica);
bool cuts_have_work(const struct cuts *cuts);
uint64_t cuts_wake_ms(const struct cuts *cuts);
uint64_t cuts_memory(const struct replica *replica);
void cuts_fini(struct replica *replica);
