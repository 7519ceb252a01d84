/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/bytes.h"

#include "proto/base/memory.h"

enum { BUFFER_SIZE_MIN = 64 };

int bytes_compare(struct bytes a, struct bytes b)
{
    size_t common = MIN(a.size, b.size);
    int order = common ? memcmp(a.data, b.data, common) : 0;

    if (order != 0)
        return order < 0 ? -1 : 1;
    if (a.size == b.size)
        return 0;
    return a.size < b.size ? -1 : 1;
}

void buffer_grow(struct buffer *buffer, size_t more)
{
    const size_t least = MAX(2 * buffer->capacity, BUFFER_SIZE_MIN);
    uint8_t *data;

    assert(more <= SIZE_MAX / 4 - buffer->size);
    buffer->capacity = MAX(buffer->size + more, least);
    /* Allocate a new block instead of resizing, because only new memory gets huge pages. This also
     * copies only the bytes that are in use. */
    data = mem_resize(NULL, buffer->capacity, 1);
    if (buffer->data)
        memcpy(data, buffer->data, buffer->size);
    mem_free(buffer->data);
    buffer->data = data;
}

void buffer_consume(struct buffer *buffer, size_t size)
{
    assert(size <= buffer->size);
    buffer->size -= size;
    if (size && buffer->size)
        memmove(buffer->data, buffer->data + size, buffer->size);
}

void buffer_fini(struct buffer *buffer)
{
    mem_free(buffer->data);
    *buffer = (struct buffer){0};
}

void buffer_append_sized_text(struct buffer *buffer, const char *text)
{
    size_t size = strlen(text);

    assert(size <= UINT8_MAX);
    buffer_append_u8(buffer, (uint8_t)size);
    buffer_append(buffer, text, size);
}

void reader_sized_text(struct reader *reader, char *ret_text, size_t size_max)
{
    struct bytes text = reader_bytes(reader, reader_u8(reader));

    if (text.size > size_max || memchr(text.size ? (const char *)text.data : "", 0, text.size))
        reader->failed = true;
    if (reader->failed)
        return;
    if (text.size)
        memcpy(ret_text, text.data, text.size);
    ret_text[text.size] = '\0';
}
