/* SPDX-License-Identifier: Apache-2.0
 *
 * Which keys wait to be purged. Each entry of the index has flags and a time for that. A summary
 * for every few dozen entries lets a search skip the others. So the count of live keys follows
 * expiry within a second or two, or half a minute in an index of millions. Private to
 * node/store. */
#pragma once

#include "node/store/index/index.h"
#include "repair/purge_source.h"

struct store;

/* Siblings that expire within this time are purged together, and `due_s` is that of the last. So a
 * follower may hear of the first one that much later. Registers have the longer time, and so have
 * keys in the checkpoints of nodes before 0.8. */
enum { CANDIDATES_SIBLINGS_MS = 10000, CANDIDATES_TOGETHER_MS = 60000 };

/* The summary of one range of the ring. It may claim candidates that are gone, until a search
 * corrects it. */
struct candidates_range {
    uint32_t due_s; /* no entry becomes ENTRY_DUE earlier */
    bool waiting[PURGE_KINDS];
    bool expired; /* candidates_has_expired holds for some entry */
};

/* The search for expired values (expired.c). A pass over the ring takes those of some segments. */
struct candidates_expired {
    uint64_t count; /* entries */
    bool running;
    uint64_t next;                        /* position */
    uint64_t first_segment, last_segment; /* of this pass */
    uint64_t later_segment;               /* the oldest that waits for the next; 0: none does */
    uint64_t visited;                     /* entries */
    uint64_t rests_until_ms;
};

struct candidates_shard {
    uint64_t hints;
    uint64_t held_sequence; /* when a hint or a dropped key last left */
};

struct store_candidates {
    unsigned bits;
    struct candidates_range *ranges; /* 2^bits */
    struct candidates_shard *shards; /* PURGE_SHARDS; NULL: nothing was ever held */
    uint64_t waiting[PURGE_KINDS];
    uint64_t dead_bytes;  /* of the records that wait for PURGE_ERASE */
    uint32_t wall_s;      /* the latest time by which entries were judged */
    uint32_t added_due_s; /* the earliest expiry that was added since store_watch_expired */
    /* A pass marks the entries whose time has come. */
    uint32_t due_s;   /* no pass is needed before this time */
    uint64_t left;    /* ranges; 0: no pass is under way */
    uint64_t visited; /* entries */
    uint64_t rests_until_ms;
    struct candidates_expired expired;
};

static inline bool candidates_is_register(const struct entry *entry)
{
    return (entry->flags & (ENTRY_DELETED | ENTRY_ENDS)) == ENTRY_DELETED;
}

/* The record can be read, and has the bytes of an expired value. */
static inline bool candidates_has_expired(const struct entry *entry)
{
    return (entry->flags & (ENTRY_DUE | ENTRY_UNREADABLE | ENTRY_UNCONFIRMED)) == ENTRY_DUE &&
           (entry->flags & ENTRY_EXPIRING_REGISTER) != ENTRY_DELETED;
}

void store_candidates_reset(struct store_candidates *candidates);
void store_candidates_fini(struct store_candidates *candidates);
/* Sets the flags and the time of an entry that is not counted at the moment. */
void store_candidates_describe(struct entry *entry, struct bytes object);
/* Updates the counts and the summary when an entry is added to the index or removed from it. */
void store_candidates_count(struct store *store, const struct entry *entry, bool added);
/* Describes an entry of the index anew. */
void store_candidates_review(struct store *store, struct entry *entry, struct bytes object);
/* Makes store_expire look at the entries around this position again, at this Unix time. */
void store_candidates_judge_at(struct store_candidates *candidates, uint64_t position,
                               uint32_t due_s);
/* Makes store_expire look again at all entries that have expired or are deleted. */
void store_candidates_recheck_expired(struct store_candidates *candidates);

/* Whether it is deleted, expired or unconfirmed, so that no client can read it. */
bool candidates_is_dead(const struct entry *entry);
