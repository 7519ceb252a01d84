/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks which keys wait to be purged. Each entry of the index has flags and an expiry time for
 * that. Every few dozen entries share a summary, so that a search can skip the ranges without
 * candidates. The count of live keys thus reflects an expiry within a second or two, or within half
 * a minute in an index of millions. Private to node/store. */
#pragma once

#include "node/store/index/index.h"
#include "repair/purge_source.h"

struct store;

/* Siblings that expire within CANDIDATES_SIBLINGS_MS of each other are purged together, and their
 * entry's `due_s` is the last expiry. So a follower may hear of the first expiry that much later.
 * For registers, and for keys from checkpoints before 0.8, the span is CANDIDATES_TOGETHER_MS. */
enum { CANDIDATES_SIBLINGS_MS = 10000, CANDIDATES_TOGETHER_MS = 60000 };

/* The summary of one range of the ring. It may claim candidates that are gone, until a search
 * corrects it. */
struct candidates_range {
    uint32_t due_s; /* no entry becomes ENTRY_DUE earlier */
    bool waiting[PURGE_KINDS];
    bool expired; /* candidates_has_expired holds for some entry */
};

/* The state of the search for expired values (upkeep/expired.c). Each pass over the ring takes only
 * the records of some segments. */
struct candidates_expired {
    uint64_t count; /* the number of entries that have expired values */
    bool running;
    uint64_t next;                        /* the position at which the pass goes on */
    uint64_t first_segment, last_segment; /* the segments that this pass covers */
    /* The oldest segment that was left for the next pass, or 0 if none was. */
    uint64_t later_segment;
    uint64_t visited; /* the number of entries that this pass has visited */
    uint64_t rests_until_ms;
};

struct candidates_shard {
    uint64_t hints;
    /* The log's next sequence number when this shard last had a change of hints, or handed a record
     * to other owners. */
    uint64_t held_sequence;
};

struct store_candidates {
    unsigned bits;
    struct candidates_range *ranges; /* an array of 2^bits summaries */
    /* An array of PURGE_SHARDS. It is NULL until the store has had a hint, or has handed a record
     * over. */
    struct candidates_shard *shards;
    uint64_t waiting[PURGE_KINDS];
    uint64_t dead_bytes;  /* the size of the records that wait for PURGE_ERASE */
    uint32_t wall_s;      /* the Unix time of the last call of store_expire */
    uint32_t added_due_s; /* the earliest expiry that was added since store_watch_expired */
    /* The state of store_expire, whose passes set ENTRY_DUE on the entries that have expired. */
    uint32_t due_s;   /* no pass is needed before this time */
    uint64_t left;    /* the ranges that the pass has yet to check; 0 between passes */
    uint64_t visited; /* the number of entries that the pass has visited */
    uint64_t rests_until_ms;
    struct candidates_expired expired;
};

static inline bool candidates_is_register(const struct entry *entry)
{
    return (entry->flags & (ENTRY_DELETED | ENTRY_ENDS)) == ENTRY_DELETED;
}

/* Returns whether the entry's record is readable and still holds the bytes of an expired value. */
static inline bool candidates_has_expired(const struct entry *entry)
{
    return (entry->flags & (ENTRY_DUE | ENTRY_UNREADABLE | ENTRY_UNCONFIRMED)) == ENTRY_DUE &&
           (entry->flags & ENTRY_EXPIRING_REGISTER) != ENTRY_DELETED;
}

void store_candidates_reset(struct store_candidates *candidates);
void store_candidates_fini(struct store_candidates *candidates);
/* Sets the entry's purge flags and its `due_s` from its object. The entry must not be counted by
 * store_candidates_count at that moment. */
void store_candidates_describe(struct entry *entry, struct bytes object);
/* Updates the counts and the summary when an entry is added to the index or removed from it. */
void store_candidates_count(struct store *store, const struct entry *entry, bool added);
/* Like store_candidates_describe, for an entry that is counted already. It updates the counts
 * too. */
void store_candidates_review(struct store *store, struct entry *entry, struct bytes object);
/* Makes store_expire look at the entries around this position again, at this Unix time. */
void store_candidates_judge_at(struct store_candidates *candidates, uint64_t position,
                               uint32_t due_s);
/* Makes store_expire look again at all entries that have expired or are deleted. */
void store_candidates_recheck_expired(struct store_candidates *candidates);

/* Returns whether the entry is deleted, expired or unconfirmed, so that no client can read it. */
bool candidates_is_dead(const struct entry *entry);
