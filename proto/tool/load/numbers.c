/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/tool/load/numbers.h"

#include <ctype.h>

#include <jansson.h>

/* Takes the next character if it is one of `among`, and returns it. Otherwise it returns 0. */
static uint8_t take_one_of(struct reader *text, const char *among)
{
    if (text->rest.size == 0 || !text->rest.data[0] || !strchr(among, text->rest.data[0]))
        return 0;
    return reader_u8(text);
}

static struct bytes take_digits(struct reader *text)
{
    size_t count = 0;

    while (count < text->rest.size && isdigit(text->rest.data[count]))
        count++;
    return reader_bytes(text, count);
}

static struct bytes take_exponent(struct reader *text)
{
    const struct bytes start = text->rest;

    if (take_one_of(text, "eE")) {
        (void)take_one_of(text, "+-");
        text->failed |= take_digits(text).size == 0;
    }
    return bytes_of(start.data, start.size - text->rest.size);
}

/* Whether the text is the rest of a number with thousands separators, such as ",567.8". */
static bool continues_groups(struct reader text)
{
    while (take_one_of(&text, ".,")) {
        if (take_digits(&text).size == 0)
            return false;
    }
    return text.rest.size == 0 && !text.failed;
}

struct cell_number cell_number_read(struct bytes cell)
{
    struct reader text = {.rest = cell};
    struct cell_number number = {.negative = take_one_of(&text, "+-") == '-'};
    uint8_t mark;
    bool like_group;

    number.whole = take_digits(&text);
    mark = take_one_of(&text, ".,");
    number.fraction = take_digits(&text);
    like_group = number.fraction.size == 3 && number.whole.size >= 1 && number.whole.size <= 3 &&
                 number.whole.data[0] != '0';
    if (like_group && text.rest.size > 0 && continues_groups(text))
        return (struct cell_number){.grouped = true, .mark = mark == '.' ? MARK_COMMA : MARK_POINT};
    number.exponent = take_exponent(&text);
    if (text.failed || text.rest.size > 0 || number.whole.size + number.fraction.size == 0)
        return (struct cell_number){0};
    number.valid = true;
    number.doubtful = like_group && number.exponent.size == 0;
    if (number.fraction.size > 0)
        number.mark = mark == '.' ? MARK_POINT : MARK_COMMA;
    return number;
}

bool cell_number_append(const struct cell_number *number, struct buffer *json)
{
    const size_t start = json->size;
    struct bytes whole = number->whole.size ? number->whole : bytes_of_string("0");
    json_auto_t *read = NULL;

    while (whole.size > 1 && whole.data[0] == '0')
        whole = bytes_of(whole.data + 1, whole.size - 1);
    if (number->negative)
        buffer_append_u8(json, '-');
    buffer_append(json, whole.data, whole.size);
    if (number->fraction.size > 0)
        buffer_append_u8(json, '.');
    buffer_append(json, number->fraction.data, number->fraction.size);
    buffer_append(json, number->exponent.data, number->exponent.size);
    read = json_loadb((const char *)json->data + start, json->size - start,
                      JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL, NULL);
    return read != NULL;
}
