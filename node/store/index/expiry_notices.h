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
    struct map by_key;          /* struct expiry_notice */
    struct store_tags followed; /* the shared tags of `buckets` */
    struct map buckets;         /* a set of what store_follow_bucket was given */
    uint64_t key_bytes_max;
};

/* From now on, the keys of this bucket get notices, also those that have expired already. A shared
 * tag in place of the id stands for all buckets that have it. */
void store_follow_bucket(struct store *store, uint64_t bucket_id);
/* Notices take no more than the memory that the keys leave of this limit. */
void store_limit_notices(struct store *store, uint64_t key_bytes_max);
/* A follower is being told of the record, and must hear of it again at this Unix time.
 * UINT64_MAX: nothing more will expire in it. */
void store_plan_notice(struct store *store, const struct store_key *key, uint64_t wall_ms);

/* --- For node/store --- */

/* The sequence number under which followers find the entry. */
uint64_t notices_sequence(const struct store *store, const struct entry *entry);
/* Gives the entry a notice if one is due. Returns the Unix time of the next look, in seconds. */
uint32_t notices_judge(struct store *store, const struct entry *entry, uint32_t wall_s);
/* Whether the entry ends at a time, and no notice has told of its end yet. */
bool notices_owe(const struct store *store, const struct entry *entry);
/* Whether a purge of what had expired by `cut_s` should leave the entry for its followers. */
bool notices_hold(const struct store *store, const struct entry *entry, uint32_t cut_s);
/* `set` has taken the place of `former`. Either may be NULL. */
void notices_replace(struct store *store, const struct entry *former, const struct entry *set);
uint64_t notices_memory(const struct store_notices *notices);

/* Tag 0 may be any bucket, so it is followed as soon as any other is. */
static inline bool notices_are_used(const struct store_notices *notices)
{
    return store_tags_have(&notices->followed, 0);
}
