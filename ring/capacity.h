/* SPDX-License-Identifier: Apache-2.0
 *
 * What a node stores, and how much more its disk and memory can take. Announcements carry it, and
 * plans check against it that a move fits. The `own_bytes` and `partitions` of all members give the
 * size of a partition. Until a new node's first announcement, the figures come from its gossip
 * record. */
#pragma once

#include "proto/base/bytes.h"

/* For a disk of unknown size. It is small enough to be summed over all loops. */
#define CAPACITY_UNLIMITED (UINT64_C(1) << 56)

/* While a move waits for tombstones to be copied, the index may exceed its limit by a quarter. */
enum { CAPACITY_OVERDRAFT_PART = 4 };

/* The memory of a node's index. */
struct capacity_memory {
    uint64_t limit_bytes; /* above it, new keys are refused; 0: a node before 0.6 does not say */
    uint64_t used_bytes;
    uint64_t own_bytes;  /* for the keys of the partitions that the node serves reads for */
    uint64_t dead_bytes; /* of `own_bytes`: for tombstones */
};

/* Keys spread evenly over the partitions, except that a group lies in a single one. So a cluster
 * with groups also reports its largest partitions. */
enum { CAPACITY_LARGE_MAX = 32 };

struct large_partition {
    uint32_t partition, keys, kibibytes;
};

struct capacity {
    uint64_t free_bytes;  /* room for copying, including what compaction frees */
    uint64_t own_bytes;   /* in the partitions that the node serves reads for */
    uint64_t moved_bytes; /* in other partitions: it is fetching them, or handing them over */
    uint64_t dead_bytes;  /* of `own_bytes`: tombstones, which are purged after the move */
    uint64_t spare_bytes; /* room beyond `free_bytes` that only tombstones may fill */
    uint64_t saved_bytes; /* what compression saves; `own_bytes` is the uncompressed size */
    unsigned partitions;  /* that hold `own_bytes` */
    bool compresses;      /* it will compress the records that it fetches */
    bool known;           /* false: its version does not report its capacity */
    struct capacity_memory memory;
    uint64_t own_keys; /* that hold `own_bytes`; 0 in a cluster without groups */
    unsigned large_count;
    struct large_partition large[CAPACITY_LARGE_MAX];
};

void capacity_add(struct capacity *sum, const struct capacity *part);
/* If the list of large partitions is full, the one with the smallest share of the node's bytes and
 * keys drops out. */
void capacity_add_large(struct capacity *capacity, struct large_partition partition);
/* Whether the difference is large enough to report. */
bool capacity_is_news(const struct capacity *before, const struct capacity *now);

void capacity_encode(const struct capacity *capacity, struct buffer *buffer);
/* The capacity is not `known` if the reader is at its end. */
struct capacity capacity_read(struct reader *reader);

/* The memory is encoded separately, because it stands at the end of an announcement. */
void capacity_encode_memory(const struct capacity_memory *memory, struct buffer *buffer);
struct capacity_memory capacity_read_memory(struct reader *reader);

/* The large partitions follow the memory. */
void capacity_encode_large(const struct capacity *capacity, struct buffer *buffer);
void capacity_read_large(struct reader *reader, struct capacity *capacity);

static inline bool capacity_memory_is_full(const struct capacity_memory *memory)
{
    return memory->limit_bytes > 0 && memory->used_bytes > memory->limit_bytes;
}

/* Whether the index may exceed its limit for now: it is within the overdraft, many of its keys are
 * tombstones, and the live keys alone would fit. */
bool capacity_memory_may_overdraw(const struct capacity_memory *memory);

static inline bool capacity_is_full(const struct capacity *capacity)
{
    return capacity->known &&
           (capacity->free_bytes == 0 || capacity_memory_is_full(&capacity->memory));
}
