/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/msgpack/read.h"

/* Reads a big-endian number of `size` bytes, which must be at most 8. */
static uint64_t read_big(struct reader *reader, unsigned size)
{
    struct bytes bytes = reader_bytes(reader, size);
    uint64_t value = 0;

    if (bytes.size == 8)
        return bytes_load_big64(bytes.data);
    for (size_t i = 0; i < bytes.size; i++)
        value = value << 8 | bytes.data[i];
    return value;
}

static void read_signed(struct reader *reader, unsigned size, struct packed *value)
{
    value->number = read_big(reader, size);
    value->type = value->number >> (8 * size - 1) ? PACKED_NEGATIVE : PACKED_UINT;
    if (value->type == PACKED_NEGATIVE)
        value->number |= UINT64_MAX << (8 * size - 1);
}

static void read_content(struct reader *reader, enum packed_type type, uint64_t size,
                         struct packed *value)
{
    value->type = type;
    value->bytes = reader_bytes(reader, size);
}

static void read_head(enum packed_type type, uint64_t count, struct packed *value)
{
    value->type = type;
    value->number = count;
}

/* Reads a value whose first byte is between 0xc0 and 0xdf. Returns false if that byte is invalid or
 * the value is truncated. */
static bool read_long(struct reader *reader, uint8_t first, struct packed *value)
{
    switch (first) {
    case PACK_NIL:
        read_head(PACKED_NIL, 0, value);
        break;
    case PACK_FALSE:
    case PACK_TRUE:
        read_head(PACKED_BOOL, first & 1U, value);
        break;
    case 0xc4: /* bin 8, 16, 32 */
    case 0xc5:
    case 0xc6:
        read_content(reader, PACKED_BIN, read_big(reader, 1U << (first - 0xc4)), value);
        break;
    case 0xc7: /* ext 8, 16, 32; a type byte precedes the data */
    case 0xc8:
    case 0xc9:
        read_content(reader, PACKED_EXT, 1 + read_big(reader, 1U << (first - 0xc7)), value);
        break;
    case 0xca: /* float 32, 64 */
    case 0xcb:
        read_content(reader, PACKED_FLOAT, 4U << (first - 0xca), value);
        break;
    case 0xcc: /* uint 8, 16, 32, 64 */
    case 0xcd:
    case 0xce:
    case 0xcf:
        read_head(PACKED_UINT, read_big(reader, 1U << (first - 0xcc)), value);
        break;
    case 0xd0: /* int 8, 16, 32, 64 */
    case 0xd1:
    case 0xd2:
    case 0xd3:
        read_signed(reader, 1U << (first - 0xd0), value);
        break;
    case 0xd4: /* fixext 1, 2, 4, 8, 16 */
    case 0xd5:
    case 0xd6:
    case 0xd7:
    case 0xd8:
        read_content(reader, PACKED_EXT, 1 + (UINT64_C(1) << (first - 0xd4)), value);
        break;
    case 0xd9: /* str 8, 16, 32 */
    case 0xda:
    case 0xdb:
        read_content(reader, PACKED_STR, read_big(reader, 1U << (first - 0xd9)), value);
        break;
    case 0xdc: /* array 16, 32 */
    case 0xdd:
        read_head(PACKED_ARRAY, read_big(reader, 2U << (first - 0xdc)), value);
        break;
    case 0xde: /* map 16, 32 */
    case 0xdf:
        read_head(PACKED_MAP, read_big(reader, 2U << (first - 0xde)), value);
        break;
    default:
        return false;
    }
    return !reader->failed;
}

static __attribute__((noinline)) bool read_any(struct reader *reader, struct packed *ret_value)
{
    uint8_t first = reader_u8(reader);

    if (reader->failed)
        return false;
    if (first <= 0x7f) {
        read_head(PACKED_UINT, first, ret_value);
        return true;
    }
    if (first >= 0xe0)
        read_head(PACKED_NEGATIVE, UINT64_MAX << 8 | first, ret_value);
    else if (first <= 0x8f)
        read_head(PACKED_MAP, first & 0x0fU, ret_value);
    else if (first <= 0x9f)
        read_head(PACKED_ARRAY, first & 0x0fU, ret_value);
    else if (first <= 0xbf)
        read_content(reader, PACKED_STR, first & 0x1fU, ret_value);
    else
        return read_long(reader, first, ret_value);
    return !reader->failed;
}

/* The encodings that nearly every request uses are decoded here, so that they cost no call once
 * this function is inlined. All others go to read_any. */
bool packed_next(struct reader *reader, struct packed *ret_value)
{
    const uint8_t *data = reader->rest.data;
    const size_t size = reader->rest.size;
    size_t taken = 1;

    if (size == 0 || reader->failed)
        return read_any(reader, ret_value);
    if (data[0] <= 0x7f) {
        read_head(PACKED_UINT, data[0], ret_value);
    } else if (data[0] <= 0x9f) {
        read_head(data[0] <= 0x8f ? PACKED_MAP : PACKED_ARRAY, data[0] & 0x0fU, ret_value);
    } else if (data[0] <= 0xbf && (data[0] & 0x1fU) < size) {
        ret_value->type = PACKED_STR;
        ret_value->bytes = bytes_of(data + 1, data[0] & 0x1fU);
        taken += ret_value->bytes.size;
    } else if (data[0] == 0xc4 && size >= 2 && data[1] <= size - 2) {
        ret_value->type = PACKED_BIN;
        ret_value->bytes = bytes_of(data + 2, data[1]);
        taken += 1 + ret_value->bytes.size;
    } else if ((data[0] & 0xfc) == 0xcc && size >= 9) { /* uint 8, 16, 32, 64 */
        taken += (size_t)1 << (data[0] & 3);
        read_head(PACKED_UINT, bytes_load_big64(data + 1) >> (72 - 8 * taken), ret_value);
    } else {
        return read_any(reader, ret_value);
    }
    reader->rest = bytes_of(data + taken, size - taken);
    return true;
}

bool packed_any_bytes(struct reader *reader, struct bytes *ret_bytes)
{
    struct packed value;

    if (!packed_next(reader, &value) || !packed_is_bytes(&value))
        return false;
    *ret_bytes = value.bytes;
    return true;
}

bool packed_any_uint(struct reader *reader, uint64_t max, uint64_t *ret_number)
{
    struct packed value;

    if (!packed_next(reader, &value) || value.type != PACKED_UINT || value.number > max)
        return false;
    *ret_number = value.number;
    return true;
}

static double float_of(struct bytes bytes)
{
    const uint64_t bits = read_big(&(struct reader){.rest = bytes}, (unsigned)bytes.size);
    const uint32_t short_bits = (uint32_t)bits;
    double wide;
    float narrow;

    memcpy(&wide, &bits, sizeof(wide));
    memcpy(&narrow, &short_bits, sizeof(narrow));
    return bytes.size == sizeof(wide) ? wide : narrow;
}

void packed_float_to_uint(struct packed *value)
{
    double number;

    if (value->type != PACKED_FLOAT)
        return;
    number = float_of(value->bytes);
    if (number >= 0 && number <= 0x1p53 && number == (double)(uint64_t)number)
        read_head(PACKED_UINT, (uint64_t)number, value);
}

bool packed_to_int(const struct packed *value, int64_t *ret_number)
{
    double number;

    if (value->type == PACKED_UINT || value->type == PACKED_NEGATIVE) {
        *ret_number = (int64_t)value->number;
        return (*ret_number < 0) == (value->type == PACKED_NEGATIVE);
    }
    if (value->type != PACKED_FLOAT)
        return false;
    number = float_of(value->bytes);
    if (!(number >= -0x1p53 && number <= 0x1p53))
        return false;
    *ret_number = (int64_t)number;
    return number == (double)*ret_number;
}

const char *packed_type_text(enum packed_type type)
{
    static const char *const texts[] = {
        [PACKED_NIL] = "nil",         [PACKED_BOOL] = "a boolean",
        [PACKED_UINT] = "an integer", [PACKED_NEGATIVE] = "a negative integer",
        [PACKED_FLOAT] = "a float",   [PACKED_STR] = "a string",
        [PACKED_BIN] = "bytes",       [PACKED_ARRAY] = "an array",
        [PACKED_MAP] = "a map",       [PACKED_EXT] = "an extension type",
    };

    assert(type < ARRAY_SIZE(texts));
    return texts[type];
}

bool packed_whole(struct bytes bytes, const struct scan_limits *limits)
{
    size_t size;

    return message_size(bytes, limits, &size, NULL) == 0 && size == bytes.size;
}

bool packed_take(struct reader *reader, const struct scan_limits *limits, struct bytes *ret_value)
{
    size_t size;

    if (message_size(reader->rest, limits, &size, NULL) != 0)
        return false;
    *ret_value = reader_bytes(reader, size);
    return true;
}
