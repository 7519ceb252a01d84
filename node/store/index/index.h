/* SPDX-License-Identifier: Apache-2.0
 *
 * Where the newest record of each key lies: a multimap keyed by ring position.
 *
 * Positions are uniform (SipHash), so the index is cut into shards by their first bits, and each
 * shard is a sorted array with gaps. The remaining bits of a position determine its preferred slot,
 * which we call its *home*. An entry lies at its home or on either side of it, with no gap between
 * them. Iteration is in the order of the ring.
 *
 * The shards lie one behind the other in a table, which the system may back with huge pages. That
 * matters because, under a hypervisor, translating an address takes longer than reading from it.
 * When the table is full, the shards move to a larger one, and the memory that they leave is given
 * back. Only one shard moves with each added entry, so that no turn stalls. A shard that does not
 * fit into the table has an array of its own. An index with few entries has no table.
 *
 * Two keys may share a position. So an entry also holds a *fingerprint*: 32 bits of a second hash
 * of the key, whose secret is the store id. A read compares the whole key in the record. A put or a
 * removal trusts position, space and fingerprint, so it confuses one in 2^32 pairs of keys that
 * share a position. Hints have their keys in memory, and these are compared whole. */
#pragma once

#include "proto/base/hash.h"

enum {
    INDEX_SHARD_BITS = 12,
    INDEX_SHARDS = 1 << INDEX_SHARD_BITS,
};

enum { INDEX_SEQUENCE_BITS = 49, INDEX_SIZE_BITS = 27, INDEX_TAG_LOW_BITS = 7 };

/* The highest sequence number. A loop that writes 300,000 records a second reaches it after 59
 * years. */
constexpr uint64_t INDEX_SEQUENCE_MAX = (UINT64_C(1) << INDEX_SEQUENCE_BITS) - 1;
constexpr uint32_t INDEX_SIZE_MAX = (UINT32_C(1) << INDEX_SIZE_BITS) - 1;

enum entry_flag {
    ENTRY_HINT = 1 << 0, /* the record is a hint */
    /* Recovery has read a removal of the key. Such entries exist only while the store opens. */
    ENTRY_ERASED = 1 << 1,
    ENTRY_UNREADABLE = 1 << 2, /* the newest record is known to be damaged */
    ENTRY_DELETED = 1 << 3,    /* a tombstone */
    /* The record has so many old clock entries or retry ids that a purge should strip them. */
    ENTRY_SURPLUS = 1 << 4,
    /* The whole key can be purged at `due_s`. For a hint, the flag only says that `due_s` is
     * known. */
    ENTRY_ENDS = 1 << 5,
    ENTRY_DUE = 1 << 6, /* `due_s` has passed */
    /* The record may be an old copy of a purged key, so nobody may read it until other owners
     * confirm it. */
    ENTRY_UNCONFIRMED = 1 << 7,
};

/* No flag bit is left for registers, so they use combinations that plain keys never have. A
 * register that can be purged has ENTRY_DELETED without ENTRY_ENDS. If it has a value until
 * `due_s`, it also has ENTRY_SURPLUS. Any other register looks like a live plain key. */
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
    uint32_t segment, offset; /* where the record lies in the log */
    /* Read it with entry_disk_size or entry_plain_size. It is 0 in an empty slot. */
    uint32_t sizes : INDEX_SIZE_BITS;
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

/* Returns the bits that the entry sets in its shard's Bloom filter, `tags`. */
static inline uint16_t entry_tag_bits(const struct entry *entry)
{
    const unsigned tag = entry_tag(entry);

    return tag ? (uint16_t)(1U << (tag & 15) | 1U << (tag >> 4 & 15)) : UINT16_MAX;
}

struct index_shard {
    uint32_t count, capacity; /* the numbers of entries and of home slots */
    uint32_t slots;           /* `capacity`, plus the overflow slots behind the last home */
    bool apart;               /* the shard has an array of its own, outside the table */
    uint16_t tags;            /* a Bloom filter of its entries' tags, and of some former ones */
    struct entry *at;         /* the slots; an empty one is all zeroes */
};

/* One block of memory that holds the slots of the non-empty shards, in ring order. */
struct index_table {
    struct entry *at; /* NULL: there is none */
    uint64_t slots;
    uint64_t used;      /* slots that shards have got */
    uint32_t room;      /* slots that each shard gets for new entries */
    uint32_t last;      /* the number of the last shard that was placed in the table */
    size_t freed;       /* the bytes at the table's beginning that were given back */
    uint64_t abandoned; /* slots that shards have outgrown */
    uint64_t removals;  /* the number of entries removed since the table was made */
};

struct store_index { /* all zeroes: empty */
    uint64_t count;
    uint64_t slots; /* the sum over all shards */
    uint64_t full;  /* the table counts as full at this many entries */
    struct index_table table, former;
    uint32_t moved;    /* shards that have left `former` */
    uint64_t peak;     /* the highest count before a removal, since the index last shrank */
    uint64_t dense_ms; /* when `count` was last close to `peak` */
    /* The store sets this when memory is short. New keys are then refused and cannot fill the gaps,
     * so the index shrinks without delay. */
    bool cramped;
    struct index_shard shards[INDEX_SHARDS];
};

struct index_cursor { /* all zeroes: the beginning */
    uint32_t shard, slot;
};

/* Returns the key's fingerprint, a second hash beside its position. The store id serves as a
 * secret, so that no outsider can search for keys with the same fingerprint. */
uint32_t store_index_fingerprint(uint64_t store_id, struct bytes bucket, struct bytes key);

void store_index_fini(struct store_index *index);

/* Returns the entry with this position, space and fingerprint, or NULL. Entries move, so the
 * pointer is valid only until the next entry is added or removed. */
struct entry *store_index_find(const struct store_index *index, uint64_t position, bool hint,
                               uint32_t fingerprint);
/* Finds the entry at this ring position without comparing fingerprints, so the entry may belong to
 * another key. Sets `*ret_entry` to NULL if there is none. Returns false if there are several. */
MUST_CHECK bool store_index_find_sole(const struct store_index *index, uint64_t position,
                                      struct entry **ret_entry);

/* Prefetches the slots around the position's home into the processor's cache. */
void store_index_prefetch(const struct store_index *index, uint64_t position);

/* The entry of the record that lies at this place. */
struct entry *store_index_find_at(const struct store_index *index, uint64_t position,
                                  uint64_t segment, uint64_t offset);

/* Adds a copy of `entry`, whose `sizes` must not be 0. It does not check whether the key has an
 * entry already. */
struct entry *store_index_add(struct store_index *index, const struct entry *entry);

/* Makes room for `count` entries in the empty shard `number`, so that it need not grow while they
 * are added. `total` estimates the entries of all shards together, and may be too high. */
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
