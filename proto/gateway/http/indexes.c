/* SPDX-License-Identifier: Apache-2.0
 *
 * Declares, drops and lists secondary indexes. pages.c answers their queries. */
#include "proto/client/lib/indexes/requests.h"
#include "proto/gateway/http/http.h"

static json_t *json_of_index(struct shoal_index index)
{
    json_t *fields = json_array();

    for (struct shoal_bytes field; shoal_index_next_field(&index, &field);)
        json_array_append_new(fields, http_json_bytes(field));
    return json_pack("{s:o, s:o}", "bucket", http_json_bytes(index.bucket), "fields", fields);
}

/* The node's figures are left out, because they cover only one of its loops. */
static void on_list(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_indexes indexes;
    json_t *list;

    if (reply->failed) {
        http_fail(request, reply);
        return;
    }
    if (!shoal_indexes_open(reply, &indexes)) {
        http_refuse(request, 502, "malformed", "the node %s has sent no list", reply->node);
        return;
    }
    list = json_array();
    for (struct shoal_index index; shoal_indexes_next(&indexes, &index);)
        json_array_append_new(list, json_of_index(index));
    http_answer_json(request, 200, json_pack("{s:o}", "indexes", list));
}

void http_index_list(struct http_request *request)
{
    struct shoal_request list = {
        .method = SHOAL_INDEXES, .bucket = request->bucket, .options = request->options.plain};

    request->call.done = on_list;
    GATEWAY_SUBMIT(&request->call, shoal_submit, &list);
}

static void after_pause(struct gateway_call *call, struct shoal_reply *)
{
    http_index_change(http_request_of(call));
}

static bool may_ask_again(const struct http_request *request)
{
    const uint32_t given_ms = request->options.plain.timeout_ms;
    const uint64_t wait_us = (uint64_t)(given_ms ? given_ms : INDEXES_WAIT_MS) * 1000;

    return request->gateway->now_us < request->began_us + wait_us && !request->gateway->stopping &&
           !request->call.connection->gone;
}

static void on_change(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    const bool is_first = request->attempts++ == 0, is_done = shoal_index_is_done(reply);

    if (is_done && is_first && reply->method == SHOAL_DROP_INDEX) {
        http_refuse(request, 404, "not_found", "the bucket has no index with these fields");
    } else if (is_done) {
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
    } else if (!reply->failed && may_ask_again(request)) {
        call->done = after_pause;
        gateway_pause(call);
    } else {
        indexes_give_up(reply, !is_first);
        http_fail(request, reply);
    }
}

void http_index_change(struct http_request *request)
{
    const struct http_index_fields *given = &request->options.field;
    struct shoal_bytes fields[INDEX_FIELDS_MAX];
    struct shoal_index_request change = {
        .size = sizeof(change),
        .method = request->parser.method == HTTP_PUT ? SHOAL_DECLARE_INDEX : SHOAL_DROP_INDEX,
        .bucket = request->bucket,
        .fields = fields,
        .field_count = given->count,
        .timeout_ms = request->options.plain.timeout_ms};

    if (given->count == 0) {
        HTTP_BAD(request, "name the index by its fields, as in ?field=status&field=created");
        return;
    }
    for (unsigned i = 0; i < given->count; i++)
        fields[i] = shoal_view(given->at[i].data, given->at[i].size);
    request->call.done = on_change;
    GATEWAY_SUBMIT(&request->call, shoal_index_submit, &change);
}
