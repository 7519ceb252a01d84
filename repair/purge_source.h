/* SPDX-License-Identifier: Apache-2.0
 *
 * What purging (purge.h) asks of a store. All of it is answered from memory. */
#pragma once

#include "repair/merkle.h"

enum { PURGE_SHARD_BITS = 12, PURGE_SHARDS = 1 << PURGE_SHARD_BITS };

static inline unsigned purge_shard(uint64_t position)
{
    return (unsigned)(position >> (64 - PURGE_SHARD_BITS));
}

enum purge_kind {
    PURGE_ERASE,       /* a deleted or expired key */
    PURGE_STRIP,       /* a live key's old vector entries, request ids and expired siblings */
    PURGE_UNCONFIRMED, /* a record that may be outdated after damage or a restore */
    PURGE_KINDS,
};

/* Which records may be purged. */
struct purge_cut {
    uint64_t sequence; /* those written before this sequence of the log ... */
    uint64_t wall_ms;  /* ... as they are at this Unix time */
};

enum purge_match { PURGE_DIFFERENT, PURGE_SAME, PURGE_ABSENT, PURGE_SAME_UNCONFIRMED };

struct purge_search {
    enum purge_kind kind;
    struct purge_cut cut;
    uint64_t linger_ms;  /* how long a deleted or expired register is kept */
    uint64_t next, last; /* the positions that are left */
    bool done;
    unsigned work; /* roughly how many more entries may be visited */
};

struct purge_source {
    void *context;
    /* Returns a log sequence that separates all records so far from all later ones. */
    uint64_t (*mark)(void *context);
    /* Counts the keys that await this kind of purge, however young. */
    uint64_t (*waiting)(void *context, enum purge_kind kind);
    /* Continues a search in ring order. Returns how many items it found, `max` at most. */
    unsigned (*find)(void *context, struct purge_search *search, struct merkle_item *ret_items,
                     unsigned max);
    /* Returns PURGE_SAME, and completes the item, if a record with its position and hash was
     * written before `sequence`. */
    enum purge_match (*match)(void *context, struct merkle_item *item, uint64_t sequence);
    /* Appends the number (u16) of each shard, a 4,096th of the ring, in which the store has held a
     * hint or dropped a range since `sequence`. */
    void (*held)(void *context, uint64_t sequence, struct buffer *shards);
    struct merkle_source tree;
};
