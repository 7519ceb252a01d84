/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/cli/lines.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>

enum { READ_SIZE = 1 << 16 };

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

/* Acts on the first bytes of the file. */
static void read_signature(struct lines *lines)
{
    enum { UTF_8_MARK };
    static const char archive[] =
        "the file is a workbook or an archive; unpack it, or save it as CSV";
    static const struct {
        char bytes[5];
        size_t size;
        const char *encoding, *error;
    } signatures[] = {
        [UTF_8_MARK] = {"\xef\xbb\xbf", 3, "UTF-8", NULL},
        {"\xff\xfe\0\0", 4, "UTF-32LE", NULL},
        {"\0\0\xfe\xff", 4, "UTF-32BE", NULL},
        {"\xff\xfe", 2, "UTF-16LE", NULL},
        {"\xfe\xff", 2, "UTF-16BE", NULL},
        {"PK\3\4", 4, NULL, archive},
        {"\xd0\xcf\x11\xe0", 4, NULL, archive},
        {"\x1f\x8b\x08", 3, NULL, "the file is compressed; unpack it with gunzip"},
    };

    for (unsigned i = 0; i < ARRAY_SIZE(signatures); i++) {
        if (lines->raw.size >= signatures[i].size &&
            memcmp(lines->raw.data, signatures[i].bytes, signatures[i].size) == 0) {
            lines->marked = true;
            if (lines->encoding || i != UTF_8_MARK)
                lines->encoding = signatures[i].encoding;
            lines->error = signatures[i].error;
            return;
        }
    }
}

static void open_converter(struct lines *lines)
{
    iconv_t converter = iconv_open("UTF-8", lines->encoding);

    if ((intptr_t)converter != -1) {
        lines->converter = converter;
        return;
    }
    (void)snprintf(lines->error_text, sizeof(lines->error_text),
                   "this system cannot convert from '%.40s'; iconv --list names its encodings",
                   lines->encoding);
    lines->error = lines->error_text;
}

/* Appends the text of `input`, and leaves there what cannot be converted. An `input` of NULL gives
 * the last character, which some encodings hold back. Returns 0, or iconv's error. */
static int append_converted(struct lines *lines, char **input, size_t *input_size)
{
    int error;

    do {
        size_t room = READ_SIZE;
        char *output;

        buffer_reserve(&lines->text, room);
        output = (char *)lines->text.data + lines->text.size;
        error = iconv(lines->converter, input, input_size, &output, &room) == SIZE_MAX ? errno : 0;
        lines->text.size += READ_SIZE - room;
    } while (error == E2BIG);
    return error;
}

static void refuse_undecodable(struct lines *lines)
{
    const char end = lines->line_end ? lines->line_end : '\n';
    uint64_t line = lines->number + 1;

    for (size_t i = lines->at; i < lines->text.size; i++)
        line += lines->text.data[i] == (uint8_t)end;
    (void)snprintf(lines->error_text, sizeof(lines->error_text),
                   "line %" PRIu64 ": the file is truncated or invalid %.40s", line,
                   lines->encoding);
    lines->error = lines->error_text;
    lines->undecodable = true;
}

static void convert(struct lines *lines)
{
    char *input = (char *)lines->raw.data;
    size_t left = lines->raw.size;
    int error = append_converted(lines, &input, &left);

    buffer_consume(&lines->raw, lines->raw.size - left);
    if (error == 0 && lines->ended)
        error = append_converted(lines, NULL, NULL);
    /* EINVAL means that the rest of a character has not been read yet. */
    if (error != 0 && (error != EINVAL || lines->ended))
        refuse_undecodable(lines);
}

static void fill(struct lines *lines)
{
    const bool first = lines->read == 0;
    size_t size;

    buffer_consume(&lines->text, lines->at);
    lines->at = 0;
    buffer_reserve(&lines->text, READ_SIZE);
    buffer_reserve(&lines->raw, READ_SIZE);
    size = fread(lines->raw.data + lines->raw.size, 1, READ_SIZE, lines->file);
    lines->raw.size += size;
    lines->read += size;
    lines->ended = feof(lines->file) != 0;
    if (ferror(lines->file)) {
        lines->error = strerror(errno);
        return;
    }
    if (first)
        read_signature(lines);
    if (first && lines->encoding)
        open_converter(lines);
    if (lines->converter) {
        convert(lines);
    } else {
        buffer_append(&lines->text, lines->raw.data, lines->raw.size);
        buffer_clear(&lines->raw);
    }
}

static void consume(struct lines *lines, size_t size)
{
    lines->at += size;
    if (lines->read > lines->consumed + (lines->text.size - lines->at))
        lines->consumed = lines->read - (lines->text.size - lines->at);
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
    consume(lines, size + found);
    lines->number++;
    lines->unended = !found && ret_line->data[size - 1] != '\r';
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
    consume(lines, size);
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
    if (lines->converter)
        (void)iconv_close(lines->converter);
    lines->converter = NULL;
    buffer_fini(&lines->raw);
    buffer_fini(&lines->text);
}
