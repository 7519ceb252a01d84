/* SPDX-License-Identifier: Apache-2.0
 *
 * The forms of JSON. Bytes are a string if they are UTF-8, and else {"base64": "..."}. Counts are
 * decimal strings, because many readers round numbers above 2^53. */
#include "proto/msgpack/json.h"

#include "proto/base/text.h"
#include "proto/base/text_file.h"
#include "proto/gateway/http/http.h"

#include <inttypes.h>

enum { VALUES_MAX = 1 << 16 }; /* the most JSON values in a body */
enum { VALUE_OVERHEAD = 128 }; /* jansson's memory for each value, apart from its text */

bool http_words_contain(const char *words, struct bytes word)
{
    for (struct bytes rest = bytes_of_string(words); rest.size > 0 && word.size > 0;) {
        if (bytes_equal(http_split(&rest, ' '), word))
            return true;
    }
    return false;
}

static size_t count_values(struct bytes text)
{
    size_t count = 0;
    bool quoted = false;

    for (size_t i = 0; i < text.size && count <= VALUES_MAX; i++) {
        const uint8_t byte = text.data[i];

        quoted ^= byte == '"';
        count += !quoted && (byte == ',' || byte == '[' || byte == '{');
        i += byte == '\\';
    }
    return count;
}

/* The content type must be JSON. A form on a web page cannot send that type, so this keeps forms
 * out even if the browser sends no Origin. */
bool http_read_json(struct http_request *request)
{
    struct bytes type = request->fields[FIELD_CONTENT_TYPE], text = buffer_bytes(&request->body);
    json_error_t error;
    size_t count;

    if (!text_is(http_trim(http_split(&type, ';')), HTTP_JSON)) {
        return http_refuse(request, 415, "bad_request",
                           "the body needs Content-Type: application/json (curl --json)");
    }
    text = text_file_without_bom(text);
    count = count_values(text);
    if (count > VALUES_MAX)
        return http_refuse(request, 413, "too_large", "a body has at most 65,536 JSON values");
    request->json = json_loadb(text.size ? (const char *)text.data : "", text.size,
                               JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    request->json_size = text.size + count * VALUE_OVERHEAD;
    buffer_fini(&request->body);
    return request->json || HTTP_BAD(request, "the body is not JSON in UTF-8: %s, at byte %d",
                                     error.text, error.position);
}

void http_free_json(struct http_request *request)
{
    json_decref(TAKE(request->json));
    request->json_size = 0;
}

bool http_read_object(struct http_request *request, json_t *object, const char *members)
{
    if (!json_is_object(object))
        return HTTP_BAD(request, "an object is expected, with the members:%s", members);
    for (void *at = json_object_iter(object); at; at = json_object_iter_next(object, at)) {
        const char *name = json_object_iter_key(at);

        if (!http_words_contain(members, bytes_of_string(name)))
            return HTTP_BAD(request, "'%.64s' is unknown here; the members are:%s", name, members);
    }
    return true;
}

static bool decode_in_place(json_t *string, struct shoal_bytes *ret_bytes)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    if (!json_is_string(string) ||
        !http_decode_base64(bytes_of(json_string_value(string), json_string_length(string)),
                            &bytes) ||
        json_string_setn_nocheck(string, bytes.size ? (const char *)bytes.data : "", bytes.size))
        return false;
    *ret_bytes = shoal_view(json_string_value(string), bytes.size);
    return true;
}

bool http_read_bytes(struct http_request *request, json_t *json, const char *name,
                     struct shoal_bytes *ret_bytes)
{
    *ret_bytes = shoal_view(json_string_value(json), json_string_length(json));
    return json_is_string(json) ||
           (json_object_size(json) == 1 &&
            decode_in_place(json_object_get(json, "base64"), ret_bytes)) ||
           HTTP_BAD(request, "%s is a string, or {\"base64\": \"...\"}", name);
}

bool http_read_integer(struct http_request *request, const json_t *json, const char *name,
                       int64_t *ret_number)
{
    *ret_number = json_integer_value(json);
    return json_is_integer(json) ||
           text_to_integer(bytes_of(json_string_value(json), json_string_length(json)),
                           ret_number) ||
           HTTP_BAD(request, "%s is an integer of 64 bits, or its digits in a string", name);
}

bool http_read_context(struct http_request *request, json_t *object, struct shoal_options *options)
{
    json_t *context = json_object_get(object, "context");

    if (!context)
        return true;
    if (options->set & SHOAL_OPTION_CONTEXT)
        return HTTP_BAD(request, "the context is given twice");
    options->set |= SHOAL_OPTION_CONTEXT;
    return (decode_in_place(context, &options->context) && options->context.size > 0) ||
           HTTP_BAD(request, "context is the text that a read of this key returned");
}

json_t *http_json_bytes(struct shoal_bytes bytes)
{
    json_t *text = json_stringn(bytes.size ? bytes.data : "", bytes.size);

    return text ? text : json_pack("{s:o}", "base64", json_bytes(http_bytes(bytes)));
}

json_t *http_json_count(int64_t count)
{
    return json_sprintf("%" PRId64, count);
}

void http_set_number(json_t *object, const char *name, uint64_t number)
{
    json_object_set_new(object, name, json_integer((json_int_t)number));
}

static json_t *json_of_field(const struct shoal_item *item)
{
    const bool counts = item->kind == SHOAL_ITEM_MAP_COUNTER;
    json_t *field =
        json_pack("{s:o,s:o}", "name", http_json_bytes(item->name), counts ? "count" : "value",
                  counts ? http_json_count(item->count) : http_json_bytes(item->value));

    if (item->expires_ms)
        http_set_number(field, "expires_ms", item->expires_ms);
    return field;
}

void http_set_items(json_t *object, struct shoal_typed typed, unsigned types)
{
    json_auto_t *elements = json_array(), *fields = json_array();
    uint64_t count = (uint64_t)typed.value;
    struct shoal_item item;

    while (shoal_typed_next(&typed, &item)) {
        if (item.kind == SHOAL_ITEM_COUNTER)
            count += (uint64_t)item.count;
        else if (item.kind == SHOAL_ITEM_ELEMENT)
            json_array_append_new(elements, http_json_bytes(item.name));
        else
            json_array_append_new(fields, json_of_field(&item));
    }
    if (types & 1 << SHOAL_TYPE_COUNTER)
        json_object_set_new(object, "count", http_json_count((int64_t)count));
    if (types & 1 << SHOAL_TYPE_SET)
        json_object_set(object, "elements", elements);
    if (types & 1 << SHOAL_TYPE_MAP)
        json_object_set(object, "fields", fields);
    if (typed.expires_ms)
        http_set_number(object, "expires_ms", typed.expires_ms);
}

json_t *http_json_register(const struct shoal_register *found)
{
    json_t *object = json_object();

    if (found->exists)
        json_object_set_new(object, "value", http_json_bytes(found->value));
    http_set_number(object, "version", found->version);
    if (found->expires_ms)
        http_set_number(object, "expires_ms", found->expires_ms);
    return object;
}

json_t *http_json_state(const struct shoal_reply *reply)
{
    json_t *object, *values;

    if (reply->method >= SHOAL_REGISTER_GET && reply->method <= SHOAL_REGISTER_ADD) {
        const struct shoal_register found = shoal_register_of(reply);

        return http_json_register(&found);
    }
    object = json_object();
    if (reply->method == SHOAL_GET || reply->value_count > 0) {
        json_object_set_new(object, "values", values = json_array());
        for (unsigned i = 0; i < reply->value_count; i++)
            json_array_append_new(values, http_json_bytes(reply->values[i]));
    }
    if (reply->siblings >= 0)
        http_set_number(object, "siblings", (uint64_t)reply->siblings);
    if (reply->context.size > 0)
        json_object_set_new(object, "context", json_bytes(http_bytes(reply->context)));
    return object;
}
