/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads MessagePack in place, one value after another. It allocates and copies nothing, so the
 * input's size need not be checked first. Requests and messages between nodes are read this way. To
 * get a tree instead, use msgpack/tree.h. */
#pragma once

#include "proto/msgpack/write.h"

enum packed_type {
    PACKED_NIL,
    PACKED_BOOL,
    PACKED_UINT,     /* an integer of 0 or more, in any encoding */
    PACKED_NEGATIVE, /* an integer below 0; `number` has its two's complement */
    PACKED_FLOAT,
    PACKED_STR,
    PACKED_BIN,
    PACKED_ARRAY,
    PACKED_MAP,
    PACKED_EXT,
};

struct packed {
    enum packed_type type;
    uint64_t number;    /* UINT; BOOL: 0 or 1; ARRAY, MAP: how many elements, or pairs */
    struct bytes bytes; /* STR, BIN: a view */
};

/* Reads the next value. For an array or a map it reads only the header, and later calls return the
 * contents. Returns false if the input is truncated or malformed, in which case `reader` may have
 * moved. */
MUST_CHECK bool packed_next(struct reader *reader, struct packed *ret_value);

/* These read the next value, and return false if it has the wrong type. The first accepts a bin or
 * a str, which Shoal treats alike. The second accepts an integer from 0 to `max`. */
MUST_CHECK bool packed_any_bytes(struct reader *reader, struct bytes *ret_bytes);
MUST_CHECK bool packed_any_uint(struct reader *reader, uint64_t max, uint64_t *ret_number);

/* packed_bytes and packed_uint decode the most frequent encodings inline, and call the two
 * functions above for the rest. */
MUST_CHECK static inline bool packed_bytes(struct reader *reader, struct bytes *ret_bytes)
{
    const uint8_t *data = reader->rest.data;
    size_t size = reader->rest.size;

    if (size < 2 || data[0] != 0xc4 || data[1] > size - 2)
        return packed_any_bytes(reader, ret_bytes);
    ret_bytes->data = data + 2;
    ret_bytes->size = data[1];
    reader->rest.data = data + 2 + data[1];
    reader->rest.size = size - 2 - data[1];
    return true;
}

MUST_CHECK static inline bool packed_uint(struct reader *reader, uint64_t max, uint64_t *ret_number)
{
    const uint8_t *data = reader->rest.data;
    size_t size = reader->rest.size, taken = 1;

    if (size >= 1 && data[0] <= 0x7f) {
        *ret_number = data[0];
    } else if (size >= 9 && (data[0] & 0xfc) == 0xcc) { /* uint 8, 16, 32, 64 */
        taken = (size_t)1 << (data[0] & 3);
        *ret_number = bytes_load_big64(data + 1) >> (64 - 8 * taken);
        taken++;
    } else {
        return packed_any_uint(reader, max, ret_number);
    }
    reader->rest.data = data + taken;
    reader->rest.size = size - taken;
    return *ret_number <= max;
}

static inline bool packed_is_bytes(const struct packed *value)
{
    return value->type == PACKED_BIN || value->type == PACKED_STR;
}

/* Turns a float that is a whole number from 0 to 2^53 into a PACKED_UINT. JavaScript's encoders
 * send integers from 2^32 as floats, and some of Lua's send every number so. */
void packed_float_to_uint(struct packed *value);
/* False: it is neither a signed integer of 64 bits, nor a whole float from -2^53 to 2^53. */
MUST_CHECK bool packed_to_int(const struct packed *value, int64_t *ret_number);

/* Whether the bytes are exactly one value, within the limits. */
MUST_CHECK bool packed_whole(struct bytes bytes, const struct scan_limits *limits);

/* Consumes the next value, including anything nested in it. `ret_value` gets a view of its encoded
 * bytes. */
MUST_CHECK bool packed_take(struct reader *reader, const struct scan_limits *limits,
                            struct bytes *ret_value);

/* "a map", "a string", ...: for messages to people. */
const char *packed_type_text(enum packed_type type);
