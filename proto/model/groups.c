/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/groups.h"

#include "proto/base/memory.h"

struct grouped_bucket grouped_bucket_of(struct bytes name, uint8_t separator)
{
    struct grouped_bucket bucket = {.size = (uint8_t)name.size, .separator = separator};

    assert(name.size > 0 && name.size <= BUCKET_SIZE_MAX);
    memcpy(bucket.name, name.data, name.size);
    return bucket;
}

void grouped_bucket_encode(const struct grouped_bucket *bucket, struct buffer *buffer)
{
    buffer_append_u8(buffer, bucket->size);
    buffer_append(buffer, bucket->name, bucket->size);
    buffer_append_u8(buffer, bucket->separator);
}

struct grouped_bucket grouped_bucket_read(struct reader *reader)
{
    const struct bytes name = reader_bytes(reader, reader_u8(reader));
    const uint8_t separator = reader_u8(reader);

    reader->failed |= name.size == 0;
    return reader->failed ? (struct grouped_bucket){0} : grouped_bucket_of(name, separator);
}

static unsigned lower_bound(const struct groups *groups, struct bytes bucket)
{
    return LOWER_BOUND(i, groups->count,
                       bytes_compare(grouped_bucket_name(&groups->at[i]), bucket) < 0);
}

const struct grouped_bucket *groups_find(const struct groups *groups, struct bytes bucket)
{
    const unsigned at = lower_bound(groups, bucket);

    return at < groups->count && bytes_equal(grouped_bucket_name(&groups->at[at]), bucket)
               ? &groups->at[at]
               : NULL;
}

void groups_add(struct groups *groups, const struct grouped_bucket *bucket)
{
    const unsigned at = lower_bound(groups, grouped_bucket_name(bucket));

    if (groups_find(groups, grouped_bucket_name(bucket)))
        return;
    assert(groups->count < GROUPED_BUCKETS_MAX);
    groups->at = mem_resize(groups->at, groups->count + 1, sizeof(*bucket));
    memmove(groups->at + at + 1, groups->at + at, (groups->count++ - at) * sizeof(*bucket));
    groups->at[at] = *bucket;
}

struct groups groups_copy(const struct groups *groups)
{
    if (groups->count == 0)
        return (struct groups){0};
    return (struct groups){groups->count,
                           mem_copy(groups->at, groups->count * sizeof(*groups->at))};
}

void groups_fini(struct groups *groups)
{
    mem_free(groups->at);
    *groups = (struct groups){0};
}

void groups_encode(const struct groups *groups, struct buffer *buffer)
{
    buffer_append_u16(buffer, (uint16_t)groups->count);
    for (unsigned i = 0; i < groups->count; i++)
        grouped_bucket_encode(&groups->at[i], buffer);
}

void groups_read(struct reader *reader, struct groups *groups)
{
    const unsigned count = reader_u16(reader);

    assert(groups->count == 0);
    reader->failed |= count > GROUPED_BUCKETS_MAX;
    while (groups->count < count && !reader->failed) {
        const struct grouped_bucket bucket = grouped_bucket_read(reader);

        reader->failed |= lower_bound(groups, grouped_bucket_name(&bucket)) < groups->count;
        if (!reader->failed)
            groups_add(groups, &bucket);
    }
}

struct bytes group_of(const struct groups *groups, struct bytes bucket, struct bytes key)
{
    const struct grouped_bucket *grouped = key.size > 0 ? groups_find(groups, bucket) : NULL;
    const uint8_t *separator = grouped ? memchr(key.data, grouped->separator, key.size) : NULL;

    return bytes_of(key.data, separator ? (size_t)(separator - key.data) + 1 : 0);
}

uint64_t groups_position(const struct groups *groups, const uint8_t seed[static HASH_KEY_SIZE],
                         unsigned partitions, struct bytes bucket, struct bytes key)
{
    const uint64_t position = ring_position(seed, bucket, key);
    const struct bytes group = group_of(groups, bucket, key);
    uint64_t shared;

    if (group.size == 0)
        return position;
    shared = group_shared_bits(partitions);
    return (ring_position(seed, bucket, group) & shared) | (position & ~shared);
}
