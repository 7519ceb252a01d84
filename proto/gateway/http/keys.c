/* SPDX-License-Identifier: Apache-2.0
 *
 * Plain keys, data types and waits. */
#include "proto/gateway/http/http.h"

#include <stdio.h>

enum { WAIT_MS_DEFAULT = 30000 };
enum { EXPLAIN_SIZE_MAX = 900 }; /* so that the headers stay below 4 KiB, also with a context */

static struct shoal_request plain_request(const struct http_request *request,
                                          enum shoal_method method)
{
    return (struct shoal_request){.method = method,
                                  .bucket = request->bucket,
                                  .key = request->key,
                                  .options = request->options.plain};
}

/* Adds the headers that describe the reply. If the reply is a failure, it answers the request and
 * returns false. */
static bool add_headers_or_fail(struct http_request *request, const struct shoal_reply *reply)
{
    for (unsigned i = 0; i < reply->explanation_count && request->headers.size < EXPLAIN_SIZE_MAX;
         i++) {
        const struct shoal_explanation *each = &reply->explanations[i];
        char text[256];

        (void)snprintf(text, sizeof(text), "%s;role=%s;verdict=%s;us=%lld", each->node, each->role,
                       each->verdict, (long long)each->us);
        http_header(request, "Shoal-Explain", bytes_of_string(text));
    }
    if (reply->failed) {
        http_fail(request, reply);
        return false;
    }
    http_header_counts(request, reply->counts);
    http_header_unfit(request, reply);
    return true;
}

static void on_get(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);

    if (!add_headers_or_fail(request, reply))
        return;
    http_header_context(request, reply->context);
    if (reply->value_count == 0)
        http_refuse(request, 404, "not_found", "the key has no value (registers are separate)");
    else if (reply->value_count == 1)
        http_answer(request, 200, HTTP_BYTES, reply->values[0]);
    else if (request->parser.method == HTTP_HEAD)
        http_answer(request, 300, HTTP_JSON, shoal_view(NULL, 0));
    else
        http_answer_json(request, 300, http_json_state(reply));
}

void http_key_get(struct http_request *request)
{
    struct shoal_request get = plain_request(request, SHOAL_GET);

    get.options.head = request->parser.method == HTTP_HEAD;
    get.options.set |= get.options.head ? SHOAL_OPTION_HEAD : 0;
    request->call.done = on_get;
    GATEWAY_SUBMIT(&request->call, shoal_submit, &get);
}

static void on_write(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);

    if (reply->method == SHOAL_DELETE && request->context.size == 0)
        http_forget_id(reply);
    http_toggle_id(request->id_mask, reply->request_id);
    if (!add_headers_or_fail(request, reply))
        return;
    http_header_context(request, reply->context);
    http_header_number(request, "Shoal-Siblings", (uint64_t)MAX(reply->siblings, 0));
    if (request->options.plain.return_body)
        http_answer_json(request, 200, http_json_state(reply));
    else
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
}

static bool refuse_repeat(struct http_request *request, const char *what)
{
    return HTTP_BAD(request,
                    "with an Idempotency-Key, %s needs the context of a read; without it, a repeat "
                    "could remove newer values",
                    what);
}

bool http_complete_write(struct http_request *request, struct shoal_request *write)
{
    struct shoal_options *options = &write->options;

    if (options->set & SHOAL_OPTION_CONTEXT)
        return true;
    if (write->method == SHOAL_PUT && !(options->set & SHOAL_OPTION_OVERWRITE) && !options->lww) {
        options->set |= SHOAL_OPTION_OVERWRITE;
        options->overwrite = true;
    }
    return write->method != SHOAL_DELETE || !http_may_be_repeated(request) ||
           refuse_repeat(request, "a delete");
}

static void submit_write(struct http_request *request, enum shoal_method method)
{
    struct shoal_request write = plain_request(request, method);

    write.value = http_view(&request->body);
    request->call.done = on_write;
    if (!http_complete_write(request, &write))
        return;
    request->id_mask = http_plain_mask(&write.options);
    http_toggle_id(request->id_mask, write.options.request_id);
    GATEWAY_SUBMIT(&request->call, shoal_submit, &write);
    buffer_fini(&request->body); /* libshoal has a copy */
}

void http_key_put(struct http_request *request)
{
    submit_write(request, SHOAL_PUT);
}

void http_key_delete(struct http_request *request)
{
    submit_write(request, SHOAL_DELETE);
}

static void on_wait(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_typed typed;
    uint64_t version;
    json_t *state;

    if (!add_headers_or_fail(request, reply))
        return;
    if (!shoal_watch_version(reply, &version)) {
        http_refuse(request, 502, "malformed", "the node %s has told no version", reply->node);
        return;
    }
    state = http_json_state(reply);
    if (!request->options.registers && shoal_typed_open(reply, &typed))
        http_set_items(state, typed, 1U << typed.type | typed.others);
    http_set_number(state, "version", version);
    json_object_set_new(state, "changed", json_boolean(version != request->options.version));
    http_answer_json(request, 200, state);
}

void http_wait(struct http_request *request)
{
    struct shoal_watch_request watch = {.bucket = request->bucket,
                                        .key = request->key,
                                        .options = request->options.plain,
                                        .version = request->options.version,
                                        .wait_ms = (uint32_t)request->options.wait_ms};

    if (request->options.registers && (watch.options.set & ~(uint32_t)SHOAL_OPTION_TIMEOUT_MS)) {
        HTTP_BAD(request, "registers have no quorums or other options of plain keys");
        return;
    }
    if (!http_has_option(request, "wait_ms"))
        watch.wait_ms = WAIT_MS_DEFAULT;
    watch.options.set |= request->options.registers ? SHOAL_OPTION_REGISTERS : SHOAL_OPTION_TYPED;
    request->waits = watch.wait_ms > 0;
    request->call.done = on_wait;
    GATEWAY_WAIT(&request->call, shoal_watch_submit, &watch);
}

/* An absent key is an empty set or map, or a counter of 0. */
static void on_typed_get(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_typed typed = {0};
    json_t *state;

    if (!add_headers_or_fail(request, reply))
        return;
    if (!shoal_typed_open(reply, &typed) ||
        (typed.type != SHOAL_TYPE_NONE &&
         !((1U << typed.type | typed.others) >> request->type & 1))) {
        http_refuse(request, 409, "wrong_type", "the key's type is %s, not %s",
                    shoal_type_name(typed.type), shoal_type_name(request->type));
        return;
    }
    state = http_json_state(reply);
    json_object_del(state, "values");
    http_set_items(state, typed, 1U << request->type);
    http_answer_json(request, 200, state);
}

void http_typed_get(struct http_request *request)
{
    struct shoal_request get = plain_request(request, SHOAL_GET);

    get.options.set |= SHOAL_OPTION_TYPED;
    request->call.done = on_typed_get;
    GATEWAY_SUBMIT(&request->call, shoal_submit, &get);
}

static void on_change(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    struct shoal_typed typed = {0};
    json_t *state;

    if (request->removes && !http_has_idempotency_key(request))
        http_forget_id(reply);
    http_toggle_id(request->id_mask, reply->request_id);
    if (!add_headers_or_fail(request, reply))
        return;
    state = json_object();
    if (shoal_typed_open(reply, &typed) && request->type != SHOAL_TYPE_SET)
        http_set_items(state, typed, 1U << request->type);
    if (request->type != SHOAL_TYPE_COUNTER)
        http_set_number(state, "size", typed.size);
    http_answer_json(request, 200, state);
}

static bool read_edit(struct http_request *request, json_t *json, struct shoal_edit *edit)
{
    const bool sets = edit->action == SHOAL_EDIT_SET;

    if (request->type == SHOAL_TYPE_SET || edit->action == SHOAL_EDIT_REMOVE)
        return http_read_bytes(request, json, "an element or name", &edit->name);
    return http_read_object(request, json, sets ? " name value" : " name amount") &&
           http_read_bytes(request, json_object_get(json, "name"), "name", &edit->name) &&
           (sets ? http_read_bytes(request, json_object_get(json, "value"), "value", &edit->value)
                 : http_read_integer(request, json_object_get(json, "amount"), "amount",
                                     &edit->amount));
}

static bool read_edits(struct http_request *request, struct buffer *edits)
{
    static const char *const names[] = {
        [SHOAL_EDIT_ADD] = "add", [SHOAL_EDIT_SET] = "set", [SHOAL_EDIT_REMOVE] = "remove"};
    static const char *const examples[] = {
        [SHOAL_EDIT_ADD] = "[\"tea\"] for a set, or [{\"name\": \"tea\", \"amount\": 2}] for a map",
        [SHOAL_EDIT_SET] = "[{\"name\": \"city\", \"value\": \"Oslo\"}]",
        [SHOAL_EDIT_REMOVE] = "[\"tea\"]"};

    for (unsigned action = SHOAL_EDIT_ADD; action <= SHOAL_EDIT_REMOVE; action++) {
        const json_t *list = json_object_get(request->json, names[action]);

        if (list && !json_is_array(list))
            return HTTP_BAD(request, "%s must be an array, such as %s", names[action],
                            examples[action]);
        for (size_t i = 0; i < json_array_size(list); i++) {
            struct shoal_edit edit = {.action = action};

            if (!read_edit(request, json_array_get(list, i), &edit))
                return false;
            buffer_append(edits, &edit, sizeof(edit));
        }
    }
    return true;
}

static bool may_repeat(struct http_request *request, const struct shoal_change_request *change)
{
    const json_t *add = json_object_get(request->json, "add");

    if (change->type == SHOAL_TYPE_COUNTER ||
        (change->type == SHOAL_TYPE_MAP && json_array_size(add) > 0)) {
        return HTTP_BAD(request, "an increment takes no Idempotency-Key, because a repeat could "
                                 "count twice. To count safely with repeats, use a register");
    }
    return json_array_size(json_object_get(request->json, "remove")) == 0 ||
           change->options.context.size > 0 || refuse_repeat(request, "a remove");
}

void http_typed_change(struct http_request *request)
{
    static const char *const members[] = {[SHOAL_TYPE_COUNTER] = " add",
                                          [SHOAL_TYPE_SET] = " add remove context",
                                          [SHOAL_TYPE_MAP] = " set add remove context"};
    CLEANUP(buffer_fini) struct buffer edits = {0};
    struct shoal_change_request change = {.type = request->type,
                                          .bucket = request->bucket,
                                          .key = request->key,
                                          .options = request->options.plain,
                                          .has_expiry = http_has_option(request, "expires_ms"),
                                          .expires_ms = request->options.expires_ms};
    const bool key_expires = http_has_option(request, "key_ttl_ms");

    if (http_has_option(request, "ttl_ms") && (key_expires || change.has_expiry)) {
        HTTP_BAD(request, "ttl_ms excludes key_ttl_ms and expires_ms");
        return;
    }
    if (change.type == SHOAL_TYPE_COUNTER &&
        (json_object_get(request->json, "min") || json_object_get(request->json, "max"))) {
        HTTP_BAD(request, "a counter has no min or max; count under /v1/registers for those");
        return;
    }
    if (key_expires) {
        change.options.set |= SHOAL_OPTION_KEY_TTL_MS;
        change.options.ttl_ms = request->options.key_ttl_ms;
    }
    if (!http_read_object(request, request->json, members[change.type]) ||
        !http_read_context(request, request->json, &change.options) ||
        !(change.type == SHOAL_TYPE_COUNTER
              ? http_read_integer(request, json_object_get(request->json, "add"), "add",
                                  &change.amount)
              : read_edits(request, &edits)) ||
        (http_may_be_repeated(request) && !may_repeat(request, &change)))
        return;
    change.edits = (const struct shoal_edit *)edits.data;
    change.edit_count = edits.size / sizeof(struct shoal_edit);
    request->call.done = on_change;
    request->removes = json_array_size(json_object_get(request->json, "remove")) > 0;
    request->id_mask = http_change_mask(&change);
    http_toggle_id(request->id_mask, change.options.request_id);
    GATEWAY_SUBMIT(&request->call, shoal_change_submit, &change);
    http_free_json(request); /* libshoal has a copy */
}
