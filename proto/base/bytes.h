/* SPDX-License-Identifier: Apache-2.0
 *
 * Views of bytes, and a buffer that grows.
 *
 * `struct bytes` borrows: it dies with the frame or buffer it looks into. Keeping it means
 * copying it. */
#pragma once

#include "proto/base/base.h"

#include <endian.h>
#include <string.h>

struct bytes {
    const uint8_t *data; /* may be NULL when size is 0 */
    size_t size;
};

struct buffer {
    uint8_t *data;
    size_t size;     /* bytes in use */
    size_t capacity; /* bytes allocated */
};

static inline struct bytes bytes_of(const void *data, size_t size)
{
    return (struct bytes){.data = data, .size = size};
}

static inline struct bytes bytes_of_string(const char *string)
{
    return bytes_of(string, strlen(string));
}

static inline bool bytes_equal(struct bytes a, struct bytes b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool bytes_begin_with(struct bytes bytes, struct bytes prefix)
{
    return bytes_equal(bytes_of(bytes.data, MIN(bytes.size, prefix.size)), prefix);
}

/* Integers as they lie in memory that is not aligned: little-endian, or big-endian as MessagePack
 * has them. */
static inline uint64_t bytes_load64(const uint8_t *data)
{
    uint64_t value;

    memcpy(&value, data, sizeof(value));
    return le64toh(value);
}

static inline void bytes_store64(uint8_t *data, uint64_t value)
{
    value = htole64(value);
    memcpy(data, &value, sizeof(value));
}

static inline uint32_t bytes_load32(const uint8_t *data)
{
    uint32_t value;

    memcpy(&value, data, sizeof(value));
    return le32toh(value);
}

/* Loads a little-endian integer of 0 to 7 bytes. The partial loads may overlap, which is harmless
 * because a shared byte lands in the same place. */
static inline uint64_t bytes_load_some(const uint8_t *data, size_t size)
{
    assert(size < 8);
    if (size >= 4)
        return bytes_load32(data) | (uint64_t)bytes_load32(data + size - 4) << (8 * (size - 4));
    if (size == 0)
        return 0;
    return (uint64_t)data[0] | (uint64_t)data[size / 2] << (8 * (size / 2)) |
           (uint64_t)data[size - 1] << (8 * (size - 1));
}

static inline uint64_t bytes_load_big64(const uint8_t *data)
{
    uint64_t value;

    memcpy(&value, data, sizeof(value));
    return be64toh(value);
}

static inline void bytes_store_big64(uint8_t *data, uint64_t value)
{
    value = htobe64(value);
    memcpy(data, &value, sizeof(value));
}

/* Compares in lexicographic order. A prefix sorts before the longer string. */
int bytes_compare(struct bytes a, struct bytes b);

/* An empty buffer is all zeroes; no init is needed. */
void buffer_grow(struct buffer *buffer, size_t more);    /* as buffer_reserve, which calls it */
void buffer_consume(struct buffer *buffer, size_t size); /* drops the first bytes */
void buffer_fini(struct buffer *buffer);                 /* frees it: empty again */

/* Room for `more` bytes. */
static inline void buffer_reserve(struct buffer *buffer, size_t more)
{
    assert(buffer->size <= buffer->capacity);
    if (!buffer->data || more > buffer->capacity - buffer->size)
        buffer_grow(buffer, more);
}

static inline void buffer_append(struct buffer *buffer, const void *data, size_t size)
{
    if (size == 0)
        return;
    buffer_reserve(buffer, size);
    memcpy(buffer->data + buffer->size, data, size);
    buffer->size += size;
}

/* Keeps the memory. */
static inline void buffer_clear(struct buffer *buffer)
{
    buffer->size = 0;
}

static inline struct bytes buffer_bytes(const struct buffer *buffer)
{
    return bytes_of(buffer->data, buffer->size);
}

/* Fixed-width integers, little-endian, for what is written to disk or hashed. */
static inline void buffer_append_u8(struct buffer *buffer, uint8_t value)
{
    buffer_append(buffer, &value, sizeof(value));
}

static inline void buffer_append_u16(struct buffer *buffer, uint16_t value)
{
    value = htole16(value);
    buffer_append(buffer, &value, sizeof(value));
}

static inline void buffer_append_u32(struct buffer *buffer, uint32_t value)
{
    value = htole32(value);
    buffer_append(buffer, &value, sizeof(value));
}

static inline void buffer_append_u64(struct buffer *buffer, uint64_t value)
{
    value = htole64(value);
    buffer_append(buffer, &value, sizeof(value));
}

/* A string of at most 255 bytes: its size in one byte, then the bytes without the terminator. */
void buffer_append_sized_text(struct buffer *buffer, const char *text);

/* A reader over bytes that are not trusted. Past the end every read gives 0 and `failed` stays
 * set: check it once, after the last read. */
struct reader {
    struct bytes rest;
    bool failed;
};

/* A view into the input. */
static inline struct bytes reader_bytes(struct reader *reader, size_t size)
{
    const uint8_t *data = reader->rest.data;

    if (reader->failed || size > reader->rest.size) {
        reader->failed = true;
        return bytes_of(NULL, 0);
    }
    if (size)
        reader->rest.data = data + size;
    reader->rest.size -= size;
    return bytes_of(data, size);
}

/* An integer in `size` bytes, at most 8. */
static inline uint64_t reader_integer(struct reader *reader, size_t size)
{
    uint64_t value = 0;

    if (reader->failed || size > reader->rest.size) {
        reader->failed = true;
        return 0;
    }
    memcpy(&value, reader->rest.data, size);
    reader->rest.data += size;
    reader->rest.size -= size;
    return le64toh(value);
}

static inline uint8_t reader_u8(struct reader *reader)
{
    return (uint8_t)reader_integer(reader, 1);
}

static inline uint16_t reader_u16(struct reader *reader)
{
    return (uint16_t)reader_integer(reader, 2);
}

static inline uint32_t reader_u32(struct reader *reader)
{
    return (uint32_t)reader_integer(reader, 4);
}

static inline uint64_t reader_u64(struct reader *reader)
{
    return reader_integer(reader, 8);
}

/* Reads a string that buffer_append_sized_text wrote, and terminates it. `ret_text` needs room for
 * `size_max` + 1 bytes. If the string is longer or contains a zero byte, the reader fails and
 * `ret_text` is unchanged. */
void reader_sized_text(struct reader *reader, char *ret_text, size_t size_max);

/* Copies the bytes to *at, moves that on, and returns the copy. */
static inline struct bytes bytes_copy_to(uint8_t **at, struct bytes bytes)
{
    struct bytes copy = bytes_of(*at, bytes.size);

    if (bytes.size)
        memcpy(*at, bytes.data, bytes.size);
    *at += bytes.size;
    return copy;
}
