/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the names in a path, the query, and the headers that are options. What a route does not
 * accept is refused, since a condition or quorum that is silently ignored can lose data. */
#include "proto/base/base64.h"
#include "proto/base/bits.h"
#include "proto/base/hex.h"
#include "proto/client/lib/ttl.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_scan.h"
#include "proto/gateway/http/http.h"
#include "proto/wire/rpc.h"

#include <inttypes.h>

/* The handlers check the kinds PART, FIELDS and CURSOR. Only FIELDS may be repeated. */
enum kind { LEVEL, QUORUM, BOOLEAN, NUMBER32, NUMBER, PART, FIELDS, CURSOR, NAME, TEXT };

#define PLAIN(name, bit) #name, SHOAL_OPTION_##bit, offsetof(struct http_options, plain.name)
#define OWN(name)        #name, 0, offsetof(struct http_options, name)
#define OF_QUERY(name)   #name, 0, offsetof(struct http_options, parts.name)

static const struct parameter {
    const char *name;
    uint32_t option;
    size_t offset;
    enum kind kind;
    uint64_t min, max;
} parameters[] = {
    {OWN(base64), BOOLEAN, 0, 0},
    {PLAIN(timeout_ms, TIMEOUT_MS), NUMBER32, 1, SHOAL_TIMEOUT_MS_MAX},
    /* The routes do not list those above. */
    {PLAIN(consistency, CONSISTENCY), LEVEL, 0, 0},
    {PLAIN(n, N), NUMBER32, 1, RPC_COPIES_MAX},
    {PLAIN(r, R), QUORUM, 1, RPC_COPIES_MAX},
    {PLAIN(w, W), QUORUM, 1, RPC_COPIES_MAX},
    {PLAIN(pr, PR), QUORUM, 0, RPC_COPIES_MAX},
    {PLAIN(pw, PW), QUORUM, 0, RPC_COPIES_MAX},
    {PLAIN(dw, DW), QUORUM, 0, RPC_COPIES_MAX},
    {PLAIN(sloppy, SLOPPY), BOOLEAN, 0, 0},
    {PLAIN(lww, LWW), BOOLEAN, 0, 0},
    {PLAIN(notfound_ok, NOTFOUND_OK), BOOLEAN, 0, 0},
    {PLAIN(return_body, RETURN_BODY), BOOLEAN, 0, 0},
    {PLAIN(explain, EXPLAIN), BOOLEAN, 0, 0},
    {PLAIN(overwrite, OVERWRITE), BOOLEAN, 0, 0},
    {PLAIN(ttl_ms, TTL_MS), NUMBER, 0, TTL_MS_MAX},
    {OWN(key_ttl_ms), NUMBER, 0, TTL_MS_MAX},
    {OWN(expires_ms), NUMBER, 0, RPC_TIME_MAX},
    {OWN(force), BOOLEAN, 0, 0},
    {OWN(registers), BOOLEAN, 0, 0},
    {OWN(wait_ms), NUMBER, 0, SHOAL_WAIT_MS_MAX},
    {OWN(version), NUMBER, 0, RPC_TIME_MAX},
    {OWN(prefix), NAME, 0, SHOAL_KEY_SIZE_MAX},
    {OWN(after), NAME, 0, SHOAL_KEY_SIZE_MAX},
    {OWN(before), NAME, 0, SHOAL_KEY_SIZE_MAX},
    {OWN(cursor), CURSOR, 0, 0},
    {OWN(reverse), BOOLEAN, 0, 0},
    {OWN(limit), NUMBER, 1, SHOAL_SCAN_LIMIT_MAX},
    {OWN(holder), TEXT, 0, 255},
    {OWN(lease), TEXT, 0, 32},
    {OF_QUERY(where), PART, 0, 0},
    {OF_QUERY(order_by), PART, 0, 0},
    {OF_QUERY(at_least), PART, 0, 0},
    {OF_QUERY(above), PART, 0, 0},
    {OF_QUERY(at_most), PART, 0, 0},
    {OF_QUERY(below), PART, 0, 0},
    {OF_QUERY(starts_with), PART, 0, 0},
    {OWN(missing), FIELDS, 0, 0},
    {OWN(field), FIELDS, 0, 0},
};
enum { BASE64_PARAMETER = 0, COMMON_PARAMETERS = 2 };

/* The row of an unknown name is the one after the last, so that needs a bit too. */
static_assert(ARRAY_SIZE(parameters) < 64, "`given` of struct http_options has a bit for each row");

static unsigned find_parameter(struct bytes name)
{
    unsigned row = 0;

    while (row < ARRAY_SIZE(parameters) &&
           !bytes_equal(name, bytes_of_string(parameters[row].name)))
        row++;
    return row;
}

bool http_has_option(const struct http_request *request, const char *name)
{
    return request->options.given >> find_parameter(bytes_of_string(name)) & 1;
}

/* Accepts both alphabets of RFC 4648, with or without padding. */
bool http_decode_base64(struct bytes text, struct buffer *ret_bytes)
{
    CLEANUP(buffer_fini) struct buffer usual = {0};

    buffer_append(&usual, text.data, text.size);
    for (size_t i = 0; i < usual.size; i++) {
        if (usual.data[i] == 0)
            return false;
        if (usual.data[i] == '-' || usual.data[i] == '_')
            usual.data[i] = usual.data[i] == '-' ? '+' : '/';
    }
    buffer_append(&usual, "===", -usual.size % 4);
    buffer_append_u8(&usual, 0);
    return base64_decode((const char *)usual.data, ret_bytes);
}

/* This function and the next decode in place, which is safe because the text lies in the request's
 * own copy of its head. */
static bool unescape(struct http_request *request, struct bytes *text, bool plus_is_space)
{
    uint8_t *to = (uint8_t *)text->data;
    size_t size = 0;

    for (size_t i = 0; i < text->size; i++) {
        uint8_t byte = plus_is_space && to[i] == '+' ? ' ' : to[i];

        if (byte == '%') {
            if (i + 2 >= text->size || !hex_decode(bytes_of(to + i + 1, 2), &byte, 1))
                return HTTP_BAD(request, "a %% in a URL begins two hexadecimal digits; write %%25");
            i += 2;
        }
        to[size++] = byte;
    }
    text->size = size;
    return true;
}

static bool decode_base64_in_place(struct http_request *request, const char *name,
                                   struct shoal_bytes *text)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};

    if (!http_decode_base64(http_bytes(*text), &bytes))
        return HTTP_BAD(request, "%s is not base64url", name);
    if (bytes.size > 0)
        memcpy((void *)text->data, bytes.data, bytes.size);
    text->size = bytes.size;
    return true;
}

bool http_read_name(struct http_request *request, struct bytes text, struct shoal_bytes *ret_name)
{
    if (!unescape(request, &text, false))
        return false;
    *ret_name = shoal_view(text.data, text.size);
    return !request->options.base64 ||
           decode_base64_in_place(request, "the bucket or key", ret_name);
}

/* Whether the parameter may name a quorum across regions. That is so for `r` and `w`, which are the
 * only quorums with a minimum of 1. */
static bool spans_regions(const struct parameter *row)
{
    return row->kind == QUORUM && row->min == 1;
}

static const char *quorum_words_hint(const struct parameter *row)
{
    if (spans_regions(row))
        return ", or one, quorum, all, local_one, local_quorum, global_quorum or each_quorum";
    return row->kind == QUORUM ? ", or one, quorum or all" : "";
}

static bool set_text(struct http_request *request, const struct parameter *row, struct bytes text)
{
    void *field = (char *)&request->options + row->offset;
    struct http_index_fields *fields = field;

    if (row->kind == PART) /* it counts as given even without its `=`, and is then refused */
        *(struct bytes *)field = text.data ? text : bytes_of_string("");
    else if (row->kind != FIELDS)
        *(struct shoal_bytes *)field = shoal_view(text.data, text.size);
    else if (fields->count < ARRAY_SIZE(fields->at))
        fields->at[fields->count++] = text;
    else
        return HTTP_BAD(request, "%s may be given %d times, since an index has no more fields",
                        row->name, INDEX_FIELDS_MAX);
    return true;
}

static bool set_value(struct http_request *request, const struct parameter *row, struct bytes text)
{
    void *field = (char *)&request->options + row->offset;
    int64_t number;

    if (row->kind >= PART)
        return set_text(request, row, text);
    if (row->kind == BOOLEAN) {
        *(bool *)field = text_is(text, "true") || text_is(text, "1");
        return *(bool *)field || text_is(text, "false") || text_is(text, "0") ||
               HTTP_BAD(request, "%s is true or false", row->name);
    }
    if (row->kind == LEVEL)
        return level_parse(text, field) || HTTP_BAD(request, "%s is " CONSISTENCY_NAMES, row->name);
    if (row->kind == QUORUM && rpc_quorum_parse(text, field) &&
        (spans_regions(row) || !rpc_quorum_is_wide(*(int32_t *)field)))
        return true;
    if (!text_to_integer(text, &number) || (uint64_t)number < row->min ||
        (uint64_t)number > row->max) {
        return HTTP_BAD(request, "%s is a number from %" PRIu64 " to %" PRIu64 "%s", row->name,
                        row->min, row->max, quorum_words_hint(row));
    }
    if (row->kind == NUMBER)
        *(uint64_t *)field = (uint64_t)number;
    else
        *(uint32_t *)field = (uint32_t)number;
    return true;
}

static bool read_parameter(struct http_request *request, struct bytes value, const char *accepted,
                           bool has_names)
{
    const struct bytes name = http_split(&value, '=');
    const unsigned row = find_parameter(name);

    if (row == ARRAY_SIZE(parameters) || (!has_names && row == BASE64_PARAMETER) ||
        (row >= COMMON_PARAMETERS && !http_words_contain(accepted, name))) {
        return HTTP_BAD(request, "this request has no parameter '%.*s'; it takes%stimeout_ms%s",
                        (int)MIN(name.size, 64U), (const char *)name.data, accepted,
                        has_names ? " base64" : "");
    }
    if (request->options.given >> row & 1 && parameters[row].kind != FIELDS)
        return HTTP_BAD(request, "%s is given twice", parameters[row].name);
    request->options.given |= UINT64_C(1) << row;
    request->options.plain.set |= parameters[row].option;
    return unescape(request, &value, true) && set_value(request, &parameters[row], value);
}

/* Names are decoded last, because the parameter `base64` may follow those that it applies to. */
static bool finish_texts(struct http_request *request)
{
    BITS_FOR_EACH (i, request->options.given) {
        const struct parameter *row = &parameters[i];
        void *field = (char *)&request->options + row->offset;

        if (row->kind == NAME && request->options.base64 &&
            !decode_base64_in_place(request, row->name, field))
            return false;
        if (row->kind >= NAME && ((struct shoal_bytes *)field)->size > row->max)
            return HTTP_BAD(request, "%s has at most %" PRIu64 " bytes", row->name, row->max);
    }
    return true;
}

static bool read_headers(struct http_request *request, const char *accepted)
{
    const struct bytes context = request->fields[FIELD_CONTEXT];
    const struct bytes key = request->fields[FIELD_IDEMPOTENCY_KEY];
    const bool reads = request->parser.method == HTTP_GET || request->parser.method == HTTP_HEAD;

    for (unsigned i = FIELD_CONTEXT; i < FIELD_COUNT; i++) {
        if (request->fields[i].data && !(reads && i == FIELD_IDEMPOTENCY_KEY) &&
            !http_words_contain(accepted, bytes_of_string(http_field_names[i]))) {
            return HTTP_BAD(request, "this request takes no %s%s", http_field_names[i],
                            i >= FIELD_IF_MATCH ? "; only /v1/registers has conditions" : "");
        }
    }
    if (text_is(context, HTTP_CONTEXT_TOO_LARGE)) {
        return HTTP_BAD(request,
                        "this key's context is too large for a header; take it from the JSON of "
                        "a get under /v1/batch, /v1/sets or /v1/maps, and write there too");
    }
    if (context.data) {
        if (!http_decode_base64(context, &request->context) || request->context.size == 0)
            return HTTP_BAD(request, "Shoal-Context is the text that a GET of this key returned");
        request->options.plain.context = http_view(&request->context);
        request->options.plain.set |= SHOAL_OPTION_CONTEXT;
    }
    return !key.data || reads || http_read_idempotency_key(request, key);
}

static bool check_for_mistakes(struct http_request *request)
{
    const struct http_options *options = &request->options;
    const uint64_t now_ms = shoal_unix_ms(NULL);

    if (ttl_looks_like_unix_time(options->plain.ttl_ms, now_ms))
        return HTTP_BAD(request, "ttl_ms " TTL_UNIX_TIME_TEXT);
    if (ttl_looks_like_unix_time(options->key_ttl_ms, now_ms))
        return HTTP_BAD(request, "key_ttl_ms " TTL_UNIX_TIME_TEXT);
    /* In reverse, an empty bound asks for the first page. */
    if (options->before.data && options->before.size == 0 && !options->reverse)
        return HTTP_BAD(request, "before is empty; give a key, or leave it out for no upper bound");
    return true;
}

bool http_read_options(struct http_request *request, struct bytes query, const char *accepted,
                       bool has_names)
{
    while (query.size > 0) {
        const struct bytes pair = http_split(&query, '&');

        if (pair.size > 0 && !read_parameter(request, pair, accepted, has_names))
            return false;
    }
    if (level_has_rival(&request->options.plain))
        return HTTP_BAD(request, "consistency excludes n, r, w, pr and pw, whose place it takes");
    if (request->options.force)
        request->options.plain.set |= SHOAL_OPTION_FORCE;
    return check_for_mistakes(request) && finish_texts(request) && read_headers(request, accepted);
}
