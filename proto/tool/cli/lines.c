/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/lines.h"

#include <ctype.h>
#include <errno.h>

enum {
    READ_SIZE = 1 << 16,
    SURROGATE_HIGH = 0xd800,
    SURROGATE_LOW = 0xdc00,
    SURROGATE_MASK = 0xfc00
};

static bool drop_prefix(struct bytes *text, const char *prefix)
{
    const size_t size = strlen(prefix);

    if (text->size < size || memcmp(text->data, prefix, size) != 0)
        return false;
    *text = bytes_of(text->data + size, text->size - size);
    return true;
}

static bool drop_suffix(struct bytes *text, const char *suffix)
{
    const size_t size = strlen(suffix);

    if (text->size < size || memcmp(text->data + text->size - size, suffix, size) != 0)
        return false;
    text->size -= size;
    return true;
}

void line_drop_marks(struct bytes *line)
{
    while (drop_prefix(line, "\ufeff")) {
    }
}

struct bytes line_trim(struct bytes line)
{
    static const char *const blanks[] = {" ", "\t", "\r", "\n", "\u00a0", "\u200b"};

    for (unsigned i = 0; i < ARRAY_SIZE(blanks);)
        i = drop_prefix(&line, blanks[i]) || drop_suffix(&line, blanks[i]) ? 0 : i + 1;
    return line;
}

bool line_is_fence(struct bytes line)
{
    size_t end = 0;

    line = line_trim(line);
    if (!drop_prefix(&line, "```"))
        return false;
    line = line_trim(line);
    while (end < line.size && isalnum(line.data[end]))
        end++;
    return end == line.size;
}

/* Without a byte order mark, UTF-16 is recognised by two leading ASCII characters. */
static void detect_encoding(struct lines *lines)
{
    uint8_t head[4] = {' ', ' ', ' ', ' '};

    memcpy(head, lines->raw.data, MIN(lines->raw.size, sizeof(head)));
    lines->encoding = LINES_BYTES;
    if (memcmp(head, "\xff\xfe\0\0", 4) == 0 || memcmp(head, "\0\0\xfe\xff", 4) == 0)
        lines->error = "the file is UTF-32; save it as UTF-8";
    else if (memcmp(head, "PK\3\4", 4) == 0 || memcmp(head, "\xd0\xcf\x11\xe0", 4) == 0)
        lines->error = "the file is a workbook or an archive; unpack it, or save it as CSV";
    else if (memcmp(head, "\x1f\x8b\x08", 3) == 0)
        lines->error = "the file is compressed; unpack it with gunzip";
    else if (memcmp(head, "\xff\xfe", 2) == 0 || (head[0] && !head[1] && head[2] && !head[3]))
        lines->encoding = LINES_UTF16_LE;
    else if (memcmp(head, "\xfe\xff", 2) == 0 || (!head[0] && head[1] && !head[2] && head[3]))
        lines->encoding = LINES_UTF16_BE;
}

static void append_utf8(struct buffer *text, uint32_t code)
{
    static const uint8_t first[] = {0, 0xc0, 0xe0, 0xf0};
    unsigned more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);

    buffer_append_u8(text, (uint8_t)(first[more] | code >> 6 * more));
    while (more-- > 0)
        buffer_append_u8(text, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
}

static uint32_t read_unit(const struct lines *lines, struct reader *reader)
{
    const uint16_t unit = reader_u16(reader);

    return lines->encoding == LINES_UTF16_BE ? __builtin_bswap16(unit) : unit;
}

/* This does not use iconv, which loads UTF-16 from a module that the container image lacks. */
static void convert_utf16(struct lines *lines)
{
    struct reader reader = {.rest = buffer_bytes(&lines->raw)};

    while (!reader.failed && reader.rest.size >= (lines->ended ? 1 : 4)) {
        uint32_t code = read_unit(lines, &reader);

        reader.failed |= (code & SURROGATE_MASK) == SURROGATE_LOW;
        if ((code & SURROGATE_MASK) == SURROGATE_HIGH) {
            const uint32_t low = read_unit(lines, &reader);

            reader.failed |= (low & SURROGATE_MASK) != SURROGATE_LOW;
            code = 0x10000 + ((code - SURROGATE_HIGH) << 10) + (low - SURROGATE_LOW);
        }
        append_utf8(&lines->text, code);
    }
    if (reader.failed)
        lines->error = "the file is truncated or invalid UTF-16";
    buffer_consume(&lines->raw, lines->raw.size - reader.rest.size);
}

static void fill(struct lines *lines)
{
    buffer_consume(&lines->text, lines->at);
    lines->at = 0;
    buffer_reserve(&lines->text, READ_SIZE);
    buffer_reserve(&lines->raw, READ_SIZE);
    lines->raw.size += fread(lines->raw.data + lines->raw.size, 1, READ_SIZE, lines->file);
    lines->ended = feof(lines->file) != 0;
    if (ferror(lines->file))
        lines->error = strerror(errno);
    if (lines->encoding == LINES_UNREAD)
        detect_encoding(lines);
    if (lines->encoding == LINES_BYTES) {
        buffer_append(&lines->text, lines->raw.data, lines->raw.size);
        buffer_clear(&lines->raw);
    } else {
        convert_utf16(lines);
    }
}

struct bytes lines_peek(struct lines *lines, size_t size)
{
    assert(size > 0);
    while (lines->text.size - lines->at < size && !lines->ended && !lines->error)
        fill(lines);
    return bytes_of(lines->text.data + lines->at, lines->text.size - lines->at);
}

static size_t size_max(const struct lines *lines)
{
    return lines->long_lines ? LONG_LINE_SIZE_MAX : LINE_SIZE_MAX;
}

/* Reads on until the character `end` occurs. Returns false if the file ends before that, or if the
 * line is too long. */
static bool find_end(struct lines *lines, char end, size_t *ret_size)
{
    for (*ret_size = 0; *ret_size <= size_max(lines);) {
        const struct bytes text = lines_peek(lines, *ret_size + 1);
        const uint8_t *found = memchr(text.data + *ret_size, end, text.size - *ret_size);

        if (text.size == *ret_size)
            break;
        *ret_size = found ? (size_t)(found - text.data) : text.size;
        if (found)
            return true;
    }
    return false;
}

bool lines_next(struct lines *lines, struct bytes *ret_line)
{
    size_t size;
    bool found;

    if (!lines->line_end)
        lines->line_end = find_end(lines, '\n', &size) ? '\n' : '\r';
    found = find_end(lines, lines->line_end, &size);
    if (size > size_max(lines))
        lines->error =
            lines->long_lines ? "a line is longer than 100 MiB" : "a line is longer than 9 MiB";
    if (lines->error || size + found == 0)
        return false;
    *ret_line = bytes_of(lines->text.data + lines->at, size);
    lines->at += size + found;
    lines->consumed += (size + found) * (lines->encoding == LINES_BYTES ? 1 : 2);
    lines->number++;
    /* Any line may have a byte order mark, because `cat` leaves one where each file began. */
    line_drop_marks(ret_line);
    while (ret_line->size > 0 && ret_line->data[ret_line->size - 1] == '\r')
        ret_line->size--;
    return true;
}

void lines_skip(struct lines *lines, size_t size)
{
    assert(size <= lines->text.size - lines->at);
    for (size_t i = 0; i < size; i++)
        lines->number += lines->text.data[lines->at + i] == '\n';
    lines->at += size;
    lines->consumed += size * (lines->encoding == LINES_BYTES ? 1 : 2);
}

bool lines_ready(const struct lines *lines)
{
    return lines->at < lines->text.size &&
           memchr(lines->text.data + lines->at, lines->line_end, lines->text.size - lines->at);
}

uint64_t lines_file_size(FILE *file)
{
    long size = -1;

    if (fseek(file, 0, SEEK_END) == 0)
        size = ftell(file);
    if (size < 0 || fseek(file, 0, SEEK_SET))
        return 0;
    return (uint64_t)size;
}

void lines_fini(struct lines *lines)
{
    buffer_fini(&lines->raw);
    buffer_fini(&lines->text);
}
