/* SPDX-License-Identifier: Apache-2.0
 *
 * Groups keep related keys on the same owners, as partition keys do in other stores. A bucket
 * declares a separator, and a key's group is its beginning up to and including the first separator.
 * So `ann/17` belongs to the group `ann/`. Nodes, clients and backups all place keys with these
 * functions. node/GROUPS.md explains the design. */
#pragma once

#include "proto/base/hash.h"
#include "proto/base/partition.h"
#include "proto/model/object.h"

enum {
    GROUPED_BUCKETS_MAX = 64,
    /* With more partitions, a group would crowd into a part of one shard of the store's index. */
    GROUPS_PARTITIONS_MAX = 4096,
    /* The positions of a group's keys are equal modulo this number. So an owner can count those
     * keys in its index, which has no names. */
    GROUP_CLASSES = 4096,
};

struct grouped_bucket {
    uint8_t size, separator;
    uint8_t name[BUCKET_SIZE_MAX];
};

/* The buckets that have groups. All zeroes is the empty list. */
struct groups {
    unsigned count;
    struct grouped_bucket *at; /* sorted by name */
};

struct grouped_bucket grouped_bucket_of(struct bytes name, uint8_t separator);
void grouped_bucket_encode(const struct grouped_bucket *bucket, struct buffer *buffer);
struct grouped_bucket grouped_bucket_read(struct reader *reader);

static inline struct bytes grouped_bucket_name(const struct grouped_bucket *bucket)
{
    return bytes_of(bucket->name, bucket->size);
}

/* Returns NULL if the bucket has no groups. */
const struct grouped_bucket *groups_find(const struct groups *groups, struct bytes bucket);
/* Does nothing if the list has that bucket already. */
void groups_add(struct groups *groups, const struct grouped_bucket *bucket);
struct groups groups_copy(const struct groups *groups);
void groups_fini(struct groups *groups);

void groups_encode(const struct groups *groups, struct buffer *buffer);
/* Reads into an empty list, which the caller frees even if the reader fails. */
void groups_read(struct reader *reader, struct groups *groups);

/* The group of a key, or of all keys with a prefix. It is empty if the bucket has no groups, or if
 * the key lacks the separator. */
struct bytes group_of(const struct groups *groups, struct bytes bucket, struct bytes key);

/* The bits that the positions of all keys of a group share: the highest, which choose the
 * partition, and the lowest. The bits between them spread the group evenly over its partition. */
static inline uint64_t group_shared_bits(unsigned partitions)
{
    return ~partition_mask(partitions) | (GROUP_CLASSES - 1);
}

/* The position of any key on the ring. Outside a group, it is the key's ring_position. */
uint64_t groups_position(const struct groups *groups, const uint8_t seed[static HASH_KEY_SIZE],
                         unsigned partitions, struct bytes bucket, struct bytes key);
