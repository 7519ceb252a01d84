/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the records of one bucket without reading the others, by the tags in the index (tags.h).
 * Records of other buckets may be among them, so the caller still compares the names. */
#pragma once

#include "node/store/index/tags.h"
#include "repair/merkle.h"

struct sorted_known;

/* A set of tags. */
struct store_tags {
    uint8_t bits[STORE_ALL_TAGS / 8];
};

/* Adds the tags of the bucket's keys and registers to the set. The set can become outdated, because
 * a later write may give the bucket another tag. */
void store_tags_add(const struct store *store, struct store_tags *tags, struct bytes bucket);

static inline void store_tags_set(struct store_tags *tags, unsigned tag)
{
    tags->bits[tag / 8] |= (uint8_t)(1U << tag % 8);
}

static inline bool store_tags_have(const struct store_tags *tags, unsigned tag)
{
    return tags->bits[tag / 8] >> tag % 8 & 1;
}

/* Returns how many records and hints the bucket has at most. The count is exact unless the bucket
 * shares its tag, or some entries have the tag 0. */
uint64_t store_bucket_records(const struct store *store, struct bytes bucket, bool registers);

struct store_selection {
    /* If this is set, it selects the records instead of `bucket` and `registers`. */
    const struct store_tags *tags;
    struct bytes bucket; /* empty for all buckets */
    bool registers;      /* selects registers instead of plain keys */
    /* Records that a sorted index has already are left out, unless they are damaged. It may be
     * NULL. */
    const struct sorted_known *known;
    uint64_t first, last;
    uint64_t visited; /* each call adds the slots of the index that it has looked at */
    /* Where the last call has ended. The next one saves a search if it begins there, so the store
     * must not change in between. */
    struct {
        uint64_t position; /* 0: not known */
        uint32_t shard, slot;
    } next;
};

/* Finds the first `max` records from position `first` to `last` that may belong to the bucket, in
 * ring order, and returns their number. Hints are left out. If the index is too large to visit the
 * whole range in one call, it lowers `selection->last` to the end of the part that it has
 * visited. */
unsigned store_select(struct store *store, struct store_selection *selection,
                      struct merkle_item *ret_items, unsigned max);
