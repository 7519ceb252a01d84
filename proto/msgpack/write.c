/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/msgpack/write.h"

#include "proto/base/utf8.h"

/* The builds for tests check the count of each struct map_writer. */
#ifndef __OPTIMIZE__
#define RECOUNTS_MAPS
#elif defined(__has_feature)
#if __has_feature(address_sanitizer)
#define RECOUNTS_MAPS
#endif
#endif

enum { SCAN_DEPTH_MAX = 16 };

/* A put has about 30 values at most; the size leaves room for the largest value that can be
 * configured (8 MiB), its key and its context. */
const struct scan_limits scan_request = {.depth_max = 8, .objects_max = 256, .size_max = 9 << 20};

/* These limits allow for the largest answers: `status` with 1,024 members, `layout` with 256, and a
 * listed key with 65,535 items of 7 values each. */
const struct scan_limits scan_answer = {
    .depth_max = 16, .objects_max = 1 << 19, .size_max = 64 << 20};

/* Messages between nodes are flat maps. The spare depth and values are for fields that later
 * versions may add. The size equals FRAME_SIZE_MAX (message.h). */
const struct scan_limits scan_frame = {.depth_max = 8, .objects_max = 1024, .size_max = 32 << 20};

/* Appends the byte `first`, and then `number` as `size` big-endian bytes. */
static void put(struct buffer *buffer, unsigned first, uint64_t number, unsigned size)
{
    uint8_t *at;

    buffer_reserve(buffer, PACK_HEAD_SIZE_MAX);
    at = pack_head_at(buffer->data + buffer->size, first, number, size);
    buffer->size = (size_t)(at - buffer->data);
}

void pack_nil(struct buffer *buffer)
{
    buffer_append_u8(buffer, PACK_NIL);
}

void pack_bool(struct buffer *buffer, bool value)
{
    buffer_append_u8(buffer, value ? PACK_TRUE : PACK_FALSE);
}

void pack_uint(struct buffer *buffer, uint64_t value)
{
    buffer_reserve(buffer, PACK_HEAD_SIZE_MAX);
    buffer->size = (size_t)(pack_uint_at(buffer->data + buffer->size, value) - buffer->data);
}

void pack_int(struct buffer *buffer, int64_t value)
{
    if (value >= 0)
        pack_uint(buffer, (uint64_t)value);
    else if (value >= -32)
        buffer_append_u8(buffer, (uint8_t)value);
    else if (value >= INT8_MIN)
        put(buffer, 0xd0, (uint64_t)value, 1);
    else if (value >= INT16_MIN)
        put(buffer, 0xd1, (uint64_t)value, 2);
    else if (value >= INT32_MIN)
        put(buffer, 0xd2, (uint64_t)value, 4);
    else
        put(buffer, 0xd3, (uint64_t)value, 8);
}

void pack_bin_head(struct buffer *buffer, size_t size)
{
    buffer_reserve(buffer, PACK_HEAD_SIZE_MAX);
    buffer->size = (size_t)(pack_bin_head_at(buffer->data + buffer->size, size) - buffer->data);
}

void pack_bin(struct buffer *buffer, struct bytes value)
{
    pack_bin_head(buffer, value.size);
    buffer_append(buffer, value.data, value.size);
}

void pack_str_bytes(struct buffer *buffer, struct bytes value)
{
    assert(value.size <= UINT32_MAX);
    if (value.size <= 0x1f)
        buffer_append_u8(buffer, (uint8_t)(0xa0 | value.size));
    else if (value.size <= UINT8_MAX)
        put(buffer, 0xd9, value.size, 1);
    else if (value.size <= UINT16_MAX)
        put(buffer, 0xda, value.size, 2);
    else
        put(buffer, 0xdb, value.size, 4);
    buffer_append(buffer, value.data, value.size);
}

void pack_text(struct buffer *buffer, const char *value)
{
    size_t size = strlen(value);

    pack_str(buffer, value);
    text_make_readable((char *)buffer->data + buffer->size - size, size);
}

void pack_array(struct buffer *buffer, uint32_t count)
{
    if (count <= 0x0f)
        buffer_append_u8(buffer, (uint8_t)(0x90 | count));
    else if (count <= UINT16_MAX)
        put(buffer, 0xdc, count, 2);
    else
        put(buffer, 0xdd, count, 4);
}

void pack_map(struct buffer *buffer, uint32_t count)
{
    if (count <= PACK_SHORT_MAP_MAX)
        buffer_append_u8(buffer, (uint8_t)(PACK_SHORT_MAP | count));
    else if (count <= UINT16_MAX)
        put(buffer, 0xde, count, 2);
    else
        put(buffer, 0xdf, count, 4);
}

size_t pack_map_begin(const struct buffer *buffer)
{
    return buffer->size;
}

/* Counts the entries from `begin` to the end of the buffer. They must be whole pairs. */
static uint32_t count_entries(const struct buffer *buffer, size_t begin)
{
    static const struct scan_limits any = {SCAN_DEPTH_MAX, UINT32_MAX, UINT64_MAX};
    uint32_t values = 0;
    size_t size;

    for (size_t at = begin; at < buffer->size; at += size, values++) {
        const int r =
            message_size(bytes_of(buffer->data + at, buffer->size - at), &any, &size, NULL);

        assert(r == 0);
    }
    assert(values % 2 == 0);
    return values / 2;
}

/* Puts the head of a map at `at`, in place of the `reserved` bytes that precede its entries. */
static void insert_map_head(struct buffer *buffer, size_t at, size_t reserved, uint32_t count)
{
    const size_t end = buffer->size;
    uint8_t head[PACK_HEAD_SIZE_MAX];
    size_t size;

    pack_map(buffer, count);
    size = buffer->size - end;
    memcpy(head, buffer->data + end, size);
    memmove(buffer->data + at + size, buffer->data + at + reserved, end - at - reserved);
    memcpy(buffer->data + at, head, size);
    buffer->size -= reserved;
}

void pack_map_end(struct buffer *buffer, size_t begin)
{
    insert_map_head(buffer, begin, 0, count_entries(buffer, begin));
}

void pack_map_close(const struct map_writer *map)
{
    assert(map->head < map->buffer->size && map->buffer->data[map->head] == PACK_SHORT_MAP);
#ifdef RECOUNTS_MAPS
    assert(count_entries(map->buffer, map->head + 1) == map->count);
#endif
    if (map->count <= PACK_SHORT_MAP_MAX)
        map->buffer->data[map->head] |= (uint8_t)map->count;
    else
        insert_map_head(map->buffer, map->head, 1, map->count);
}

void pack_raw(struct buffer *buffer, struct bytes packed)
{
    buffer_append(buffer, packed.data, packed.size);
}

/* What the first byte of a value says about its layout. */
struct header {
    unsigned length_size; /* bytes of the length field that follows the first byte */
    uint64_t size;        /* bytes of content, besides what the length field adds */
    unsigned children;    /* values per element: 1 in an array, 2 in a map */
    bool counts;          /* the length counts children, not bytes */
    bool refused;
};

/* The layouts of values whose first byte is between 0xc0 and 0xdf, indexed by its low 5 bits. */
static const struct header headers[32] = {
    [0x00] = {0},                /* nil */
    [0x01] = {.refused = true},  /* never used */
    [0x02] = {0},                /* false */
    [0x03] = {0},                /* true */
    [0x04] = {.length_size = 1}, /* bin 8, 16, 32 */
    [0x05] = {.length_size = 2},
    [0x06] = {.length_size = 4},
    [0x07] = {.length_size = 1, .size = 1}, /* ext 8, 16, 32, with a type byte */
    [0x08] = {.length_size = 2, .size = 1},
    [0x09] = {.length_size = 4, .size = 1},
    [0x0a] = {.size = 4}, /* float 32, 64 */
    [0x0b] = {.size = 8},
    [0x0c] = {.size = 1}, /* uint 8, 16, 32, 64 */
    [0x0d] = {.size = 2},
    [0x0e] = {.size = 4},
    [0x0f] = {.size = 8},
    [0x10] = {.size = 1}, /* int 8, 16, 32, 64 */
    [0x11] = {.size = 2},
    [0x12] = {.size = 4},
    [0x13] = {.size = 8},
    [0x14] = {.size = 2}, /* fixext 1, 2, 4, 8, 16 */
    [0x15] = {.size = 3},
    [0x16] = {.size = 5},
    [0x17] = {.size = 9},
    [0x18] = {.size = 17},
    [0x19] = {.length_size = 1}, /* str 8, 16, 32 */
    [0x1a] = {.length_size = 2},
    [0x1b] = {.length_size = 4},
    [0x1c] = {.length_size = 2, .children = 1, .counts = true}, /* array 16, 32 */
    [0x1d] = {.length_size = 4, .children = 1, .counts = true},
    [0x1e] = {.length_size = 2, .children = 2, .counts = true}, /* map 16, 32 */
    [0x1f] = {.length_size = 4, .children = 2, .counts = true},
};

static struct header header_of(uint8_t first)
{
    if (first <= 0x7f || first >= 0xe0) /* fixint */
        return (struct header){0};
    if (first <= 0x8f) /* fixmap */
        return (struct header){.size = first & 0x0f, .children = 2, .counts = true};
    if (first <= 0x9f) /* fixarray */
        return (struct header){.size = first & 0x0f, .children = 1, .counts = true};
    if (first <= 0xbf) /* fixstr */
        return (struct header){.size = first & 0x1f};
    return headers[first & 0x1f];
}

static uint64_t read_length(const uint8_t *data, unsigned size)
{
    uint64_t length = 0;

    for (unsigned i = 0; i < size; i++)
        length = length << 8 | data[i];
    return length;
}

/* The state of a scan through one message. If `at` lies beyond the end of the input, the last value
 * is incomplete. */
struct scan {
    uint64_t at;      /* where the next value begins */
    uint64_t pending; /* values announced but not yet scanned; each takes at least a byte */
    uint64_t objects;
    uint32_t depth;                /* containers that are open */
    uint64_t left[SCAN_DEPTH_MAX]; /* the values that remain in each open container */
};

/* Counts one value as scanned, and opens it as a container if it has children. Then closes the
 * containers that are complete. */
static void scan_pass(struct scan *scan, uint64_t children)
{
    scan->pending--;
    if (scan->depth)
        scan->left[scan->depth - 1]--;
    if (children)
        scan->left[scan->depth++] = children;
    scan->pending += children;
    scan->objects += children;
    while (scan->depth && scan->left[scan->depth - 1] == 0)
        scan->depth--;
}

/* Scans one value, or only the head of a container. Returns 0, SCAN_E_MORE or SCAN_E_REFUSED. */
static int scan_value(struct scan *scan, struct bytes bytes, const struct scan_limits *limits,
                      const char **ret_why)
{
    const struct header header = header_of(bytes.data[scan->at]);
    uint64_t length, children;

    if (header.refused) {
        *ret_why = "the byte 0xc1, which no message has";
        return SCAN_E_REFUSED;
    }
    if (bytes.size - scan->at < 1 + header.length_size) {
        scan->at += 1 + header.length_size;
        scan->pending--;
        return SCAN_E_MORE;
    }
    length = header.size + read_length(bytes.data + scan->at + 1, header.length_size);
    children = header.counts ? length * header.children : 0;
    if (header.counts && scan->depth == limits->depth_max) {
        *ret_why = "nested too deeply";
        return SCAN_E_REFUSED;
    }
    if (children > limits->objects_max - scan->objects) {
        *ret_why = "too many values";
        return SCAN_E_REFUSED;
    }
    scan->at += 1 + header.length_size + (header.counts ? 0 : length);
    scan_pass(scan, children);
    return 0;
}

/* Returns the size of a complete message that uses only the most common encodings, or 0 if
 * scan_message must decide. It needs no stack, because a message with few containers cannot be
 * nested too deeply. */
static size_t simple_size(struct bytes bytes, const struct scan_limits *limits)
{
    size_t at = 0;
    uint32_t objects = 1, containers = 0;

    for (uint32_t taken = 0; taken < objects; taken++) {
        unsigned first;

        if (at >= bytes.size)
            return 0;
        first = bytes.data[at++];
        if (first <= 0x7f || first == PACK_NIL || first == PACK_FALSE || first == PACK_TRUE)
            continue;
        if (first <= 0x9f && containers++ < limits->depth_max) /* fixmap, fixarray */
            objects += (first & 0x0f) * (first <= 0x8f ? 2 : 1);
        else if ((first & 0xe0) == 0xa0) /* fixstr */
            at += first & 0x1f;
        else if (first == 0xc4 && at < bytes.size) /* bin 8 */
            at += 1U + bytes.data[at];
        else if ((first & 0xfc) == 0xcc) /* uint 8, 16, 32, 64 */
            at += 1U << (first & 3);
        else if (first == 0xc5 && at + 1 < bytes.size) /* bin 16 */
            at += 2 + read_length(bytes.data + at, 2);
        else
            return 0;
    }
    return at <= bytes.size && at <= limits->size_max && objects <= limits->objects_max ? at : 0;
}

static int scan_message(struct bytes bytes, const struct scan_limits *limits, size_t *ret_size,
                        const char **ret_why)
{
    struct scan scan = {.pending = 1, .objects = 1};
    const char *why = NULL;
    int r = 0;

    assert(limits->depth_max <= SCAN_DEPTH_MAX);
    assert(limits->objects_max > 0);
    while (r == 0 && scan.pending && scan.at < bytes.size) {
        r = scan_value(&scan, bytes, limits, &why);
        if (r != SCAN_E_REFUSED && scan.at + scan.pending > limits->size_max) {
            why = "too large";
            r = SCAN_E_REFUSED;
        }
    }
    if (r == SCAN_E_REFUSED) {
        if (ret_why)
            *ret_why = why;
        return r;
    }
    *ret_size = scan.at + scan.pending;
    if (r == 0 && scan.pending == 0 && scan.at <= bytes.size)
        return 0;
    assert(*ret_size > bytes.size);
    return SCAN_E_MORE;
}

int message_size(struct bytes bytes, const struct scan_limits *limits, size_t *ret_size,
                 const char **ret_why)
{
    const size_t size = simple_size(bytes, limits);

    if (size == 0)
        return scan_message(bytes, limits, ret_size, ret_why);
    *ret_size = size;
    return 0;
}
