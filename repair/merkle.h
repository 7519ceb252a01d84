/* SPDX-License-Identifier: Apache-2.0
 *
 * Merkle trees, with which two owners find the records in which they differ without sending all of
 * them. They compare the hashes at the roots, and descend only where those differ. Anti-entropy
 * (repair.h) decides when they do that, and exchange.h has the questions and answers.
 *
 * A leaf of the tree is an *item*: one record's position on the ring, and a hash of its encoded
 * object. An inner node covers the range of positions with a common prefix, and has 16 children. A
 * partition is one such range.
 *
 * In a classic Merkle tree, a node holds a hash of its children's hashes. Ours holds the sum of its
 * items' hashes. So a write updates the tree with one subtraction and one addition, and the result
 * does not depend on the order of the writes. Sums can also be added up over any set of partitions,
 * so one tree serves for all partners: each pair looks at it through a *view*, which leaves out the
 * partitions that they do not share. The store keeps the items and the sums
 * (node/store/index/merkle_sums.h).
 *
 * Source: section 4.7 of the Dynamo paper, which keeps a separate tree for each range of keys. */
#pragma once

#include "proto/base/bits.h"
#include "proto/base/partition.h"
#include "ring/layout.h"

enum { MERKLE_LEVEL_BITS = 4, MERKLE_FANOUT = 1 << MERKLE_LEVEL_BITS, MERKLE_STORED_BITS = 12 };

/* A node of the tree: all positions that begin with the same bits. */
struct merkle_range {
    uint64_t first; /* The first position. Its bits below the prefix are 0. */
    unsigned bits;  /* The length of the prefix. With 0, the range is the whole ring. */
};

/* The hashes, the number and the sizes of the records in a range, each added up. */
struct merkle_sum {
    uint64_t hash, count, bytes;
};

struct merkle_item {
    uint64_t position, hash;
    uint32_t size;        /* The size of the record in bytes. */
    uint32_t fingerprint; /* Tells records apart whose keys have the same position. */
};

/* How the tree reads the store. These functions only read memory. They are called directly instead
 * of through effects, because one message needs hundreds of lookups. */
struct merkle_source {
    const void *context;
    struct merkle_sum (*sum)(const void *context, struct merkle_range range);
    /* Writes the range's first `max` items in the order of the ring, and returns their number. To
     * continue a list, the caller may set bits below the prefix in `range.first`. The items before
     * that position are then left out. */
    unsigned (*items)(const void *context, struct merkle_range range, struct merkle_item *ret_items,
                      unsigned max);
};

/* One side of a comparison: an event loop of a member. Each loop has a store and a tree of its
 * own. */
struct merkle_owner {
    unsigned member, loop, loops;
};

/* This loop's tree, limited to the partitions that it shares with `other`. */
struct merkle_view {
    struct merkle_source source;
    const struct layout *layout;
    struct merkle_owner self, other;
};

/* Returns the last position in the range. */
static inline uint64_t merkle_last(struct merkle_range range)
{
    assert(range.bits <= 64);
    return range.bits == 64 ? range.first : range.first | UINT64_MAX >> range.bits;
}

/* Cuts the range into 2^bits equal parts, and returns the part with this index. */
static inline struct merkle_range merkle_part(struct merkle_range range, unsigned bits,
                                              uint64_t index)
{
    assert(bits > 0 && range.bits + bits <= 64 && index >> bits == 0);
    return (struct merkle_range){range.first | index << (64 - range.bits - bits),
                                 range.bits + bits};
}

static inline struct merkle_range merkle_partition(const struct layout *layout, unsigned partition)
{
    return merkle_part((struct merkle_range){0}, partition_bits(layout->parameters.partitions),
                       partition);
}

static inline void merkle_sum_add(struct merkle_sum *sum, struct merkle_sum more)
{
    sum->hash += more.hash;
    sum->count += more.count;
    sum->bytes += more.bytes;
}

/* Mixes two numbers by folding their 128-bit product. Both are also added, so that neither is lost
 * when the other is 0. */
static inline uint64_t merkle_mix(uint64_t a, uint64_t b)
{
    uint128 product = (uint128)a * b;

    return (((uint64_t)product + a) ^ (uint64_t)(product >> 64)) + b;
}

/* Returns the hash of an item. A damaged record gets the hash of an empty object, so it differs
 * from every intact copy. These hashes are stored and sent to other nodes, so the function must
 * never change. It is not SipHash, which would cost five times as much on every write. */
static inline uint64_t merkle_hash(uint64_t position, struct bytes object)
{
    const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15), seed = merkle_mix(~position, odd);
    uint64_t hash = merkle_mix(seed + object.size, odd);
    uint64_t low = 0, high = 0;
    size_t at = 0;

    for (; at + 16 <= object.size; at += 16)
        hash = merkle_mix(bytes_load64(object.data + at) ^ seed,
                          bytes_load64(object.data + at + 8) ^ hash);
    if (at + 8 <= object.size) {
        low = bytes_load64(object.data + at);
        high = bytes_load_some(object.data + at + 8, object.size % 8);
    } else if (at < object.size) {
        low = bytes_load_some(object.data + at, object.size % 8);
    }
    return merkle_mix(merkle_mix(low ^ seed, high ^ hash), odd);
}

enum { MERKLE_NO_OWNER = UINT16_MAX };

/* While partitions move, the old and the new owners all compare with each other. This builds a
 * layout for that purpose, with only `parameters` and `owners`, which the caller frees. A
 * partition's row has its owners in either layout, except removed ones, and is padded with
 * MERKLE_NO_OWNER. */
void merkle_unite(const struct layout *from, const struct layout *to, struct layout *ret_both);

/* Returns whether some region has fewer replicas in `to` than in `from`. */
bool merkle_copies_fall(const struct layout *from, const struct layout *to);

/* Returns the owner's index among the partition's owners, or -1 if that loop does not store the
 * partition. */
int merkle_owner_index(const struct layout *layout, struct merkle_owner owner, unsigned partition);
bool merkle_shared(const struct merkle_view *view, unsigned partition);
/* These work like the functions of struct merkle_source, but cover only the shared partitions. */
struct merkle_sum merkle_sum(const struct merkle_view *view, struct merkle_range range);
unsigned merkle_items(const struct merkle_view *view, struct merkle_range range,
                      struct merkle_item *ret_items, unsigned max);
