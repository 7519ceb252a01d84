/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/receipts.h"

#include "proto/base/varint.h"

enum { CALLER_SIZE = 8, PACKED_SIZE_MIN = 3 + CALLER_SIZE + 1 };
enum { PACKED_SIZE_MAX = 3 * VARINT_SIZE_MAX + CALLER_SIZE + 1 };

/* The zigzag form has the sign in the lowest bit, so that a small step back is short as well. */
static uint8_t *store_step(uint8_t *at, uint64_t *last, uint64_t number)
{
    const uint64_t step = number - *last;

    *last = number;
    return varint_store(at, step << 1 ^ -(step >> 63));
}

static uint64_t read_step(struct reader *reader, uint64_t *last)
{
    const uint64_t zigzag = reader_varint(reader);

    *last += zigzag >> 1 ^ -(zigzag & 1);
    return *last;
}

void receipts_pack(struct bytes receipts, struct buffer *packed)
{
    const struct receipt *all = (const struct receipt *)receipts.data;
    const size_t count = receipts.size / sizeof(*all);
    uint64_t time = 0, version = 0, sum = 0;

    buffer_reserve(packed, count * PACKED_SIZE_MAX);
    for (size_t i = 0; i < count; i++) {
        uint8_t *at = packed->data + packed->size;

        at = store_step(at, &time, bytes_load_big64(all[i].id.bytes));
        memcpy(at, all[i].id.bytes + 8, CALLER_SIZE);
        at = store_step(at + CALLER_SIZE, &version, bytes_load64(all[i].version));
        at = store_step(at, &sum, bytes_load64(all[i].sum));
        *at++ = all[i].verdict;
        packed->size = (size_t)(at - packed->data);
    }
}

bool receipts_unpack(struct bytes packed, struct buffer *receipts)
{
    struct reader reader = {.rest = packed};
    uint64_t time = 0, version = 0, sum = 0;

    buffer_reserve(receipts, packed.size / PACKED_SIZE_MIN * sizeof(struct receipt));
    while (reader.rest.size > 0) {
        struct receipt receipt;

        bytes_store_big64(receipt.id.bytes, read_step(&reader, &time));
        bytes_store64(receipt.id.bytes + 8, reader_u64(&reader));
        bytes_store64(receipt.version, read_step(&reader, &version));
        bytes_store64(receipt.sum, read_step(&reader, &sum));
        receipt.verdict = reader_u8(&reader);
        if (reader.failed)
            return false;
        buffer_append(receipts, &receipt, sizeof(receipt));
    }
    return true;
}
