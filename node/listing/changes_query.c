/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/changes.h"
#include "proto/base/partition.h"

enum {
    QUERY_PREFIXES = 1 << 0,
    QUERY_LIMITED = 1 << 1,
    QUERY_NAMES_DAMAGE = 1 << 2,
    QUERY_REGISTERS = 1 << 3,
};

static void append_sized(struct buffer *buffer, struct bytes bytes)
{
    buffer_append_u32(buffer, (uint32_t)bytes.size);
    buffer_append(buffer, bytes.data, bytes.size);
}

void changes_query_encode(const struct changes_query *query, struct buffer *bytes)
{
    buffer_clear(bytes);
    buffer_append_u32(bytes, (uint32_t)query->r);
    buffer_append_u8(bytes, (query->prefixes ? QUERY_PREFIXES : 0) |
                                (query->limited ? QUERY_LIMITED : 0) |
                                (query->names_damage ? QUERY_NAMES_DAMAGE : 0) |
                                (query->registers ? QUERY_REGISTERS : 0));
    append_sized(bytes, query->names);
    append_sized(bytes, query->ranges);
    append_sized(bytes, query->sums);
    buffer_append(bytes, query->key_prefix.data, query->key_prefix.size);
}

bool changes_query_decode(struct bytes bytes, struct changes_query *ret_query)
{
    struct reader reader = {.rest = bytes};
    unsigned flags;

    ret_query->r = (int32_t)reader_u32(&reader);
    flags = reader_u8(&reader);
    ret_query->prefixes = flags & QUERY_PREFIXES;
    ret_query->limited = flags & QUERY_LIMITED;
    ret_query->names_damage = flags & QUERY_NAMES_DAMAGE;
    ret_query->registers = flags & QUERY_REGISTERS;
    ret_query->names = reader_bytes(&reader, reader_u32(&reader));
    ret_query->ranges = reader_bytes(&reader, reader_u32(&reader));
    ret_query->sums = reader_bytes(&reader, reader_u32(&reader));
    ret_query->key_prefix = reader.rest;
    return !reader.failed && reader.rest.size <= KEY_SIZE_MAX &&
           ret_query->names.size <= (size_t)CHANGES_BUCKETS_MAX * (1 + BUCKET_SIZE_MAX);
}

bool changes_query_is_valid(const struct changes_query *query, unsigned partitions)
{
    const size_t count = changes_range_count(query);
    struct changes_range before;

    if (count == 0 || count > CHANGES_RANGES_MAX || query->ranges.size % CHANGES_RANGE_SIZE != 0 ||
        (query->sums.size != 0 && query->sums.size != count * 8))
        return false;
    for (size_t i = 0; i < count; i++) {
        const struct changes_range range = changes_range_at(query->ranges, i);

        if (range.first > range.last || (i > 0 && range.first <= before.last) ||
            range.last > partition_last(range.first, partitions))
            return false;
        before = range;
    }
    return true;
}

bool changes_query_fits(const struct changes_query *query, unsigned partitions)
{
    return changes_query_is_valid(query, partitions) &&
           changes_next_partition(query->ranges, 0, partitions) == changes_range_count(query);
}

bool changes_query_wants(const struct changes_query *query, struct bytes bucket)
{
    for (struct reader reader = {.rest = query->names}; reader.rest.size > 0 && !reader.failed;) {
        const struct bytes name = reader_bytes(&reader, reader_u8(&reader));
        const size_t size = query->prefixes ? MIN(bucket.size, name.size) : bucket.size;

        if (!reader.failed && bytes_equal(name, bytes_of(bucket.data, size)))
            return true;
    }
    return query->names.size == 0;
}

unsigned changes_range_of(const struct changes_query *query, uint64_t position)
{
    return LOWER_BOUND(i, (unsigned)changes_range_count(query),
                       changes_range_at(query->ranges, i).last < position);
}

void changes_copy_append(struct buffer *answer, const struct changes_copy *copy)
{
    assert(copy->bucket.size <= BUCKET_SIZE_MAX && copy->key.size <= KEY_SIZE_MAX);
    buffer_append_u64(answer, copy->position);
    buffer_append_u8(answer, (uint8_t)copy->flags);
    buffer_append_u8(answer, (uint8_t)copy->bucket.size);
    buffer_append(answer, copy->bucket.data, copy->bucket.size);
    buffer_append_u16(answer, (uint16_t)copy->key.size);
    buffer_append(answer, copy->key.data, copy->key.size);
    append_sized(answer, copy->object);
}

bool changes_copy_next(struct reader *reader, struct changes_copy *ret_copy)
{
    if (reader->rest.size == 0)
        return false;
    ret_copy->position = reader_u64(reader);
    ret_copy->flags = reader_u8(reader);
    ret_copy->bucket = reader_bytes(reader, reader_u8(reader));
    ret_copy->key = reader_bytes(reader, reader_u16(reader));
    ret_copy->object = reader_bytes(reader, reader_u32(reader));
    reader->failed |= ret_copy->key.size > KEY_SIZE_MAX ||
                      (!(ret_copy->flags & CHANGES_DAMAGED) &&
                       (ret_copy->bucket.size == 0 || ret_copy->key.size == 0));
    return !reader->failed;
}

struct bytes changes_body(struct bytes answer)
{
    assert(answer.size >= CHANGES_HEAD_SIZE);
    return bytes_of(answer.data + CHANGES_HEAD_SIZE, answer.size - CHANGES_HEAD_SIZE);
}
