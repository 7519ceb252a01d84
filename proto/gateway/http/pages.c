/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings, scans, queries and following, a page at a time. */
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_follow.h"
#include "proto/client/shoal_index.h"
#include "proto/client/shoal_scan.h"
#include "proto/gateway/http/http.h"
#include "proto/model/query_cursor.h"
#include "proto/wire/rpc.h"

static json_t *json_of_entry(const struct http_request *request, struct shoal_entry *entry,
                             struct shoal_typed typed)
{
    json_t *json = json_pack("{s:o}", "key", http_json_bytes(entry->key));
    const uint64_t version = shoal_entry_version(entry);
    json_auto_t *values = json_array();
    struct shoal_value value;

    if (version)
        http_set_number(json, "version", version);
    if (!request->options.plain.return_body)
        return json;
    while (shoal_entry_next(entry, &value))
        json_array_append_new(values, http_json_bytes(value.bytes));
    if (request->options.registers)
        json_object_set(json, "value", json_array_get(values, 0));
    else
        json_object_set(json, "values", values);
    http_set_items(json, typed, 1U << typed.type | typed.others);
    return json;
}

/* Encodes a cursor in base64url without padding, so that it needs no escaping in a query. */
static json_t *json_of_cursor(struct shoal_bytes cursor)
{
    const size_t size = 2 * cursor.size + 4;
    CLEANUP(mem_freep) char *text = mem_alloc(size);

    return json_string(sodium_bin2base64(text, size, cursor.data, cursor.size,
                                         sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

/* Takes over the reference to `cursor`, which is NULL for the last page. */
static void answer_page(struct http_request *request, struct shoal_page keys, json_t *cursor)
{
    json_t *entries = json_array(), *json;
    struct shoal_entry entry;
    struct shoal_typed typed;

    for (struct shoal_page at = keys; shoal_page_next_typed(&keys, &entry, &typed); at = keys) {
        const struct shoal_bytes behind = shoal_page_entry_cursor(&at);

        json = json_of_entry(request, &entry, typed);
        if (behind.size > 0)
            json_object_set_new(json, "cursor", json_stringn(behind.data, behind.size));
        json_array_append_new(entries, json);
    }
    http_answer_json(request, 200, json_pack("{s:o, s:o*}", "entries", entries, "cursor", cursor));
}

static void fail_page(struct http_request *request, const struct shoal_reply *reply)
{
    if (reply->failed)
        http_fail(request, reply);
    else
        http_refuse(request, 502, "malformed", "the node %s has sent no page", reply->node);
}

/* Handles a page of a listing or a scan. shoal_scan_open reads both. */
static void on_page(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_scan_page page;

    if (!shoal_scan_open(reply, &page)) {
        fail_page(request, reply);
        return;
    }
    answer_page(request, page.keys,
                page.cursor_size > 0 ? json_of_cursor(shoal_view(page.cursor, page.cursor_size))
                                     : NULL);
}

/* A query's cursors fit into a URL already, so they are the same as in the libraries. */
static void on_query_page(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_query_page page;

    if (shoal_query_open(reply, &page))
        answer_page(request, page.keys, page.cursor[0] ? json_string(page.cursor) : NULL);
    else
        fail_page(request, reply);
}

static bool refuse_cursor(struct http_request *request, const char *message)
{
    json_t *failure = http_json_error("bad_request", message);

    json_object_set_new(failure, "reason", json_string(rpc_reason_text(REASON_BAD_CURSOR)));
    http_answer_json(request, 400, failure);
    return false;
}

/* Decodes the cursor of a listing or a scan into `context`. A query's cursor may be valid base64
 * too, and the node would take its decoded bytes for a key. */
static bool decode_cursor(struct http_request *request)
{
    const struct bytes text = http_bytes(request->options.cursor);

    buffer_clear(&request->context);
    if (query_cursor_is_of(http_bytes(request->bucket), text)) {
        return refuse_cursor(request, "cursor is from a query, so it needs that query's where, "
                                      "missing and order_by again");
    }
    if (!http_decode_base64(text, &request->context))
        return refuse_cursor(request, "cursor is not base64url");
    return request->context.size <= SHOAL_KEY_SIZE_MAX ||
           refuse_cursor(request, "cursor has at most 1024 bytes");
}

static struct shoal_options options_of(const struct http_request *request)
{
    struct shoal_options options = request->options.plain;

    options.set |= request->options.registers ? SHOAL_OPTION_REGISTERS : 0;
    return options;
}

void http_list(struct http_request *request)
{
    struct shoal_request list = {.method = SHOAL_LIST,
                                 .bucket = request->bucket,
                                 .key = request->options.prefix,
                                 .options = options_of(request)};

    if (!decode_cursor(request))
        return;
    list.value = http_view(&request->context);
    request->call.done = on_page;
    GATEWAY_SUBMIT(&request->call, shoal_submit, &list);
}

static void scan_keys(struct http_request *request)
{
    const struct http_options *options = &request->options;
    struct shoal_scan_request scan = {.bucket = request->bucket,
                                      .prefix = options->prefix,
                                      .after = options->after,
                                      .before = options->before,
                                      .cursor = http_view(&request->context),
                                      .reverse = options->reverse,
                                      .limit = (uint32_t)options->limit,
                                      .options = options_of(request)};

    request->call.done = on_page;
    GATEWAY_SUBMIT(&request->call, shoal_scan_submit, &scan);
}

static bool join_query(struct http_request *request, const struct query_parts *parts,
                       struct buffer *ret_json)
{
    struct query_fault fault;

    if (http_has_option(request, "prefix") || http_has_option(request, "after") ||
        http_has_option(request, "before")) {
        return HTTP_BAD(request, "a query takes no prefix, after or before, because those mean "
                                 "keys; limit the field of order_by with starts_with, at_least, "
                                 "above, at_most or below, and continue with cursor");
    }
    if (request->options.cursor.size > SHOAL_QUERY_CURSOR_SIZE_MAX)
        return refuse_cursor(request, "a query's cursor has at most 2048 bytes");
    return query_parts_join(parts, ret_json, &fault) ||
           HTTP_BAD(request, "%s %s", fault.part, fault.problem);
}

static void query_index(struct http_request *request, const struct query_parts *parts)
{
    CLEANUP(buffer_fini) struct buffer json = {0};
    struct shoal_query_request query = {.size = sizeof(query),
                                        .bucket = request->bucket,
                                        .cursor = request->options.cursor,
                                        .limit = (uint32_t)request->options.limit,
                                        .reverse = request->options.reverse,
                                        .options = options_of(request)};

    if (!join_query(request, parts, &json))
        return;
    query.query = http_view(&json);
    request->call.done = on_query_page;
    GATEWAY_SUBMIT(&request->call, shoal_query_submit, &query);
}

void http_scan(struct http_request *request)
{
    struct query_parts parts = request->options.parts;

    parts.missing = request->options.missing.at;
    parts.missing_count = request->options.missing.count;
    if (query_parts_are_given(&parts))
        query_index(request, &parts);
    else if (decode_cursor(request))
        scan_keys(request);
}

/* Appends an item with its expiry, and returns whether it has one. */
static bool append_item(json_t *items, json_t *item, uint64_t expires_ms)
{
    if (expires_ms)
        http_set_number(item, "expires_ms", expires_ms);
    json_array_append_new(items, item);
    return expires_ms != 0;
}

static json_t *json_of_item(const struct shoal_item *item)
{
    json_t *json = json_object();

    if (item->kind != SHOAL_ITEM_COUNTER) {
        json_object_set_new(json, item->kind == SHOAL_ITEM_ELEMENT ? "element" : "field",
                            http_json_bytes(item->name));
    }
    if (item->kind == SHOAL_ITEM_VALUE)
        json_object_set_new(json, "value", http_json_bytes(item->value));
    else if (item->kind != SHOAL_ITEM_ELEMENT)
        json_object_set_new(json, "count", http_json_count(item->count));
    return json;
}

/* Lists the key's items with their expiries, if any of them expires. An expiry is not a write, so a
 * follower gets no change for it, and must know the time beforehand. */
static void set_expiring_items(json_t *json, struct shoal_entry entry, struct shoal_typed typed)
{
    json_auto_t *items = json_array();
    bool some_expire = false;

    for (struct shoal_value value; shoal_entry_next(&entry, &value);) {
        some_expire |= append_item(items, json_pack("{s:o}", "value", http_json_bytes(value.bytes)),
                                   value.expires_ms);
    }
    for (struct shoal_item item; shoal_typed_next(&typed, &item);)
        some_expire |= append_item(items, json_of_item(&item), item.expires_ms);
    if (some_expire)
        json_object_set(json, "items", items);
}

static json_t *json_of_changes(const struct http_request *request, const struct shoal_reply *reply,
                               struct shoal_follow_page page)
{
    const struct shoal_bytes cause = shoal_follow_reset_cause(reply);
    json_t *entries = json_array(), *reset = json_array();
    struct shoal_follow_change change;
    struct shoal_entry entry;
    struct shoal_typed typed;

    for (uint32_t partition; shoal_follow_next_reset(&page, &partition);)
        json_array_append_new(reset, json_integer(partition));
    while (shoal_follow_peek(&page, &change) && shoal_page_next_typed(&page.keys, &entry, &typed)) {
        const struct shoal_entry whole = entry;
        json_t *json = json_of_entry(request, &entry, typed);

        if (!request->options.registers) /* a register expires whole */
            set_expiring_items(json, whole, typed);
        http_set_number(json, "partition", change.partition);
        if (change.deleted)
            json_object_set_new(json, "deleted", json_true());
        if (change.expires_ms)
            http_set_number(json, "expires_ms", change.expires_ms);
        json_array_append_new(entries, json);
    }
    return json_pack("{s:o, s:b, s:o*, s:o, s:b, s:o}", "reset", reset, "reset_all", page.reset_all,
                     "reset_cause", cause.size > 0 ? json_stringn(cause.data, cause.size) : NULL,
                     "entries", entries, "caught_up", page.caught_up, "cursor",
                     json_of_cursor(page.cursor));
}

static void on_changes(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_follow_page page;

    request->waits = false;
    if (shoal_follow_open(reply, &page))
        http_answer_json(request, 200, json_of_changes(request, reply, page));
    else
        fail_page(request, reply);
}

static bool read_cursor(struct http_request *request)
{
    const json_t *cursor;

    if (!http_read_object(request, request->json, " cursor "))
        return false;
    cursor = json_object_get(request->json, "cursor");
    if (!cursor || json_is_null(cursor))
        return true;
    if (json_is_string(cursor) && strcmp(json_string_value(cursor), SHOAL_FOLLOW_NOW) == 0) {
        text_append(&request->context, SHOAL_FOLLOW_NOW);
        return true;
    }
    return (json_is_string(cursor) &&
            http_decode_base64(bytes_of(json_string_value(cursor), json_string_length(cursor)),
                               &request->context)) ||
           HTTP_BAD(request, "cursor is the text that the last answer had, or \"now\"");
}

static void ask_for_changes(struct http_request *request)
{
    const struct http_options *options = &request->options;
    struct shoal_follow_request follow = {.bucket = request->bucket,
                                          .prefix = options->prefix,
                                          .cursor = http_view(&request->context),
                                          .limit = (uint32_t)options->limit,
                                          .wait_ms = (uint32_t)options->wait_ms,
                                          .options = options_of(request)};

    request->waits = follow.wait_ms > 0;
    request->call.done = on_changes;
    GATEWAY_WAIT(&request->call, shoal_follow_submit, &follow);
}

/* This is a POST only because the cursor of a whole bucket is too large for a URL. */
void http_follow(struct http_request *request)
{
    if (!read_cursor(request))
        return;
    request->reread = ask_for_changes;
    ask_for_changes(request);
}
