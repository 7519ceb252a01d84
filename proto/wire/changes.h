/* SPDX-License-Identifier: Apache-2.0
 *
 * What nodes and the tool share of the method `changes`
 * (deploy/manual/reference/client-protocol.md). */
#pragma once

#include "proto/base/bytes.h"
#include "proto/base/partition.h"

enum {
    CHANGES_BUCKETS_MAX = 64,
    CHANGES_RANGES_MAX = 1024,
    CHANGES_RANGE_SIZE = 16,
    CHANGES_SPAN_MAX = 32,        /* the most partitions that a node compares for one request */
    CHANGES_LARGE_SIZE = 4 << 20, /* a larger key comes only if the request allows it */
};

struct changes_range {
    uint64_t first, last;
};

enum changes_flag {
    CHANGES_DAMAGED = 1 << 0,   /* no quorum can read the key; the entry has only its names */
    CHANGES_UNSETTLED = 1 << 1, /* the owners of this register differ, so get it to be sure */
};

struct changes_record {
    uint64_t position, hash;
    unsigned flags;
    struct bytes entry; /* packed as by `list`; empty: the key has no value */
};

static inline struct changes_range changes_range_at(struct bytes ranges, size_t index)
{
    const uint8_t *at = ranges.data + index * CHANGES_RANGE_SIZE;

    return (struct changes_range){bytes_load64(at), bytes_load64(at + 8)};
}

/* Returns the index of the first range after `index` that begins in a later partition, or else the
 * number of ranges. */
static inline size_t changes_next_partition(struct bytes ranges, size_t index, unsigned partitions)
{
    const uint64_t last = partition_last(changes_range_at(ranges, index).first, partitions);

    while (index < ranges.size / CHANGES_RANGE_SIZE &&
           changes_range_at(ranges, index).first <= last)
        index++;
    return index;
}

static inline void changes_range_append(struct buffer *ranges, struct changes_range range)
{
    buffer_append_u64(ranges, range.first);
    buffer_append_u64(ranges, range.last);
}

static inline void changes_record_append(struct buffer *records,
                                         const struct changes_record *record)
{
    buffer_append_u64(records, record->position);
    buffer_append_u64(records, record->hash);
    buffer_append_u8(records, (uint8_t)record->flags);
    buffer_append_u32(records, (uint32_t)record->entry.size);
    buffer_append(records, record->entry.data, record->entry.size);
}

/* False: at the end, or `reader->failed`. */
MUST_CHECK static inline bool changes_record_next(struct reader *reader,
                                                  struct changes_record *ret_record)
{
    if (reader->rest.size == 0)
        return false;
    ret_record->position = reader_u64(reader);
    ret_record->hash = reader_u64(reader);
    ret_record->flags = reader_u8(reader);
    ret_record->entry = reader_bytes(reader, reader_u32(reader));
    return !reader->failed;
}
