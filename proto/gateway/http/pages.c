/* SPDX-License-Identifier: Apache-2.0
 *
 * Listings and scans, a page at a time. */
#include "proto/client/shoal.h"
#include "proto/client/shoal_scan.h"
#include "proto/gateway/http/http.h"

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

/* In base64url without padding, so that it needs no escaping in a query. */
static json_t *json_of_cursor(const struct shoal_scan_page *page)
{
    char text[2 * sizeof(page->cursor)];

    return json_string(sodium_bin2base64(text, sizeof(text), page->cursor, page->cursor_size,
                                         sodium_base64_VARIANT_URLSAFE_NO_PADDING));
}

/* libshoal reads the pages of both with shoal_scan_open. */
static void on_page(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_scan_page page;
    struct shoal_entry entry;
    struct shoal_typed typed;
    json_t *entries, *json;

    if (reply->failed) {
        http_fail(request, reply);
        return;
    }
    if (!shoal_scan_open(reply, &page)) {
        http_refuse(request, 502, "malformed", "the node %s has sent no page", reply->node);
        return;
    }
    entries = json_array();
    while (shoal_page_next_typed(&page.keys, &entry, &typed))
        json_array_append_new(entries, json_of_entry(request, &entry, typed));
    json = json_pack("{s:o}", "entries", entries);
    if (page.cursor_size > 0)
        json_object_set_new(json, "cursor", json_of_cursor(&page));
    http_answer_json(request, 200, json);
}

void http_list(struct http_request *request)
{
    struct shoal_request list = {.method = SHOAL_LIST,
                                 .bucket = request->bucket,
                                 .key = request->options.prefix,
                                 .value = request->options.cursor,
                                 .options = request->options.plain};

    list.options.set |= request->options.registers ? SHOAL_OPTION_REGISTERS : 0;
    request->call.done = on_page;
    GATEWAY_SUBMIT(&request->call, shoal_submit, &list);
}

void http_scan(struct http_request *request)
{
    const struct http_options *options = &request->options;
    struct shoal_scan_request scan = {.bucket = request->bucket,
                                      .prefix = options->prefix,
                                      .after = options->after,
                                      .before = options->before,
                                      .cursor = options->cursor,
                                      .reverse = options->reverse,
                                      .limit = (uint32_t)options->limit,
                                      .options = options->plain};

    request->call.done = on_page;
    GATEWAY_SUBMIT(&request->call, shoal_scan_submit, &scan);
}
