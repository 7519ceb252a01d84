/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/indexes.h"

#include "proto/base/memory.h"

struct declared_index declared_index_of(struct bytes bucket, struct bytes fields)
{
    struct declared_index index = {.bucket_size = (uint8_t)bucket.size,
                                   .fields_size = (uint8_t)fields.size};

    assert(bucket.size > 0 && bucket.size <= BUCKET_SIZE_MAX);
    assert(fields.size > 0 && fields.size <= INDEX_FIELDS_SIZE_MAX);
    memcpy(index.bucket, bucket.data, bucket.size);
    memcpy(index.fields, fields.data, fields.size);
    return index;
}

void declared_index_encode(const struct declared_index *index, struct buffer *buffer)
{
    buffer_append_u8(buffer, index->bucket_size);
    buffer_append(buffer, index->bucket, index->bucket_size);
    buffer_append_u8(buffer, index->fields_size);
    buffer_append(buffer, index->fields, index->fields_size);
}

struct declared_index declared_index_read(struct reader *reader)
{
    const struct bytes bucket = reader_bytes(reader, reader_u8(reader));
    const struct bytes fields = reader_bytes(reader, reader_u8(reader));

    reader->failed |= bucket.size == 0 || !index_fields_are_valid(fields);
    return reader->failed ? (struct declared_index){0} : declared_index_of(bucket, fields);
}

static bool share_bucket(const struct declared_index *a, const struct declared_index *b)
{
    return bytes_equal(declared_bucket(a), declared_bucket(b));
}

/* Returns the index's place in the list, or the list's length if it is not there. */
static unsigned find(const struct indexes *indexes, const struct declared_index *index)
{
    for (unsigned i = 0; i < indexes->count; i++) {
        if (share_bucket(&indexes->at[i], index) &&
            bytes_equal(declared_fields(&indexes->at[i]), declared_fields(index)))
            return i;
    }
    return indexes->count;
}

bool indexes_have(const struct indexes *indexes, const struct declared_index *index)
{
    return find(indexes, index) < indexes->count;
}

static bool marks_differ(const struct declared_index *a, const struct declared_index *b)
{
    struct index_field left[INDEX_FIELDS_MAX], right[INDEX_FIELDS_MAX];
    const unsigned left_count = index_fields_decode(declared_fields(a), left);
    const unsigned right_count = index_fields_decode(declared_fields(b), right);

    for (unsigned i = 0; i < left_count; i++) {
        for (unsigned k = 0; k < right_count; k++)
            if (left[i].is_array != right[k].is_array && bytes_equal(left[i].path, right[k].path))
                return true;
    }
    return false;
}

const struct declared_index *indexes_other_mark(const struct indexes *indexes,
                                                const struct declared_index *index)
{
    for (unsigned i = 0; i < indexes->count; i++)
        if (share_bucket(&indexes->at[i], index) && marks_differ(&indexes->at[i], index))
            return &indexes->at[i];
    return NULL;
}

enum index_obstacle indexes_obstacle(const struct indexes *indexes,
                                     const struct declared_index *index)
{
    unsigned of_bucket = 0;

    if (indexes_other_mark(indexes, index))
        return INDEX_OTHER_MARK;
    for (unsigned i = 0; i < indexes->count; i++)
        of_bucket += share_bucket(&indexes->at[i], index);
    if (of_bucket >= INDEXES_OF_BUCKET_MAX)
        return INDEX_BUCKET_FULL;
    return indexes->count >= INDEXES_MAX ? INDEX_CLUSTER_FULL : INDEX_FITS;
}

bool indexes_add(struct indexes *indexes, const struct declared_index *index)
{
    if (indexes_have(indexes, index) || indexes_obstacle(indexes, index) != INDEX_FITS)
        return false;
    indexes->at = mem_resize(indexes->at, indexes->count + 1, sizeof(*index));
    indexes->at[indexes->count++] = *index;
    return true;
}

void indexes_remove(struct indexes *indexes, const struct declared_index *index)
{
    const unsigned at = find(indexes, index);

    if (at < indexes->count)
        memmove(indexes->at + at, indexes->at + at + 1, (--indexes->count - at) * sizeof(*index));
}

struct indexes indexes_copy(const struct indexes *indexes)
{
    if (indexes->count == 0)
        return (struct indexes){0};
    return (struct indexes){indexes->count,
                            mem_copy(indexes->at, indexes->count * sizeof(*indexes->at))};
}

void indexes_fini(struct indexes *indexes)
{
    mem_free(indexes->at);
    *indexes = (struct indexes){0};
}

void indexes_encode(const struct indexes *indexes, struct buffer *buffer)
{
    buffer_append_u16(buffer, (uint16_t)indexes->count);
    for (unsigned i = 0; i < indexes->count; i++)
        declared_index_encode(&indexes->at[i], buffer);
}

void indexes_read(struct reader *reader, struct indexes *indexes)
{
    const unsigned count = reader_u16(reader);

    assert(indexes->count == 0);
    while (indexes->count < count && !reader->failed) {
        const struct declared_index index = declared_index_read(reader);

        reader->failed = reader->failed || !indexes_add(indexes, &index);
    }
}
