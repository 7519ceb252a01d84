/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures the groups of one partition from the index alone. The keys of a group are all in one
 * *class*, which is their position modulo GROUP_CLASSES. Groups can share a class, so the count of
 * a class may be a little more than that of its largest group. */
#pragma once

#include "node/store/index/buckets.h"
#include "proto/model/groups.h"

struct group_size {
    uint64_t keys, bytes; /* Deleted and expired keys do not count. */
};

static inline bool group_size_reaches(struct group_size size, struct group_size limit)
{
    return size.keys >= limit.keys || size.bytes >= limit.bytes;
}

struct group_count {
    struct store_tags tags;  /* the tags of the buckets that have groups */
    struct group_size large; /* A class of this size gets a sample. */
    uint64_t position, last; /* the part of the partition that is still to be counted */
    struct group_class {
        struct group_size size;
        struct merkle_item sample; /* the record with which the class became large */
    } classes[GROUP_CLASSES];
};

/* Counts the next part of the partition. Returns false if that was the last part. */
bool store_count_groups(const struct store *store, struct group_count *count);
