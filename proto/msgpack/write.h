/* SPDX-License-Identifier: Apache-2.0
 *
 * MessagePack, bounded: writing it into a buffer, and finding the end of a message in bytes that
 * are not trusted. msgpack/read.h reads it in place, and msgpack/tree.h into a tree.
 * deploy/manual/reference/client-protocol.md has the limits. */
#pragma once

#include "proto/base/bytes.h"

/* The values that take a single byte. */
enum { PACK_NIL = 0xc0, PACK_FALSE = 0xc2, PACK_TRUE = 0xc3 };

/* Whether `packed` is exactly this boolean. */
static inline bool packed_is_bool(struct bytes packed, bool value)
{
    return packed.size == 1 && packed.data[0] == (value ? PACK_TRUE : PACK_FALSE);
}

/* Writers: each appends one MessagePack value (or the header of a container), in its shortest
 * form. */
void pack_nil(struct buffer *buffer);
void pack_bool(struct buffer *buffer, bool value);
void pack_uint(struct buffer *buffer, uint64_t value);
void pack_int(struct buffer *buffer, int64_t value);
void pack_bin(struct buffer *buffer, struct bytes value);
void pack_bin_head(struct buffer *buffer, size_t size); /* the content is appended by the caller */
void pack_str_bytes(struct buffer *buffer, struct bytes value);
static inline void pack_str(struct buffer *buffer, const char *value)
{
    pack_str_bytes(buffer, bytes_of_string(value));
}
/* Packs untrusted text as a str. MessagePack's strings must be UTF-8, so invalid bytes and control
 * characters become '?'. */
void pack_text(struct buffer *buffer, const char *value);
void pack_array(struct buffer *buffer, uint32_t count);
void pack_map(struct buffer *buffer, uint32_t count); /* for a map that always has these entries */
/* A wrong count corrupts the whole message, so never compute one from conditions. Instead, pass
 * what pack_map_begin returns to pack_map_end, which counts the entries that were packed in
 * between. That reads them again. Where speed matters, use a struct map_writer. */
size_t pack_map_begin(const struct buffer *buffer);
void pack_map_end(struct buffer *buffer, size_t begin);
void pack_raw(struct buffer *buffer, struct bytes packed); /* values that are packed already */

/* A key of a map, and its value. */
static inline void pack_entry_uint(struct buffer *buffer, const char *name, uint64_t value)
{
    pack_str(buffer, name);
    pack_uint(buffer, value);
}

static inline void pack_entry_str(struct buffer *buffer, const char *name, const char *value)
{
    pack_str(buffer, name);
    pack_text(buffer, value);
}

static inline void pack_entry_bool(struct buffer *buffer, const char *name, bool value)
{
    pack_str(buffer, name);
    pack_bool(buffer, value);
}

static inline void pack_entry_bin(struct buffer *buffer, const char *name, struct bytes value)
{
    pack_str(buffer, name);
    pack_bin(buffer, value);
}

/* The caller packs `count` values, or entries. */
static inline void pack_entry_array(struct buffer *buffer, const char *name, uint32_t count)
{
    pack_str(buffer, name);
    pack_array(buffer, count);
}

static inline void pack_entry_map(struct buffer *buffer, const char *name, uint32_t count)
{
    pack_str(buffer, name);
    pack_map(buffer, count);
}

/* A map that counts its entries while they are packed, as the answers to gets and puts do:
 *
 *     struct map_writer map = pack_map_open(buffer);
 *
 *     pack_uint(pack_key(&map, "version"), version);
 *     if (expires_ms != 0)
 *         pack_uint(pack_key(&map, "expires_ms"), expires_ms);
 *     pack_map_close(&map);
 *
 * Each entry must begin with pack_key. In builds with sanitizers or without optimisation,
 * pack_map_close reads the entries again, and asserts that they are as many pairs as were counted.
 */
struct map_writer {
    struct buffer *buffer;
    size_t head; /* where the map begins in the buffer */
    uint32_t count;
};

enum { PACK_SHORT_MAP = 0x80, PACK_SHORT_MAP_MAX = 15 }; /* Its head is one byte, with the count. */

static inline struct map_writer pack_map_open(struct buffer *buffer)
{
    const struct map_writer map = {.buffer = buffer, .head = buffer->size};

    buffer_append_u8(buffer, PACK_SHORT_MAP);
    return map;
}

/* Begins an entry. The caller packs exactly one value into the buffer that this returns. It is
 * always inlined, so that the compiler turns a literal name into a few stores. */
static inline __attribute__((always_inline)) struct buffer *pack_key(struct map_writer *map,
                                                                     const char *name)
{
    enum { SHORT_STR = 0xa0, SHORT_STR_MAX = 31 };
    struct buffer *buffer = map->buffer;
    const struct bytes key = bytes_of_string(name);
    uint8_t *at;

    assert(key.size <= SHORT_STR_MAX);
    buffer_reserve(buffer, 1 + key.size);
    at = buffer->data + buffer->size;
    buffer->size += 1 + key.size;
    at[0] = (uint8_t)(SHORT_STR | key.size);
    memcpy(at + 1, key.data, key.size);
    map->count++;
    return buffer;
}

/* Adds `count` entries that are packed already. */
static inline void pack_map_append(struct map_writer *map, struct bytes entries, uint32_t count)
{
    pack_raw(map->buffer, entries);
    map->count += count;
}

/* Adds the entries of another map, which was closed with at most 15. Empty bytes add none. */
static inline void pack_map_merge(struct map_writer *map, struct bytes other)
{
    if (other.size == 0)
        return;
    assert((other.data[0] & ~PACK_SHORT_MAP_MAX) == PACK_SHORT_MAP);
    pack_map_append(map, bytes_of(other.data + 1, other.size - 1),
                    other.data[0] & PACK_SHORT_MAP_MAX);
}

void pack_map_close(const struct map_writer *map);

/* The pack_*_at functions write straight to memory, which is faster for messages with many small
 * fields. `at` needs room for PACK_HEAD_SIZE_MAX bytes plus the content. They return the position
 * for the next value. */
enum { PACK_HEAD_SIZE_MAX = 9 };

static inline uint8_t *pack_head_at(uint8_t *at, unsigned first, uint64_t number, unsigned size)
{
    assert(size >= 1 && size <= sizeof(number));
    at[0] = (uint8_t)first;
    bytes_store_big64(at + 1, number << (64 - 8 * size));
    return at + 1 + size;
}

static inline uint8_t *pack_uint_at(uint8_t *at, uint64_t value)
{
    if (value > UINT32_MAX)
        return pack_head_at(at, 0xcf, value, 8);
    if (value > UINT16_MAX)
        return pack_head_at(at, 0xce, value, 4);
    if (value > UINT8_MAX)
        return pack_head_at(at, 0xcd, value, 2);
    if (value > 0x7f)
        return pack_head_at(at, 0xcc, value, 1);
    *at = (uint8_t)value;
    return at + 1;
}

static inline uint8_t *pack_bin_head_at(uint8_t *at, size_t size)
{
    assert(size <= UINT32_MAX);
    if (size > UINT16_MAX)
        return pack_head_at(at, 0xc6, size, 4);
    return size > UINT8_MAX ? pack_head_at(at, 0xc5, size, 2) : pack_head_at(at, 0xc4, size, 1);
}

static inline uint8_t *pack_bin_at(uint8_t *at, struct bytes value)
{
    at = pack_bin_head_at(at, value.size);
    if (value.size)
        memcpy(at, value.data, value.size);
    return at + value.size;
}

struct scan_limits {
    uint32_t depth_max;   /* nesting */
    uint32_t objects_max; /* values of any kind in one message */
    uint64_t size_max;    /* bytes of one message */
};

/* Limits of a client's request, a client's view of an answer, and a frame between nodes. */
extern const struct scan_limits scan_request, scan_answer, scan_frame;

enum scan_outcome {
    /* The message is incomplete. `*ret_size` is the least total size at which another call is
     * worthwhile, and is above the present size. */
    SCAN_E_MORE = 1,
    SCAN_E_REFUSED, /* malformed, or over a limit; *ret_why says which */
};

/* Finds the end of the message that begins at `bytes`. 0: complete, *ret_size is its size. Never
 * allocates, and reads only headers. The size that SCAN_E_MORE asks for counts a byte for each
 * value that has not begun, so s bytes cost at most 16 s steps, however slowly they arrive. The
 * byte c1 is refused; extension types are measured like any other. `ret_why` receives a static
 * string and may be NULL. */
MUST_CHECK int message_size(struct bytes bytes, const struct scan_limits *limits, size_t *ret_size,
                            const char **ret_why);
