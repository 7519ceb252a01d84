/* SPDX-License-Identifier: Apache-2.0
 *
 * The hash tree over the ring. An item is one record: its ring position and a hash of its
 * encoded object. A node of the tree is a range of positions with a common prefix, and holds the
 * sum of its items' hashes; it has 16 children. Sums do not depend on the order of writes, so equal
 * contents give equal trees. A partition is one such range.
 *
 * The store keeps the items and the upper sums. Two owners look at them through a view, which
 * leaves out the partitions that they do not share. */
#pragma once

#include "ring/layout.h"

enum { MERKLE_LEVEL_BITS = 4, MERKLE_FANOUT = 1 << MERKLE_LEVEL_BITS, MERKLE_STORED_BITS = 12 };

struct merkle_range {
    uint64_t first; /* its bits below the prefix are 0 */
    unsigned bits;  /* of the prefix; 0: the whole ring */
};

struct merkle_sum {
    uint64_t hash, count, bytes;
};

struct merkle_item {
    uint64_t position, hash;
    uint32_t size;        /* of the record */
    uint32_t fingerprint; /* tells the store's records of one position apart */
};

/* Reads memory only, and changes nothing. As effects, the hundreds of lookups for one message would
 * each need a state to wait in. */
struct merkle_source {
    const void *context;
    struct merkle_sum (*sum)(const void *context, struct merkle_range range);
    /* The range's first `max` items in ring order; returns how many. Here `range.first` may
     * have bits below the prefix: the items before it are left out. */
    unsigned (*items)(const void *context, struct merkle_range range, struct merkle_item *ret_items,
                      unsigned max);
};

/* One loop of a member. */
struct merkle_owner {
    unsigned member, loop, loops;
};

struct merkle_view {
    struct merkle_source source;
    const struct layout *layout;
    struct merkle_owner self, other;
};

static inline uint64_t merkle_last(struct merkle_range range)
{
    return range.bits == 64 ? range.first : range.first | UINT64_MAX >> range.bits;
}

/* One of the 2^bits equal parts of the range. */
static inline struct merkle_range merkle_part(struct merkle_range range, unsigned bits,
                                              uint64_t index)
{
    assert(bits > 0 && range.bits + bits <= 64 && index >> bits == 0);
    return (struct merkle_range){range.first | index << (64 - range.bits - bits),
                                 range.bits + bits};
}

static inline struct merkle_range merkle_partition(const struct layout *layout, unsigned partition)
{
    return merkle_part((struct merkle_range){0},
                       (unsigned)__builtin_ctz(layout->parameters.partitions), partition);
}

static inline void merkle_sum_add(struct merkle_sum *sum, struct merkle_sum more)
{
    sum->hash += more.hash;
    sum->count += more.count;
    sum->bytes += more.bytes;
}

/* Folds the product of two numbers; if one is 0 the other is not lost. */
static inline uint64_t merkle_mix(uint64_t a, uint64_t b)
{
    unsigned __int128 product = (unsigned __int128)a * b;

    return (((uint64_t)product + a) ^ (uint64_t)(product >> 64)) + b;
}

/* The hash of an item; a damaged record has that of no bytes. It is stored and sent: never change
 * it. Each replica computes it for each write, where SipHash would cost five times as much. */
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

/* Fills in the parameters and `owners`, which the caller frees: for each partition its owners in
 * either layout that were not removed, then MERKLE_NO_OWNER. */
void merkle_unite(const struct layout *from, const struct layout *to, struct layout *ret_both);

/* Whether some region has fewer owners in `to`. */
bool merkle_copies_fall(const struct layout *from, const struct layout *to);

/* Its place among the partition's owners; -1: the partition is not this loop's. */
int merkle_place(const struct layout *layout, struct merkle_owner owner, unsigned partition);
bool merkle_shared(const struct merkle_view *view, unsigned partition);
/* As those of the source, over the shared partitions. */
struct merkle_sum merkle_sum(const struct merkle_view *view, struct merkle_range range);
unsigned merkle_items(const struct merkle_view *view, struct merkle_range range,
                      struct merkle_item *ret_items, unsigned max);
