/* SPDX-License-Identifier: Apache-2.0
 *
 * Where the newest record of each key lies: a multimap keyed by ring position.
 *
 * Positions are uniform (SipHash), so the index is cut into shards by their first bits, and a shard
 * is a sorted array with gaps. The rest of a position says which slot is its home. An entry lies
 * at its home or on either side of it, with no gap between. Iteration is in the order of the ring.
 * The shards lie one behind the other in a table, which the system may back with huge pages: under
 * a hypervisor the translation of an address takes longer than reading what is there. When they are
 * full they move to a larger table, one with each entry that is added, so that no turn stalls, and
 * the memory behind them is given back. A shard that does not fit has an array of its own. An index
 * of few entries has no table.
 *
 * Two keys may share a position: an entry also holds 32 bits of another hash of the key, under a
 * secret of the store (the store id), and a read compares the key in the record. A put or a removal
 * trusts position, space and fingerprint, so it confuses one in 2^32 pairs of keys that share a
 * position. Hints have their keys in memory, and are compared whole. */
#pragma once

#include "proto/base/hash.h"

enum {
    INDEX_SHARD_BITS = 12,
    INDEX_SHARDS = 1 << INDEX_SHARD_BITS,
};

enum { INDEX_SEQUENCE_BITS = 49, INDEX_SIZE_BITS = 27, INDEX_TAG_LOW_BITS = 7 };

/* A loop that writes 300,000 records a second reaches it after 59 years. */
#define INDEX_SEQUENCE_MAX ((UINT64_C(1) << INDEX_SEQUENCE_BITS) - 1)
#define INDEX_SIZE_MAX     ((UINT32_C(1) << INDEX_SIZE_BITS) - 1)

enum entry_flag {
    ENTRY_HINT = 1 << 0,        /* STORE_HINT */
    ENTRY_ERASED = 1 << 1,      /* only while the store opens: a removal was read */
    ENTRY_UNREADABLE = 1 << 2,  /* the newest record is known to be damaged */
    ENTRY_DELETED = 1 << 3,     /* a tombstone */
    ENTRY_SURPLUS = 1 << 4,     /* a purge of its old clock entries or retry ids is worthwhile */
    ENTRY_ENDS = 1 << 5,        /* at `due_s` the whole key can go; of a hint: `due_s` is known */
    ENTRY_DUE = 1 << 6,         /* `due_s` has passed */
    ENTRY_UNCONFIRMED = 1 << 7, /* PURGE_UNCONFIRMED: nobody may read it */
};

/* No flag is left for registers. One that can be purged has ENTRY_DELETED without ENTRY_ENDS, and
 * also ENTRY_SURPLUS if it has a value until `due_s`. Any other looks like a key that stays. */
enum {
    ENTRY_DEAD_REGISTER = ENTRY_DELETED,
    ENTRY_EXPIRING_REGISTER = ENTRY_DELETED | ENTRY_SURPLUS
};

struct entry {
    uint64_t position;
    uint64_t hash; /* merkle_hash of the object */
    uint64_t sequence : INDEX_SEQUENCE_BITS;
    uint64_t tag_low : INDEX_TAG_LOW_BITS;
    uint64_t flags : 8; /* enum entry_flag */
    uint32_t fingerprint;
    uint32_t segment, offset;         /* of the record */
    uint32_t sizes : INDEX_SIZE_BITS; /* see entry_disk_size and entry_plain_size; 0: a gap */
    uint32_t tag_high : 32 - INDEX_SIZE_BITS;
    uint32_t due_s; /* Unix time of an expiry; UINT32_MAX: none */
} __attribute__((packed, aligned(4)));

static_assert(sizeof(struct entry) == 44, "what a key costs");

/* The size of a record is a multiple of 8, and `sizes` is normally just that. A compressed record
 * has two sizes. They share the field, so that compression costs the index no memory: bit 0 is set,
 * the next 13 bits have the size on disk, and the last 13 the plain size, each divided by 8. */
enum {
    INDEX_HALF_BITS = (INDEX_SIZE_BITS - 1) / 2,
    INDEX_HALF_MAX = (1 << INDEX_HALF_BITS) - 1,
    INDEX_COMPRESSED_MAX = 8 * INDEX_HALF_MAX, /* a larger record is never compressed */
};

static inline uint32_t entry_sizes(uint32_t disk_size, uint32_t plain_size)
{
    if (disk_size == plain_size)
        return disk_size;
    assert(disk_size < plain_size && plain_size <= INDEX_COMPRESSED_MAX);
    return 1 | disk_size / 8 << 1 | plain_size / 8 << (1 + INDEX_HALF_BITS);
}

static inline bool entry_is_compressed(const struct entry *entry)
{
    return entry->sizes & 1;
}

/* The record's size in the log. */
static inline uint32_t entry_disk_size(const struct entry *entry)
{
    const uint32_t sizes = entry->sizes;

    return sizes & 1 ? 8 * (sizes >> 1 & INDEX_HALF_MAX) : sizes;
}

/* The record's size without compression, as it is in memory, on the network and on a node that
 * receives it. */
static inline uint32_t entry_plain_size(const struct entry *entry)
{
    const uint32_t sizes = entry->sizes;

    return sizes & 1 ? 8 * (sizes >> (1 + INDEX_HALF_BITS)) : sizes;
}

/* Twelve bits that stand for the key's bucket (tags.h). 0: it may be of any bucket. */
static inline unsigned entry_tag(const struct entry *entry)
{
    return (unsigned)entry->tag_high << INDEX_TAG_LOW_BITS | (unsigned)entry->tag_low;
}

static inline void entry_set_tag(struct entry *entry, unsigned tag)
{
    entry->tag_low = tag & ((1U << INDEX_TAG_LOW_BITS) - 1);
    entry->tag_high = tag >> INDEX_TAG_LOW_BITS & (UINT32_MAX >> INDEX_SIZE_BITS);
}

/* The bits that an entry sets in its shard's `tags`. */
static inline uint16_t entry_tag_bits(const struct entry *entry)
{
    const unsigned tag = entry_tag(entry);

    return tag ? (uint16_t)(1U << (tag & 15) | 1U << (tag >> 4 & 15)) : UINT16_MAX;
}

struct index_shard {
    uint32_t count, capacity; /* `capacity` homes */
    uint32_t slots;           /* the homes and what overflows the last */
    bool apart;               /* not in a table */
    uint16_t tags;            /* a Bloom filter of its entries' tags, and of some former ones */
    struct entry *at;         /* a gap is all zeroes */
};

/* Shards in the order of the ring, those that have entries. */
struct index_table {
    struct entry *at; /* NULL: there is none */
    uint64_t slots;
    uint64_t used;      /* slots that shards have got */
    uint32_t room;      /* slots that each shard gets for new entries */
    uint32_t last;      /* the number of the newest shard */
    size_t freed;       /* bytes at its beginning that were given back */
    uint64_t abandoned; /* slots that shards have outgrown */
    uint64_t removals;  /* of entries, since it was made */
};

struct store_index { /* all zeroes: empty */
    uint64_t count;
    uint64_t slots; /* the sum over all shards */
    uint64_t full;  /* entries at which the table is full */
    struct index_table table, former;
    uint32_t moved;    /* shards that have left `former` */
    uint64_t peak;     /* the highest count before a removal, since the index last shrank */
    uint64_t dense_ms; /* when `count` was last close to `peak` */
    bool cramped;      /* new keys are refused, so none will fill the gaps; the owner sets it */
    struct index_shard shards[INDEX_SHARDS];
};

struct index_cursor { /* all zeroes: the beginning */
    uint32_t shard, slot;
};

/* The other hash, under a secret of the store: nobody outside can search for keys that share it. */
uint32_t store_index_fingerprint(uint64_t store_id, struct bytes bucket, struct bytes key);

void store_index_fini(struct store_index *index);

/* The key's entry: same position, space and fingerprint; NULL: none. Entries move: a pointer dies
 * with the next add or remove. */
struct entry *store_index_find(const struct store_index *index, uint64_t position, bool hint,
                               uint32_t fingerprint);
/* Finds the entry at this ring position without comparing fingerprints, so the entry may belong to
 * another key. Sets `*ret_entry` to NULL if there is none. Returns false if there are several. */
MUST_CHECK bool store_index_find_sole(const struct store_index *index, uint64_t position,
                                      struct entry **ret_entry);

/* Prefetches the slots around the position's home into the processor's cache. */
void store_index_expect(const struct store_index *index, uint64_t position);

/* The entry of the record that lies at this place. */
struct entry *store_index_find_at(const struct store_index *index, uint64_t position,
                                  uint64_t segment, uint64_t offset);

/* Adds a copy of `entry`, whose size is not 0; keys are not compared. */
struct entry *store_index_add(struct store_index *index, const struct entry *entry);

/* Makes room for this many entries in an empty shard, so that adding them grows nothing. `total`
 * is about how many all shards will have, or more. */
void store_index_reserve(struct store_index *index, unsigned number, uint32_t count,
                         uint64_t total);

void store_index_remove(struct store_index *index, struct entry *entry);
/* Frees the memory of removed entries, a part in each call. Call it periodically. */
void store_index_shrink(struct store_index *index, uint64_t now_ms);

/* Returns a cursor from which store_index_next gives the entries at `position` and after it. */
struct index_cursor store_index_from(const struct store_index *index, uint64_t position);

/* Returns the next entry in ring order, or NULL. After removing that entry, call
 * store_index_step_back before going on. The entry before it may then be returned again. */
struct entry *store_index_next(const struct store_index *index, struct index_cursor *cursor);
void store_index_step_back(struct index_cursor *cursor);
