/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes an expiry look like a change to followers (node/FOLLOWING.md, "Expiry"). When a value in a
 * followed bucket expires, its key gets a *notice*: a new sequence number that exists only in
 * memory. The search for changes uses that number, so the record is reported again. Nothing is
 * written, so a notice at the wrong time costs only a repeat. */
#pragma once

#include "node/store/index/buckets.h"
#include "proto/base/map.h"

struct entry;

struct store_notices {
    struct map by_key; /* struct expiry_notice */
    /* A quick filter for the followed buckets. It has each one's shared tag, which is a short hash
     * of its name (tags.h), so other buckets may pass too. */
    struct store_tags followed;
    struct map buckets;     /* the ids of the followed buckets, from store_follow_bucket */
    uint64_t key_bytes_max; /* see store_limit_notices */
};

/* From now on, the keys of this bucket get notices, even those that have expired already. If
 * `bucket_id` is only a shared tag (tags.h), that holds for all buckets with this tag. */
void store_follow_bucket(struct store *store, uint64_t bucket_id);
/* Sets the limit on the memory for keys. Notices and the ages of unchanged.h use only the part of
 * it that the keys leave free. */
void store_limit_notices(struct store *store, uint64_t key_bytes_max);
/* Call this when a record is reported to a follower. It plans another notice for the Unix time
 * `wall_ms`, which is UINT64_MAX if nothing more in the record will expire. */
void store_plan_notice(struct store *store, const struct store_key *key, uint64_t wall_ms);

/* --- For node/store --- */

/* The sequence number under which followers find the entry. */
uint64_t notices_sequence(const struct store *store, const struct entry *entry);
/* Gives the entry a notice if one is due. Returns the Unix time, in seconds, at which the entry
 * should be checked again. */
uint32_t notices_give_if_due(struct store *store, const struct entry *entry, uint32_t wall_s);
/* Returns whether the entry has an expiry for which a notice is still to come. */
bool notices_are_pending(const struct store *store, const struct entry *entry);
/* Returns whether a purge of the keys that had expired by `cut_s` must spare this entry, because
 * its followers may not have heard of the expiry yet. */
bool notices_delay_purge(const struct store *store, const struct entry *entry, uint32_t cut_s);
/* Updates the notices when the index entry `set` replaces `former`. Either may be NULL. */
void notices_replace(struct store *store, const struct entry *former, const struct entry *set);
uint64_t notices_memory(const struct store_notices *notices);
/* Returns how much more memory notices may take. */
uint64_t notices_memory_left(const struct store *store);
/* Returns whether the entry is of a followed bucket. */
bool notices_are_for(const struct store *store, const struct entry *entry);

/* Returns whether any bucket is followed. Tag 0 may stand for any bucket, so it is in `followed` as
 * soon as any other tag is. */
static inline bool notices_are_used(const struct store_notices *notices)
{
    return store_tags_have(&notices->followed, 0);
}
