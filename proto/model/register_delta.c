/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/register_delta.h"

#include "proto/base/hash.h"
#include "proto/base/memory.h"
#include "proto/base/prng.h"
#include "proto/base/varint.h"

enum { BLOCK_SIZE = 16 };

/* A hash table of the base's aligned blocks. A slot has a block's offset. A block that loses its
 * slot to another is still copied, because a match is extended in both directions. */
struct blocks {
    uint32_t *offsets;
    size_t mask;
};

struct match {
    size_t in_record, in_base, size;
};

static uint64_t checksum(struct bytes record)
{
    static const uint8_t key[HASH_KEY_SIZE];

    return hash64(key, record);
}

static uint32_t *slot_of(const struct blocks *blocks, const uint8_t block[static BLOCK_SIZE])
{
    return &blocks->offsets[prng_mix(prng_mix(bytes_load64(block)) ^ bytes_load64(block + 8)) &
                            blocks->mask];
}

static struct blocks index_blocks(struct bytes base)
{
    struct blocks blocks;
    size_t slots = 1;

    assert(base.size <= UINT32_MAX);
    while (slots < base.size / BLOCK_SIZE)
        slots *= 2;
    blocks = (struct blocks){mem_alloc(slots * sizeof(uint32_t)), slots - 1};
    for (size_t at = 0; at + BLOCK_SIZE <= base.size; at += BLOCK_SIZE)
        *slot_of(&blocks, base.data + at) = (uint32_t)at;
    return blocks;
}

static size_t common_prefix(const uint8_t *a, const uint8_t *b, size_t size_max)
{
    size_t size = 0;

    while (size + 8 <= size_max && bytes_load64(a + size) == bytes_load64(b + size))
        size += 8;
    while (size < size_max && a[size] == b[size])
        size++;
    return size;
}

/* Finds the first bytes of `rest` that the base has too, and gives up after `skip_max` bytes.
 * Without a match, it returns an empty one at the end of `rest`. */
static struct match find_match(const struct blocks *blocks, struct bytes base, struct bytes rest,
                               size_t skip_max)
{
    for (size_t at = 0; at + BLOCK_SIZE <= rest.size && at <= skip_max; at++) {
        const size_t offset = *slot_of(blocks, rest.data + at);
        const size_t size_max = MIN(base.size - offset, rest.size - at);
        struct match match = {at, offset, 0};

        if (size_max < BLOCK_SIZE || memcmp(base.data + offset, rest.data + at, BLOCK_SIZE) != 0)
            continue;
        match.size = common_prefix(base.data + offset, rest.data + at, size_max);
        while (match.in_record > 0 && match.in_base > 0 &&
               rest.data[match.in_record - 1] == base.data[match.in_base - 1])
            match = (struct match){match.in_record - 1, match.in_base - 1, match.size + 1};
        return match;
    }
    return (struct match){.in_record = rest.size};
}

bool register_delta_make(struct bytes base, struct bytes record, size_t new_max,
                         struct buffer *delta)
{
    const struct blocks blocks = index_blocks(base);
    struct reader reader = {.rest = record};

    buffer_append_u8(delta, REGISTER_DELTA_FORMAT);
    buffer_append_u64(delta, checksum(record));
    while (reader.rest.size > 0) {
        const struct match match = find_match(&blocks, base, reader.rest, new_max);

        if (match.in_record > new_max)
            break;
        new_max -= match.in_record;
        buffer_append_varint(delta, match.in_record);
        buffer_append(delta, reader.rest.data, match.in_record);
        buffer_append_varint(delta, match.size);
        buffer_append_varint(delta, match.in_base);
        (void)reader_bytes(&reader, match.in_record + match.size);
    }
    mem_free(blocks.offsets);
    return reader.rest.size == 0;
}

bool register_delta_apply(struct bytes base, struct bytes delta, size_t size_max,
                          struct buffer *record)
{
    struct reader reader = {.rest = delta};
    const unsigned format = reader_u8(&reader);
    const uint64_t expected = reader_u64(&reader);

    buffer_clear(record);
    if (reader.failed || format != REGISTER_DELTA_FORMAT)
        return false;
    while (reader.rest.size > 0) {
        const struct bytes added = reader_bytes(&reader, reader_varint(&reader));
        const uint64_t size = reader_varint(&reader);
        const uint64_t offset = reader_varint(&reader);

        if (reader.failed || offset > base.size || size > base.size - offset ||
            record->size + added.size + size > size_max)
            return false;
        buffer_append(record, added.data, added.size);
        if (size > 0)
            buffer_append(record, base.data + offset, size);
    }
    return record->size > 0 && checksum(buffer_bytes(record)) == expected;
}
