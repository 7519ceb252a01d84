/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the records of a partition that were written since a sequence number, for followers
 * (node/FOLLOWING.md). A summary has the highest sequence number of every few dozen entries, so a
 * search skips the ranges in which nothing has changed. A partition gets its summary with its first
 * follower, so that writes pay nothing for it while nobody follows. */
#pragma once

#include "repair/merkle.h"

struct entry;
struct store;

struct store_newest {
    uint64_t end; /* No entry of the partition has this sequence number, or a higher one. */
    /* The same bound for each of the partition's 2^bits ranges. NULL until the partition has a
     * summary. */
    uint64_t *ends;
    unsigned bits;
};

struct store_change {
    uint64_t sequence;
    struct merkle_item item;
};

struct change_search {
    uint64_t bucket_id;  /* as in tags.h */
    uint64_t mask, bits; /* Only the positions that have these bits under this mask are wanted. */
    bool only_ending;    /* Only the records that a purge may take one day are wanted. */
    uint64_t visited;    /* Each call adds the entries that it has looked at. */
};

/* Returns the lowest sequence number that a later record can get. */
uint64_t store_next_sequence(const struct store *store);
void store_skip_sequences(struct store *store, uint64_t next);

struct merkle_sum store_partition_sum(const struct store *store, unsigned partition);
/* Gives the partition a summary without a look at its entries, unless it has one. That is as good
 * as a full summary for all searches that begin at the present sequence number or later. */
void store_begin_summary(struct store *store, unsigned partition);
/* Returns false if store_find_changes would certainly find nothing from `since` on. */
bool store_may_have_changes(const struct store *store, unsigned partition, uint64_t since);
/* Replaces `ret_changes` with the `max` oldest own records whose sequence number is at least
 * `since`, as struct store_change, oldest first. Records of other buckets may be among them. */
void store_find_changes(struct store *store, struct change_search *search, unsigned partition,
                        uint64_t since, unsigned max, struct buffer *ret_changes);
/* Returns whether the item is a readable record that is deleted or will expire, so that a purge may
 * remove it. A follower has learned of the delete or expiry once its bookmark has passed
 * `*ret_sequence`. That number is UINT64_MAX if the expiry has had no notice yet
 * (expiry_notices.h). */
bool store_item_ends(const struct store *store, const struct merkle_item *item,
                     uint64_t *ret_sequence, uint64_t *ret_bucket_id);

struct kept_bucket {
    uint64_t id, from;
};

/* Protects recent deletes from purges. For each bucket in `kept`, the search for keys to purge
 * leaves out the records with a sequence number of `from` or higher. The store takes ownership of
 * the array, which ends with the id 0 and may be NULL. */
void store_keep_deletes(struct store *store, struct kept_bucket *kept);

/* For node/store. */
void store_newest_note(struct store *store, const struct entry *entry);
void store_newest_fini(struct store *store);
