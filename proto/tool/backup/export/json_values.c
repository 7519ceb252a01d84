/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/backup/export/json_values.h"

#include "proto/base/text.h"

#include <ctype.h>

/* A number with no more digits than these always fits into an integer or a double. */
enum { INTEGER_DIGITS_MAX = 18, EXPONENT_DIGITS_MAX = 2 };
enum { FENCE_SIZE_MAX = 64 };

static bool is_one_of(uint8_t character, const char *set)
{
    return character != 0 && strchr(set, character);
}

/* Follows strings and brackets, a byte at a time. */
struct nesting {
    size_t depth;
    bool quoted, escaped;
};

/* Takes the next byte, and returns true if it lies outside any string. */
static bool nesting_take(struct nesting *nesting, uint8_t character)
{
    if (nesting->quoted) {
        nesting->quoted = nesting->escaped || character != '"';
        nesting->escaped = !nesting->escaped && character == '\\';
        return false;
    }
    nesting->quoted = character == '"';
    if (character == '{' || character == '[')
        nesting->depth++;
    else if ((character == '}' || character == ']') && nesting->depth > 0)
        nesting->depth--;
    return !nesting->quoted;
}

static struct bytes first_line(struct bytes sample)
{
    size_t size = 0;

    sample = line_trim(sample);
    while (size < sample.size && !is_one_of(sample.data[size], "\r\n"))
        size++;
    return line_trim(bytes_of(sample.data, size));
}

static struct bytes behind_fence(struct bytes text)
{
    const struct bytes line = first_line(text);

    if (!line_is_fence(line))
        return text;
    return bytes_of(line.data + line.size, (size_t)(text.data + text.size - line.data) - line.size);
}

bool json_values_recognise(struct bytes text)
{
    const struct bytes sample = behind_fence(text), line = first_line(sample);
    struct nesting nesting = {0};
    char head[4] = ""; /* the first three characters that are not white space */

    for (size_t i = 0; i < sample.size && strlen(head) < 3; i++) {
        if (!isspace(sample.data[i]))
            head[strlen(head)] = (char)(sample.data[i] ? sample.data[i] : '?');
    }
    for (size_t i = 0; i < line.size; i++) {
        if (nesting_take(&nesting, line.data[i]) && line.data[i] == ';')
            return false;
    }
    return text_begins_with(head, "{\"") || strcmp(head, "[{\"") == 0;
}

bool json_values_span_lines(struct bytes sample)
{
    const struct bytes line = first_line(behind_fence(sample));
    struct nesting nesting = {0};

    for (size_t i = 0; i < line.size; i++)
        (void)nesting_take(&nesting, line.data[i]);
    if (line.size > 0 && line.data[0] == '[')
        return true;
    return nesting.depth > 0 && !nesting.quoted && is_one_of(line.data[line.size - 1], "{[,");
}

/* --- one value after another --- */

/* Returns false if no code fence begins here. */
static bool skip_fence(struct lines *lines)
{
    const struct bytes text = lines_peek(lines, FENCE_SIZE_MAX);
    const struct bytes line = first_line(text);

    if (!line_is_fence(line))
        return false;
    lines_skip(lines, line.size);
    return true;
}

/* Returns false at the end of the file. */
static bool skip_to_value(struct json_values *values, struct lines *lines)
{
    for (;;) {
        const struct bytes text = lines_peek(lines, 3);
        struct bytes unmarked = text;

        if (text.size == 0)
            return false;
        if (text.data[0] == '`' && skip_fence(lines))
            continue;
        line_drop_marks(&unmarked);
        if (text.data[0] == (values->in_array ? ']' : '['))
            values->in_array = !values->in_array;
        else if (unmarked.size == text.size && !is_one_of(text.data[0], ", \t\r\n"))
            return true;
        lines_skip(lines, MAX(text.size - unmarked.size, 1));
    }
}

/* Returns the size of the next value. If it finds no end, it sets the error and returns 0. */
static size_t measure_value(struct json_values *values, struct lines *lines)
{
    struct bytes text = lines_peek(lines, 1);
    const bool bracketed = is_one_of(text.data[0], "{[");
    struct nesting nesting = {0};

    for (size_t size = 0; size <= LINE_SIZE_MAX; size++) {
        if (size == text.size)
            text = lines_peek(lines, size + 1);
        if (size == text.size || (nesting.quoted && text.data[size] == '\n')) {
            values->error = "a JSON value is not closed: the file is truncated or damaged";
            return 0;
        }
        if (!bracketed && size > 0 && !nesting.quoted && is_one_of(text.data[size], ",]\r\n"))
            return size;
        if (nesting_take(&nesting, text.data[size]) && bracketed && nesting.depth == 0)
            return size + 1;
    }
    values->error = "a JSON value is longer than 9 MiB, or is not closed";
    return 0;
}

bool json_values_next(struct json_values *values, struct lines *lines, struct buffer *text,
                      uint64_t *ret_line)
{
    const bool found = skip_to_value(values, lines);
    const size_t size = found ? measure_value(values, lines) : 0;
    struct nesting nesting = {0};
    const uint8_t *value;
    bool spread;

    *ret_line = lines->number + 1;
    if (!found && values->in_array)
        values->error = "the JSON array is not closed: the file is truncated";
    if (size == 0)
        return false;
    value = lines_peek(lines, size).data;
    spread = memchr(value, '\n', size) || memchr(value, '\r', size);
    for (size_t i = 0; i < size; i++) {
        if (!spread || !nesting_take(&nesting, value[i]) || !isspace(value[i]))
            buffer_append_u8(text, value[i]);
    }
    lines_skip(lines, size);
    return true;
}

/* --- numbers --- */

static size_t count_digits(struct bytes word, size_t from)
{
    size_t end = from;

    while (end < word.size && isdigit(word.data[end]))
        end++;
    return end - from;
}

static bool has_long_exponent(struct bytes word)
{
    for (size_t i = 1; i + 1 < word.size; i++) {
        if (is_one_of(word.data[i], "eE") && isdigit(word.data[i - 1]))
            return count_digits(word, i + 1 + (word.data[i + 1] == '+')) > EXPONENT_DIGITS_MAX;
    }
    return false;
}

static void append_word(struct buffer *tamed, struct bytes word)
{
    const size_t sign = is_one_of(word.data[0], "+-");
    const struct bytes rest = bytes_of(word.data + sign, word.size - sign);
    const bool huge = rest.size > INTEGER_DIGITS_MAX && count_digits(rest, 0) == rest.size;

    if (bytes_equal(rest, bytes_of_string("NaN")) ||
        bytes_equal(rest, bytes_of_string("Infinity")) || has_long_exponent(rest))
        word = bytes_of_string("null");
    buffer_append(tamed, "\"", huge);
    buffer_append(tamed, word.data, word.size);
    buffer_append(tamed, "\"", huge);
}

json_t *json_values_parse(struct bytes text, json_error_t *ret_error)
{
    const size_t flags = JSON_ALLOW_NUL | JSON_DECODE_ANY;
    json_t *json = json_loadb((const char *)text.data, text.size, flags, ret_error);
    CLEANUP(buffer_fini) struct buffer tamed = {0};
    struct nesting nesting = {0};

    if (json)
        return json;
    for (size_t at = 0, size; at < text.size; at += MAX(size, 1)) {
        for (size = 0; !nesting.quoted && at + size < text.size; size++) {
            if (!isalnum(text.data[at + size]) && !is_one_of(text.data[at + size], "+-."))
                break;
        }
        if (size > 0) {
            append_word(&tamed, bytes_of(text.data + at, size));
        } else {
            (void)nesting_take(&nesting, text.data[at]);
            buffer_append_u8(&tamed, text.data[at]);
        }
    }
    return json_loadb((const char *)tamed.data, tamed.size, flags, ret_error);
}
