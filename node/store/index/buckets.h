/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the records of one bucket without reading the others. The index has no names, but each
 * entry has a *tag*: eleven bits of a hash of its bucket. Buckets may share a tag, so the caller
 * still compares the names in the records.
 *
 * An entry has no tag if damage has destroyed its name, or if it comes from the checkpoint of a
 * node before 0.3 and the scrub has not reached its record yet. Every selection includes those. */
#pragma once

#include "repair/merkle.h"

struct sorted_known;
struct store;
struct store_key;

enum { STORE_TAGS = 2048 };

/* 0: the key has no name. Checkpoints hold these numbers. */
unsigned store_key_tag(const struct store_key *key);

/* A set of tags. */
struct store_tags {
    uint8_t bits[STORE_TAGS / 8];
};

void store_tags_add(struct store_tags *tags, struct bytes bucket); /* its keys and registers */

static inline void store_tags_set(struct store_tags *tags, unsigned tag)
{
    tags->bits[tag / 8] |= (uint8_t)(1U << tag % 8);
}

static inline bool store_tags_have(const struct store_tags *tags, unsigned tag)
{
    return tags->bits[tag / 8] >> tag % 8 & 1;
}

struct store_selection {
    const struct store_tags *tags;    /* if it is set, it replaces the next two */
    struct bytes bucket;              /* empty: any */
    bool registers;                   /* in place of plain keys */
    const struct sorted_known *known; /* these are left out, unless they are damaged; NULL: none */
    uint64_t first, last;
    uint64_t visited; /* each call adds the slots of the index that it has looked at */
    /* Where the last call has ended. The next one saves a search if it begins there, so the store
     * must not change in between. */
    struct {
        uint64_t position; /* 0: not known */
        uint32_t shard, slot;
    } next;
};

/* The first `max` own records in the range of positions that may be of the bucket, in ring order.
 * Returns how many. In a large index one call cannot visit the whole range, and lowers `last`. */
unsigned store_select(struct store *store, struct store_selection *selection,
                      struct merkle_item *ret_items, unsigned max);
