/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a follower's bookmark is still valid: whether this loop's index can show all that
 * has changed in a partition since the bookmark was made. node/FOLLOWING.md explains runs and
 * floors. */
#pragma once

#include "node/metrics/counters.h"
#include "node/store/index/buckets.h"

struct replica;

enum { FORMER_RUNS_MAX = 16 };

/* How far a follower has read one owner's copy of one partition. */
struct bookmark {
    uint64_t run;  /* The owner's run that made it. 0: there is no bookmark. */
    uint64_t next; /* The records below this sequence number have been reported. */
    /* During a copy: a purge may take the records below this number. They are from before the
     * reset, or were reported out of turn. It is 0 once `next` has reached it. */
    uint64_t reset;
};

/* A bookmark is void if both its numbers lie below one of the floors that apply to it. */
struct bookmarks {
    uint64_t *partition_floors;
    uint64_t bucket_floors[STORE_TAGS]; /* By the bucket's tag. The first applies to all buckets. */
    /* The runs that led to this one by clean stops, latest first, with their last sequence
     * numbers. */
    struct bookmark former[FORMER_RUNS_MAX];
    /* The buckets that followers have asked for, in this run and in the one before it. */
    struct store_tags asked, asked_before;
};

struct bookmark bookmarks_now(const struct replica *replica);
bool bookmarks_is_valid(const struct replica *replica, struct bookmark bookmark, unsigned partition,
                        unsigned tag);
enum reset_cause bookmarks_why_void(const struct replica *replica, struct bookmark bookmark,
                                    unsigned partition);

/* A follower has asked for a bucket with this tag, so its expiries must be reported. */
void bookmarks_note_follower(struct replica *replica, unsigned tag);
/* Call it before the records are erased. */
void bookmarks_note_erased(struct replica *replica, const struct merkle_item *items,
                           unsigned count);
void bookmarks_void(struct replica *replica, unsigned partition);
void bookmarks_void_all(struct replica *replica);
/* Call it when the owners have changed. */
void bookmarks_void_unowned(struct replica *replica);

/* For store/state. Only a clean stop saves the bookmarks. */
void bookmarks_save(const struct replica *replica, struct buffer *saved);
void bookmarks_load(struct replica *replica, struct bytes saved);
void bookmarks_store_opened(struct replica *replica, bool is_whole);
