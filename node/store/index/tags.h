/* SPDX-License-Identifier: Apache-2.0
 *
 * The index has no room for names, so an entry knows its bucket only by a *tag* of twelve bits. The
 * keys and the registers of a bucket count as two buckets here.
 *
 * - The tags below STORE_TAGS are *shared*: they follow from a hash of the name, so among fifty
 *   buckets two often have the same.
 * - The other tags are *own* tags. The store hands each of them to one bucket, and keeps them in
 *   its checkpoint. The first 1,024 buckets get one with their first key. Later buckets get one
 *   when they have grown large, and the fewer tags are left, the larger they must be.
 * - The tag 0 stands for any bucket. An entry has it if damage has destroyed its name, or if it
 *   comes from the checkpoint of a node before 0.3.
 *
 * Older entries of a bucket may still have its shared tag or 0, until the scrub reaches their
 * records. That includes all entries from the checkpoint of a node before 0.9. So a search for a
 * bucket covers all three tags, and its caller compares the names in the records. */
#pragma once

#include "proto/base/bytes.h"

struct entry;
struct store;
struct store_key;

enum { STORE_TAGS = 2048, STORE_ALL_TAGS = 2 * STORE_TAGS, STORE_FIRST_REGISTER_TAG = 1793 };

/* A *bucket id* identifies a bucket in every store and run. Its low eleven bits are the shared tag,
 * the next bit (STORE_TAGS) is always set, and the CRC32C of the name lies above that. Where the
 * bucket is not known, a bare shared tag or 0 serves as its id. */
uint64_t store_bucket_id(struct bytes bucket, bool registers);
uint64_t store_key_bucket_id(const struct store_key *key); /* 0: the key has no name */

static inline unsigned bucket_id_shared_tag(uint64_t id)
{
    return id % STORE_TAGS;
}

static inline bool bucket_id_is_known(uint64_t id)
{
    return id >= STORE_TAGS;
}

/* --- For node/store --- */

struct store_tag_table {      /* All zeroes is empty. */
    uint64_t ids[STORE_TAGS]; /* the id of the bucket that has each own tag, or 0 if it is free */
    unsigned taken;           /* how many own tags are in use */
    uint64_t counts[STORE_ALL_TAGS]; /* the number of entries with each tag */
};

static inline uint64_t tags_bucket_id(const struct store_tag_table *table, unsigned tag)
{
    return tag < STORE_TAGS ? tag : table->ids[tag - STORE_TAGS];
}

/* Whether an entry with this tag may be of the bucket. The caller deals with the tag 0. */
static inline bool tags_may_be(const struct store_tag_table *table, unsigned tag, uint64_t id)
{
    return tag == bucket_id_shared_tag(id) || tags_bucket_id(table, tag) == id;
}

/* Returns the own tag of the bucket with this id, or 0 if it has none. */
unsigned tags_find_own(const struct store_tag_table *table, uint64_t id);
/* Returns the tag for a new entry of this key. It may assign an own tag to the key's bucket. */
unsigned tags_choose(struct store_tag_table *table, const struct store_key *key,
                     uint32_t fingerprint);
/* Gives the entry of this key a more exact tag if one is available. Returns whether the tag has
 * changed. */
bool tags_improve(struct store *store, struct entry *entry, const struct store_key *key);

/* Frees the own tags that no entry has. A tag must keep its meaning while a checkpoint is being
 * written, so call this only between checkpoints. */
void tags_free_unused(struct store_tag_table *table);
void tags_encode(const struct store_tag_table *table, struct buffer *buffer);
void tags_decode(struct store_tag_table *table, struct reader *reader);
/* Whether each own tag that some entry has belongs to a bucket. */
bool tags_are_whole(const struct store_tag_table *table);
