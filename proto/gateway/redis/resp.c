/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/gateway/redis/resp.h"

#include "proto/base/hex.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

enum { HEAD_SIZE_MAX = 1 + TEXT_DIGITS_SIZE + 2, ERROR_SIZE = 768 };

bool resp_to_integer(struct bytes text, int64_t *ret_number)
{
    const bool negative = text.size > 0 && text.data[0] == '-';

    return text_to_integer(text, ret_number) && (text.data[negative] != '0' || text.size == 1);
}

/* --- inline requests --- */

static uint8_t unescape(struct reader *line)
{
    static const char letters[] = "nrtba", meanings[] = "\n\r\t\b\a";
    const uint8_t escaped = reader_u8(line), *next = line->rest.data;
    const char *letter = escaped ? strchr(letters, escaped) : NULL;

    if (escaped == 'x' && line->rest.size >= 2 && isxdigit(next[0]) && isxdigit(next[1])) {
        (void)reader_u16(line);
        return (uint8_t)(hex_value(next[0]) << 4 | hex_value(next[1]));
    }
    return letter ? (uint8_t)meanings[letter - letters] : escaped;
}

/* Returns the word's size, and copies it unless `room` is NULL. Unbalanced quotes fail the line. */
static size_t read_word(struct reader *line, uint8_t *room)
{
    uint8_t quote = 0;
    size_t size = 0;

    while (line->rest.size > 0 && (quote || !isspace(line->rest.data[0]))) {
        uint8_t byte = reader_u8(line);

        if (quote && byte == quote) {
            line->failed |= line->rest.size > 0 && !isspace(line->rest.data[0]);
            return size;
        }
        if (!quote && (byte == '"' || byte == '\'')) {
            quote = byte;
            continue;
        }
        if (quote && byte == '\\' && line->rest.size > 0 &&
            (quote == '"' || line->rest.data[0] == quote))
            byte = unescape(line);
        if (room)
            room[size] = byte;
        size++;
    }
    line->failed |= quote != 0;
    return size;
}

/* Returns the number of words. `room` NULL: it only counts them. */
static unsigned read_words(struct reader *line, uint8_t *room, struct bytes *ret_words)
{
    unsigned count = 0;

    while (!line->failed && line->rest.size > 0) {
        if (isspace(line->rest.data[0])) {
            (void)reader_u8(line);
            continue;
        }
        const size_t size = read_word(line, room);

        if (room) {
            ret_words[count] = bytes_of(room, size);
            room += size;
        }
        count++;
    }
    return count;
}

/* Whether the line belongs to an HTTP request. Those are refused, because a web page can make a
 * browser send Redis commands to this port in a request's body. */
static bool is_http(struct bytes line)
{
    size_t end = line.size;

    while (end > 0 && isspace(line.data[end - 1]))
        end--;
    return (end >= 9 && text_is(bytes_of(line.data + end - 9, 6), " http/")) ||
           text_is(bytes_of(line.data, MIN(end, 5)), "host:");
}

static int malformed(struct resp_scanner *scanner, const char *problem)
{
    scanner->problem = problem;
    return RESP_E_MALFORMED;
}

static int scan_line(struct resp_scanner *scanner, struct bytes input)
{
    while (scanner->size < MIN(input.size, RESP_LINE_SIZE_MAX)) {
        const uint8_t byte = input.data[scanner->size++];
        struct reader line = {.rest = bytes_of(input.data, scanner->size)};

        /* Control characters are refused, because a TLS handshake begins with one, and a web page
         * can put commands into parts of a handshake. */
        if (iscntrl(byte) && !isspace(byte))
            return malformed(scanner, "a control character; does the client use TLS?");
        if (byte != '\n')
            continue;
        if (is_http(line.rest))
            return malformed(scanner, "this port is for Redis clients, not for HTTP");
        scanner->count = read_words(&line, NULL, NULL);
        return line.failed ? malformed(scanner, "unbalanced quotes in request") : 0;
    }
    scanner->needed = scanner->size + 1;
    return scanner->size < RESP_LINE_SIZE_MAX ? RESP_E_MORE
                                              : malformed(scanner, "too big inline request");
}

/* --- arrays --- */

/* Reads a type's character, a number and CRLF at `*at`, and moves `*at` behind them. */
static int read_head(struct bytes input, size_t *at, int64_t *ret_number)
{
    const uint8_t *head = input.data + *at;
    const size_t size = MIN(input.size - *at, HEAD_SIZE_MAX);
    const uint8_t *end = memchr(head, '\n', size);

    if (!end)
        return size < HEAD_SIZE_MAX ? RESP_E_MORE : RESP_E_MALFORMED;
    if (end - head < 3 || end[-1] != '\r' ||
        !resp_to_integer(bytes_of(head + 1, (size_t)(end - head) - 2), ret_number))
        return RESP_E_MALFORMED;
    *at += (size_t)(end - head) + 1;
    return 0;
}

static int scan_bulk(struct resp_scanner *scanner, struct bytes input)
{
    size_t at = scanner->size;
    int64_t size = 0;
    int r;

    if (at < input.size && input.data[at] != '$')
        return malformed(scanner, "expected '$'");
    r = read_head(input, &at, &size);
    if (r == RESP_E_MALFORMED || size < 0 || size > UINT32_MAX)
        return malformed(scanner, "invalid bulk length");
    scanner->needed = r ? input.size + 1 : at + (size_t)size + 2;
    if (scanner->needed > input.size)
        return RESP_E_MORE;
    if (memcmp(input.data + scanner->needed - 2, "\r\n", 2) != 0)
        return malformed(scanner, "a bulk string does not end with CRLF");
    scanner->size = scanner->needed;
    scanner->seen++;
    return 0;
}

int resp_scan(struct resp_scanner *scanner, struct bytes input)
{
    int64_t count = 0;
    int r = 0;

    if (input.size == 0)
        return RESP_E_MORE;
    if (input.data[0] != '*')
        return scan_line(scanner, input);
    if (scanner->size == 0) {
        r = read_head(input, &scanner->size, &count);
        if (r == RESP_E_MALFORMED)
            return malformed(scanner, "invalid multibulk length");
        scanner->is_too_long = count > RESP_ARGUMENTS_MAX;
        if (scanner->is_too_long)
            return malformed(scanner, "a command may have at most 131072 arguments");
        scanner->count = (unsigned)MAX(count, 0);
    }
    while (r == 0 && scanner->seen < scanner->count)
        r = scan_bulk(scanner, input);
    return r;
}

void resp_arguments(struct bytes request, uint8_t *room, struct bytes *ret_arguments)
{
    int64_t count = 0, size = 0;
    size_t at = 0;

    if (request.data[0] != '*') {
        (void)read_words(&(struct reader){.rest = request}, room, ret_arguments);
        return;
    }
    memcpy(room, request.data, request.size);
    (void)read_head(request, &at, &count);
    for (int64_t i = 0; i < count; i++) {
        (void)read_head(request, &at, &size);
        ret_arguments[i] = bytes_of(room + at, (size_t)size);
        at += (size_t)size + 2;
    }
}

/* --- answers --- */

static void write_line(struct buffer *answer, uint8_t type, struct bytes text)
{
    buffer_append_u8(answer, type);
    buffer_append(answer, text.data, text.size);
    text_append(answer, "\r\n");
}

static void write_head(struct buffer *answer, uint8_t type, int64_t number)
{
    uint8_t room[TEXT_DIGITS_SIZE];

    write_line(answer, type, text_digits(number, room));
}

void resp_status(struct buffer *answer, const char *text)
{
    write_line(answer, '+', bytes_of_string(text));
}

void resp_integer(struct buffer *answer, int64_t number)
{
    write_head(answer, ':', number);
}

void resp_bulk(struct buffer *answer, struct bytes value)
{
    buffer_reserve(answer, HEAD_SIZE_MAX + value.size + 2);
    write_head(answer, '$', (int64_t)value.size);
    buffer_append(answer, value.data, value.size);
    text_append(answer, "\r\n");
}

void resp_text(struct buffer *answer, const char *text)
{
    resp_bulk(answer, bytes_of_string(text));
}

void resp_array(struct buffer *answer, size_t count)
{
    write_head(answer, '*', (int64_t)count);
}

void resp_map(struct buffer *answer, size_t pairs, bool resp3)
{
    write_head(answer, resp3 ? '%' : '*', (int64_t)(resp3 ? pairs : 2 * pairs));
}

void resp_null(struct buffer *answer, bool resp3)
{
    write_line(answer, resp3 ? '_' : '$', bytes_of_string(resp3 ? "" : "-1"));
}

void resp_null_array(struct buffer *answer, bool resp3)
{
    write_line(answer, resp3 ? '_' : '*', bytes_of_string(resp3 ? "" : "-1"));
}

void resp_error(struct buffer *answer, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    resp_error_list(answer, format, arguments);
    va_end(arguments);
}

void resp_error_list(struct buffer *answer, const char *format, va_list arguments)
{
    char text[ERROR_SIZE];

    (void)vsnprintf(text, sizeof(text), format, arguments);
    text_make_readable(text, strlen(text));
    write_line(answer, '-', bytes_of_string(text));
}
