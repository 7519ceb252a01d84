/* SPDX-License-Identifier: Apache-2.0
 *
 * A transaction rewrites a register's record even if it leaves the value as it is. For followers,
 * such a record keeps the sequence number at which its value was first stored (node/FOLLOWING.md,
 * "Unchanged registers"). So a follower that has passed that number does not get it again, and any
 * other finds it at its old place.
 *
 * These numbers exist only in memory, and only for followed buckets. A record without one is found
 * under its own sequence number, which costs only a repeat. */
#pragma once

#include "node/store/store.h"

struct entry;

/* The `state` of a register that has never had a value. */
enum { STATE_UNWRITTEN = 0 };

/* Since when a register's record has had its state. */
struct state_age {
    uint64_t sequence; /* of the record that this describes */
    uint64_t state;
    /* The sequence number of the first record with this state, or 0 if it was never written. */
    uint64_t first : 62;
    uint64_t pending : 1, replaced : 1;
};

/* The ages lie in one block, so that the system gets their memory back when keys need it. */
struct store_unchanged {
    struct state_age *ages; /* sorted by `sequence`, because each new record has a higher one */
    size_t count, capacity;
    struct state_age inherited; /* what the latest record has from the one that it has replaced */
};

bool store_has_followers(const struct store *store);
/* Call this right after a register's record is put. Two records may have the same `state` only if
 * they show the same write. `pending` says that a change waits for its transaction's outcome. */
void store_note_state(struct store *store, const struct store_key *key, uint64_t state,
                      bool pending);
/* Whether all of the key's records from before `sequence` until now have had this state. */
bool store_had_state(const struct store *store, const struct store_key *key, uint64_t state,
                     uint64_t sequence);

/* --- For node/store --- */

/* Returns false if a search from `since` on need not find the entry. Otherwise it sets the sequence
 * number under which that search finds it. */
bool unchanged_find(const struct store *store, const struct entry *entry, uint64_t since,
                    uint64_t *ret_sequence);
/* Call this when the index entry `set` replaces `former`, while that still has its notice. Either
 * may be NULL. */
void unchanged_replace(struct store *store, const struct entry *former, const struct entry *set);
/* Forgets the oldest ages if they take more memory than they may now. */
void unchanged_give_way(struct store *store);
uint64_t unchanged_memory(const struct store_unchanged *unchanged);
void unchanged_fini(struct store_unchanged *unchanged);
