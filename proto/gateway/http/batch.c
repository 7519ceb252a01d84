/* SPDX-License-Identifier: Apache-2.0
 *
 * Many keys in one request. All items are checked before the first is sent, and each gets its own
 * result. */
#include "proto/base/memory.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"
#include "proto/gateway/http/http.h"

#include <stdlib.h>

enum { ITEMS_MAX = 1000, ANSWER_SIZE_MAX = 32 << 20 };

struct item {
    struct gateway_call call;
    struct http_request *request;
    struct shoal_request plain;
    bool has_version;
    int64_t version;
    json_t *result;
};

struct http_batch {
    size_t count, left, size; /* `size` is of the results so far */
    bool in_doubt;            /* a write has failed and may apply */
    struct item items[];
};

void http_batch_free(struct http_batch *batch)
{
    for (size_t i = 0; batch && i < batch->count; i++)
        json_decref(batch->items[i].result);
    mem_free(batch);
}

size_t http_batch_size(const struct http_batch *batch)
{
    return batch ? batch->count * sizeof(struct item) + batch->size : 0;
}

static void answer(struct http_request *request)
{
    json_t *results = json_array();
    size_t failed = 0;

    for (size_t i = 0; i < request->batch->count; i++) {
        json_t *result = request->batch->items[i].result;

        failed += json_object_get(result, "error") != NULL;
        json_array_append(results, result);
    }
    http_answer_json(request, failed ? 207 : 200, json_pack("{s:o}", "results", results));
}

static void on_item(struct gateway_call *call, struct shoal_reply *reply)
{
    struct item *item = CONTAINER_OF(call, struct item, call);
    struct http_batch *batch = item->request->batch;
    const size_t size = batch->size + reply->result.size;

    if (reply->failed) {
        batch->in_doubt |= reply->may_apply == 1;
        http_forget_id(reply);
        item->result = json_pack("{s:o}", "error", http_json_failure(reply));
    } else if (item->plain.method == SHOAL_GET &&
               (size > ANSWER_SIZE_MAX || !gateway_has_room(call->connection, size))) {
        item->result =
            json_pack("{s:o}", "error",
                      http_json_error("too_large", "the answer is full; get this key again"));
    } else {
        item->result = http_json_state(reply);
        batch->size = size;
    }
    if (--batch->left > 0)
        return;
    if (reply->failed && strcmp(reply->code, "unauthorized") == 0 && batch->size == 0 &&
        !batch->in_doubt)
        http_fail(item->request, reply);
    else
        answer(item->request);
}

static bool read_item(struct http_request *request, json_t *json, struct item *item)
{
    static const char *const members[][2] = {
        [SHOAL_GET] = {" key context", " key"},
        [SHOAL_PUT] = {" key value context", " key value version"},
        [SHOAL_DELETE] = {" key context", " key version"}};
    struct shoal_request *plain = &item->plain;
    const json_t *version = json_object_get(json, "version");

    item->has_version = version != NULL;
    if (!http_read_object(request, json, members[plain->method][request->options.registers]) ||
        !http_read_bytes(request, json_object_get(json, "key"), "key", &plain->key) ||
        (plain->method == SHOAL_PUT &&
         !http_read_bytes(request, json_object_get(json, "value"), "value", &plain->value)) ||
        (version && !http_read_integer(request, version, "version", &item->version)) ||
        !http_read_context(request, json, &plain->options))
        return false;
    if (plain->key.size == 0 || plain->key.size > SHOAL_KEY_SIZE_MAX)
        return HTTP_BAD(request, "a key has 1 to 1,024 bytes");
    if (plain->options.context.size > 0) {
        plain->options.set &= ~(uint32_t)SHOAL_OPTION_OVERWRITE;
        plain->options.overwrite = false;
    }
    return request->options.registers || http_complete_write(request, plain);
}

static int compare_keys(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

/* The items run concurrently, so two writes of one key would have no order. */
static bool keys_differ(struct http_request *request)
{
    const size_t count = request->batch->count;
    struct bytes keys[ITEMS_MAX];

    for (size_t i = 0; i < count; i++)
        keys[i] = http_bytes(request->batch->items[i].plain.key);
    qsort(keys, count, sizeof(*keys), compare_keys);
    for (size_t i = 1; i < count; i++) {
        if (bytes_equal(keys[i - 1], keys[i]))
            return HTTP_BAD(request, "a batch may write each key only once");
    }
    return true;
}

static void submit(struct http_request *request, struct item *item)
{
    const enum shoal_method method = item->plain.method - SHOAL_GET + SHOAL_REGISTER_GET;
    struct shoal_register_request one = http_register_request(request, method);

    item->request = request;
    item->call = (struct gateway_call){.connection = request->call.connection, .done = on_item};
    if (!request->options.registers) {
        GATEWAY_SUBMIT(&item->call, shoal_batch_submit, &item->plain);
        return;
    }
    one.key = item->plain.key;
    one.value = item->plain.value;
    one.options.condition = item->has_version ? SHOAL_IF_MATCH : SHOAL_ALWAYS;
    one.options.version = (uint64_t)item->version;
    http_toggle_id(&one, one.options.retry_of);
    GATEWAY_SUBMIT(&item->call, shoal_register_batch_submit, &one);
}

static bool read_batch(struct http_request *request)
{
    static const char *const names[] = {
        [SHOAL_GET] = "get", [SHOAL_PUT] = "put", [SHOAL_DELETE] = "delete"};
    const uint32_t for_registers = SHOAL_OPTION_TIMEOUT_MS | SHOAL_OPTION_TTL_MS |
                                   SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY;
    struct shoal_request plain = {.bucket = request->bucket, .options = request->options.plain};
    const json_t *items = NULL;
    size_t count;

    if (!http_read_object(request, request->json, " get put delete"))
        return false;
    for (plain.method = SHOAL_GET; plain.method <= SHOAL_DELETE; plain.method++) {
        if ((items = json_object_get(request->json, names[plain.method])))
            break;
    }
    count = json_array_size(items);
    if (json_object_size(request->json) != 1 || !json_is_array(items) || count > ITEMS_MAX)
        return HTTP_BAD(request, "a batch has one of get, put and delete, with up to 1,000 items");
    if (request->options.registers && (plain.options.set & ~for_registers))
        return HTTP_BAD(request, "registers have no quorums or other options of plain keys");
    if (plain.method == SHOAL_GET)
        plain.options.set &= ~(uint32_t)(SHOAL_OPTION_REQUEST_ID | SHOAL_OPTION_RETRY);
    request->batch = mem_alloc(sizeof(struct http_batch) + count * sizeof(struct item));
    request->batch->count = request->batch->left = count;
    for (size_t i = 0; i < count; i++) {
        request->batch->items[i].plain = plain;
        if (!read_item(request, json_array_get(items, i), &request->batch->items[i]))
            return false;
    }
    return plain.method == SHOAL_GET || keys_differ(request);
}

void http_batch(struct http_request *request)
{
    if (!read_batch(request))
        return;
    for (size_t i = 0; i < request->batch->count; i++)
        submit(request, &request->batch->items[i]);
    if (request->batch->count == 0)
        answer(request);
}
