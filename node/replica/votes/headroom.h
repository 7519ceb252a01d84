/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps anti-entropy from filling the memory that clients need. After a network split, each side
 * has deleted or expired keys that the other lacks, and all of them together may not fit. They need
 * not be copied, because their owners can purge them where they are. A comparison that skipped such
 * a record does not count as complete. */
#pragma once

#include "node/replica/write.h"

/* The last part of the keys' memory, which anti-entropy leaves to clients. */
struct headroom {
    uint64_t taken; /* keys that anti-entropy has stored in the headroom in this epoch */
    /* When a fetched record was last refused for lack of memory, or 0 if there has been room
     * since. */
    uint64_t held_ms;
    uint64_t full_ms; /* when the disk last had no room for a key that this loop lacks; 0: never */
    uint64_t clogged_ms; /* since when tombstones have left no room for a move, or 0 */
};

/* Whether a record that anti-entropy has fetched must be skipped for now, to leave memory for
 * clients. */
bool headroom_holds_back(struct replica *replica, const struct replica_merge *merge);
void headroom_note_full_disk(struct replica *replica); /* a fetched key did not fit on the disk */
/* Whether a fetched record was lately refused for lack of memory or disk. */
bool headroom_has_held_back(const struct replica *replica);
/* Whether memory or disk is near its limit, and a purge would make room. */
bool headroom_wants_purge(const struct replica *replica);
/* Whether a copy of a new key may be stored although the keys have used up their memory. */
bool headroom_may_overdraw(const struct replica *replica, const struct store_key *key);
/* Like headroom_may_overdraw, for a hint delivered during a move. Refusing it could deadlock: a
 * returning member waits until its writes are delivered, and the purge waits for that member. */
bool headroom_takes_handoff(const struct replica *replica, const struct store_key *key);
/* Whether a move has had no room for a while, and a purge would make some. */
bool headroom_is_clogged(const struct replica *replica);
void headroom_tick(struct replica *replica);
