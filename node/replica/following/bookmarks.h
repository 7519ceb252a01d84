/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a follower's bookmark is still valid: whether this loop's index can show all that
 * has changed in a partition since the bookmark was made. An invalid bookmark is called *void*
 * (node/FOLLOWING.md). */
#pragma once

#include "node/metrics/counters.h"
#include "node/store/index/buckets.h"
#include "proto/base/map.h"

struct replica;

enum { FORMER_RUNS_MAX = 16 };

/* How far a follower has read one owner's copy of one partition. */
struct bookmark {
    uint64_t run;  /* Identifies the owner's start that made it. 0: there is no bookmark. */
    uint64_t next; /* The records below this sequence number have been reported. */
    /* Is set while the follower rereads the partition after a reset. The follower needs no
     * tombstones below this sequence number, so they may be purged. It is 0 once `next` has reached
     * it. */
    uint64_t reset;
};

/* A *floor* is the lowest sequence number that is still valid. A bookmark is void if `next` and
 * `reset` both lie below the floor of its partition or bucket. */
struct bookmarks {
    uint64_t *partition_floors;
    uint64_t bucket_floors[STORE_TAGS]; /* By shared tag. Entry 0 applies to all buckets. */
    /* A followed bucket has a floor of its own in `followed`, which purges in other buckets do not
     * raise. If only the shared tag of a purged record is known, the purge raises `unknown_floors`,
     * which apply to followed buckets too. */
    struct map followed; /* struct followed_bucket, by its id */
    uint64_t unknown_floors[STORE_TAGS];
    /* This node's earlier runs since its last crash, latest first, with their last sequence
     * numbers. */
    struct bookmark former[FORMER_RUNS_MAX];
    /* The shared tags that followers have asked for, in this run and in the one before it. */
    struct store_tags asked, asked_before;
};

struct bookmark bookmarks_now(const struct replica *replica);
bool bookmarks_is_valid(const struct replica *replica, struct bookmark bookmark, unsigned partition,
                        uint64_t bucket_id);
enum reset_cause bookmarks_why_void(const struct replica *replica, struct bookmark bookmark,
                                    unsigned partition);

/* A follower has asked for the bucket, so its expiries must be reported. */
void bookmarks_note_follower(struct replica *replica, uint64_t bucket_id);
/* Like bookmarks_note_follower, for a bucket with `keep_deletes`. It gets a floor of its own,
 * however many buckets are followed. */
void bookmarks_note_kept(struct replica *replica, uint64_t bucket_id);
/* Voids the bookmarks that the erasure of these records makes invalid. Call it before they are
 * erased. */
void bookmarks_note_erased(struct replica *replica, const struct merkle_item *items,
                           unsigned count);
void bookmarks_void(struct replica *replica, unsigned partition);
void bookmarks_void_all(struct replica *replica);
/* Voids the bookmarks of the partitions that this loop does not own. Call it when the owners have
 * changed. */
void bookmarks_void_unowned(struct replica *replica);

/* These encode and decode the bookmarks for store/state. Only a clean stop saves them. */
void bookmarks_save(const struct replica *replica, struct buffer *saved);
void bookmarks_load(struct replica *replica, struct bytes saved);
void bookmarks_store_opened(struct replica *replica, bool is_whole);
