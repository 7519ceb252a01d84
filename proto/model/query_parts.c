/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/model/query_parts.h"

#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/wire/rpc.h"

#include <stdio.h>

#include <jansson.h>

enum form { OBJECT, BOUND, FIELD, TEXT };

static const char *const problems[] = {
    [OBJECT] = "must be one JSON object that names each field once, such as {\"status\": \"open\"}",
    [BOUND] = "must be one JSON number or string, so a text needs its quotes, as in \"2026-01\"",
    [FIELD] = "must be the name of a field, in UTF-8",
    [TEXT] = "must be text in UTF-8, and not empty"};

#define PART(name, form) {#name, offsetof(struct query_parts, name), form}
static const struct part {
    const char *name;
    size_t offset;
    enum form form;
} rows[] = {PART(where, OBJECT),  PART(order_by, FIELD), PART(at_least, BOUND),  PART(above, BOUND),
            PART(at_most, BOUND), PART(below, BOUND),    PART(starts_with, TEXT)};

static struct bytes text_of(const struct query_parts *parts, const struct part *row)
{
    const void *member = (const char *)parts + row->offset;

    return *(const struct bytes *)member;
}

bool query_parts_are_given(const struct query_parts *parts)
{
    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++)
        if (text_of(parts, &rows[i]).data)
            return true;
    return parts->missing_count > 0;
}

/* Jansson only judges the text, because it has no integers above 2^63 - 1. It takes a zero byte
 * behind a number for the text's end. */
static bool append_json(struct buffer *json, struct bytes text, enum form form,
                        struct query_fault *fault)
{
    json_error_t error = {0};
    const size_t flags =
        JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES;
    json_auto_t *value = memchr(text.data, 0, text.size)
                             ? NULL
                             : json_loadb((const char *)text.data, text.size, flags, &error);

    if (!value && error.text[0]) {
        (void)snprintf(fault->syntax, sizeof(fault->syntax), "line %d, column %d: %s", error.line,
                       error.column, error.text);
        text_make_readable(fault->syntax, strlen(fault->syntax));
    }
    if (form == OBJECT ? !json_is_object(value) : !json_is_number(value) && !json_is_string(value))
        return false;
    buffer_append(json, text.data, text.size);
    return true;
}

static int collect(const char *text, size_t size, void *json)
{
    buffer_append(json, text, size);
    return 0;
}

static bool append_string(struct buffer *json, struct bytes text)
{
    json_auto_t *string = json_stringn((const char *)text.data, text.size);

    return string && json_dump_callback(string, collect, json, JSON_ENCODE_ANY) == 0;
}

/* Returns NULL, or the problem. One byte is kept for the query's closing bracket. */
static const char *append_value(struct buffer *json, struct bytes text, enum form form,
                                struct query_fault *fault)
{
    static const char too_long[] = "makes the query longer than 16,384 bytes";

    static_assert(RPC_QUERY_SIZE_MAX == 16384, "the message names the limit");
    fault->text = text;
    if (text.size > RPC_QUERY_SIZE_MAX)
        return too_long;
    if (text.size == 0 || !(form == OBJECT || form == BOUND ? append_json(json, text, form, fault)
                                                            : append_string(json, text)))
        return problems[form];
    return json->size >= RPC_QUERY_SIZE_MAX ? too_long : NULL;
}

static void append_name(struct buffer *json, const char *name)
{
    if (json->size > 1)
        buffer_append_u8(json, ',');
    buffer_append_u8(json, '"');
    text_append(json, name);
    text_append(json, "\":");
}

static const char *append_missing(struct buffer *json, const struct query_parts *parts,
                                  struct query_fault *fault)
{
    const char *problem = NULL;

    append_name(json, "missing");
    for (size_t i = 0; i < parts->missing_count && !problem; i++) {
        buffer_append_u8(json, i == 0 ? '[' : ',');
        problem = append_value(json, parts->missing[i], FIELD, fault);
    }
    buffer_append_u8(json, ']');
    return problem;
}

bool query_parts_join(const struct query_parts *parts, struct buffer *ret_json,
                      struct query_fault *ret_fault)
{
    assert(ret_json->size == 0);
    buffer_append_u8(ret_json, '{');
    *ret_fault = (struct query_fault){.part = "missing"};
    if (parts->missing_count > 0)
        ret_fault->problem = append_missing(ret_json, parts, ret_fault);
    for (const struct part *row = rows; row < rows + ARRAY_SIZE(rows) && !ret_fault->problem;
         row++) {
        if (!text_of(parts, row).data)
            continue;
        append_name(ret_json, row->name);
        ret_fault->part = row->name;
        ret_fault->problem = append_value(ret_json, text_of(parts, row), row->form, ret_fault);
    }
    buffer_append_u8(ret_json, '}');
    return !ret_fault->problem;
}
