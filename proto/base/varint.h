/* SPDX-License-Identifier: Apache-2.0
 *
 * Numbers in as few bytes as they need: seven bits in each, the lowest first (LEB128). */
#pragma once

#include "proto/base/bytes.h"

enum { VARINT_SIZE_MAX = 10 };

/* Returns the place behind the number. */
static inline uint8_t *varint_store(uint8_t *at, uint64_t number)
{
    for (; number >= 0x80; number >>= 7)
        *at++ = (uint8_t)(number | 0x80);
    *at++ = (uint8_t)number;
    return at;
}

static inline void buffer_append_varint(struct buffer *buffer, uint64_t number)
{
    buffer_reserve(buffer, VARINT_SIZE_MAX);
    buffer->size = (size_t)(varint_store(buffer->data + buffer->size, number) - buffer->data);
}

static inline uint64_t reader_varint(struct reader *reader)
{
    uint64_t number = 0;

    for (unsigned shift = 0; shift < 64; shift += 7) {
        const uint8_t byte = reader_u8(reader);

        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return number;
    }
    reader->failed = true;
    return 0;
}
