/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node stores, and how much more its disk and memory can take. The planner uses these
 * figures to check that a move of partitions fits. Members announce them to each other, and a new
 * node first puts them in its gossip record. */
#pragma once

#include "proto/base/bytes.h"

/* For a disk of unknown size. It is small enough to be summed over all loops. */
constexpr uint64_t CAPACITY_UNLIMITED = UINT64_C(1) << 56;

/* While a move waits for tombstones to be copied, the index may exceed its limit by a quarter. */
enum { CAPACITY_OVERDRAFT_PART = 4 };

/* The memory of a node's index. */
struct capacity_memory {
    uint64_t limit_bytes; /* new keys are refused above this; 0: unknown */
    uint64_t used_bytes;
    uint64_t own_bytes;  /* for the keys of the partitions that the node serves reads for */
    uint64_t dead_bytes; /* the tombstones' part of `own_bytes` */
};

/* A group of keys lies in one partition, which makes partitions uneven. So in a cluster with
 * groups, nodes also report their largest partitions. */
enum { CAPACITY_LARGE_MAX = 32 };

struct large_partition {
    uint32_t partition, keys, kibibytes;
};

struct capacity {
    uint64_t free_bytes;  /* room for copying, including what compaction frees */
    uint64_t own_bytes;   /* in the partitions that the node serves reads for */
    uint64_t moved_bytes; /* in other partitions: it is fetching them, or handing them over */
    uint64_t dead_bytes;  /* the tombstones' part of `own_bytes` */
    uint64_t spare_bytes; /* room beyond `free_bytes` that only tombstones may fill */
    uint64_t saved_bytes; /* what compression saves; `own_bytes` is the uncompressed size */
    unsigned partitions;  /* the number of partitions in `own_bytes` */
    bool compresses;      /* it will compress the records that it fetches */
    bool known;           /* false: its version does not report its capacity */
    struct capacity_memory memory;
    uint64_t own_keys; /* the keys in `own_bytes`; 0 in a cluster without groups */
    unsigned large_count;
    struct large_partition large[CAPACITY_LARGE_MAX];
};

void capacity_add(struct capacity *sum, const struct capacity *part);
/* Adds a partition to `large`. A full list drops the one with the smallest share of bytes and
 * keys. */
void capacity_add_large(struct capacity *capacity, struct large_partition partition);
/* Whether the difference is large enough to report. */
bool capacity_is_news(const struct capacity *before, const struct capacity *now);

void capacity_encode(const struct capacity *capacity, struct buffer *buffer);
/* If no bytes are left to read, `known` is false in the result. */
struct capacity capacity_read(struct reader *reader);

/* The memory is encoded separately, because it stands at the end of an announcement. */
void capacity_encode_memory(const struct capacity_memory *memory, struct buffer *buffer);
struct capacity_memory capacity_read_memory(struct reader *reader);

/* In the encoded report, the list of large partitions comes after the figures on memory. */
void capacity_encode_large(const struct capacity *capacity, struct buffer *buffer);
void capacity_read_large(struct reader *reader, struct capacity *capacity);

static inline bool capacity_memory_is_full(const struct capacity_memory *memory)
{
    return memory->limit_bytes > 0 && memory->used_bytes > memory->limit_bytes;
}

/* Whether the index may exceed its limit for now: the excess is at most a quarter, many keys are
 * tombstones, and the live keys alone would fit. */
bool capacity_memory_may_overdraw(const struct capacity_memory *memory);

static inline bool capacity_is_full(const struct capacity *capacity)
{
    return capacity->known &&
           (capacity->free_bytes == 0 || capacity_memory_is_full(&capacity->memory));
}
