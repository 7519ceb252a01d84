/* SPDX-License-Identifier: Apache-2.0
 *
 * Many keys in one request. All items are checked before the first is sent, and each gets its own
 * result. */
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/client/lib/batches/together.h"
#include "proto/client/lib/for_tool.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"
#include "proto/gateway/http/http.h"
#include "proto/wire/rpc_batch.h"

#include <stdlib.h>

enum {
    ITEMS_MAX = 1000,
    /* What one item counts in the memory budget: its struct, its slot in libshoal, and a short
     * result. */
    ITEM_SIZE = 2 << 10,
    SHORT_SIZE = 1 << 10, /* an encoded result up to this size needs no further memory */
};

struct item {
    struct gateway_call call;
    struct http_request *request;
    struct shoal_request plain;
    bool has_version;
    int64_t version;
    struct buffer result; /* the item's result, encoded as JSON */
};

struct http_batch {
    size_t count, left, failed;
    size_t size; /* the total size of the results that are larger than SHORT_SIZE */
    bool full;   /* the answer has no room for more results of that kind */
    /* A result did not fit into the memory budget, so the gets are repeated later. */
    bool dropped;
    bool joint;                 /* its gets are under way as one batch of libshoal */
    bool in_doubt;              /* a write has failed and may apply */
    struct shoal_counts counts; /* the fewest owners and the most fallbacks of an item; -1: none */
    struct item items[];
};

static void drop_results(struct http_batch *batch)
{
    for (size_t i = 0; i < batch->count; i++)
        buffer_fini(&batch->items[i].result);
}

void http_batch_free(struct http_batch *batch)
{
    if (batch)
        drop_results(batch);
    mem_free(batch);
}

static size_t memory_of(const struct http_batch *batch)
{
    return batch->count * ITEM_SIZE + batch->size;
}

static unsigned status_of(const struct http_batch *batch)
{
    if (batch->failed == 0)
        return 200;
    return batch->items[0].plain.method == SHOAL_GET ? 207 : HTTP_WRITES_FAILED;
}

static void answer(struct http_request *request)
{
    static const char opening[] = "{\"results\":[", closing[] = "]}\n";
    struct buffer *output = &request->call.connection->output;
    struct http_batch *batch = request->batch;
    size_t size = strlen(opening) + strlen(closing);

    for (size_t i = 0; i < batch->count; i++)
        size += (i > 0) + batch->items[i].result.size;
    http_header_counts(request, batch->counts);
    if (!http_answer_head(request, status_of(batch), HTTP_JSON, size))
        return;
    text_append(output, opening);
    for (size_t i = 0; i < batch->count; i++) {
        buffer_append(output, ",", i > 0);
        buffer_append(output, batch->items[i].result.data, batch->items[i].result.size);
    }
    text_append(output, closing);
    gateway_count_memory(request->call.connection);
    drop_results(batch);
}

static void keep_error(struct item *item, json_t *error)
{
    json_auto_t *result = json_pack("{s:o}", "error", error);

    buffer_fini(&item->result);
    (void)http_encode_json(result, &item->result, SIZE_MAX);
    item->request->batch->failed++;
}

/* Stores the result of an item that has succeeded. Returns false if the answer has no room for
 * it. */
static bool keep_state(struct item *item, const struct shoal_reply *reply)
{
    struct http_request *request = item->request;
    struct http_batch *batch = request->batch;
    const bool reads = item->plain.method == SHOAL_GET;
    const size_t room = reads ? gateway_answer_max(request->gateway) - batch->size : SIZE_MAX;
    json_auto_t *state = NULL;
    size_t size;

    if (batch->full && reply->result.size > SHORT_SIZE)
        return false;
    state = http_json_state(reply);
    size = http_encode_json(state, &item->result, MAX(room, (size_t)SHORT_SIZE));
    if (size <= SHORT_SIZE)
        return true;
    if (size > room) {
        batch->full = true;
        return false;
    }
    batch->size += size;
    if (!reads) {
        request->reserved += size; /* a write cannot be repeated, so its result is always kept */
    } else if (batch->dropped || !http_try_reserve(request, memory_of(batch))) {
        batch->dropped = true;
        drop_results(batch);
        request->reserved = batch->count * ITEM_SIZE;
    }
    http_count_memory(request);
    return true;
}

static void note_counts(struct shoal_counts *all, struct shoal_counts one)
{
    if (one.owners >= 0)
        all->owners = all->owners < 0 ? one.owners : MIN(all->owners, one.owners);
    all->fallbacks = MAX(all->fallbacks, one.fallbacks);
}

static void submit_all(struct http_request *request);

static void on_item(struct gateway_call *call, struct shoal_reply *reply)
{
    struct item *item = CONTAINER_OF(call, struct item, call);
    struct http_request *request = item->request;
    struct http_batch *batch = request->batch;

    note_counts(&batch->counts, reply->counts);
    if (reply->failed) {
        batch->in_doubt |= http_may_apply(request, reply);
        request->item_status = MAX(request->item_status, http_status_of(request, reply));
        http_forget_id(reply);
        keep_error(item, http_json_failure(request, reply));
    } else if (!call->connection->gone && !keep_state(item, reply)) {
        keep_error(item, http_json_error("too_large", "the answer is full; get this key again"));
    }
    if (--batch->left > 0)
        return;
    request->gateway->joint_gets -= batch->joint;
    if (batch->dropped && !call->connection->gone) {
        drop_results(batch);
        if (http_reserve(request, memory_of(batch), submit_all))
            submit_all(request);
    } else if (reply->failed && strcmp(reply->code, "unauthorized") == 0 &&
               batch->failed == batch->count && !batch->in_doubt) {
        http_fail(request, reply);
    } else {
        answer(request);
    }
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

/* A node's answer to a batch of gets can have 16 MiB, which the gateway must receive and copy
 * whether it has room or not. So only a few such batches are under way at a time, and all other
 * gets are sent one by one. Those then share packets anyway, because there are many of them. */
static bool may_get_jointly(const struct http_request *request)
{
    const struct gateway *gateway = request->gateway;
    const struct http_batch *batch = request->batch;

    return batch->count > 1 && batch->count <= TOGETHER_FEW_KEYS &&
           batch->items[0].plain.method == SHOAL_GET &&
           gateway->joint_gets < gateway_answer_max(gateway) / RPC_BATCH_ANSWER_SIZE_MAX;
}

static void submit(struct http_request *request, struct item *item)
{
    const enum shoal_method method = item->plain.method - SHOAL_GET + SHOAL_REGISTER_GET;
    const bool reads = item->plain.method == SHOAL_GET;
    const bool alone = reads && !request->batch->joint;
    struct shoal_register_request one = http_register_request(request, method);

    item->request = request;
    item->call = (struct gateway_call){.connection = request->call.connection, .done = on_item};
    if (!request->options.registers) {
        if (!reads)
            http_toggle_id(http_plain_mask(&item->plain.options), item->plain.options.request_id);
        GATEWAY_SUBMIT(&item->call, (alone ? shoal_submit : shoal_batch_submit), &item->plain);
        return;
    }
    one.key = item->plain.key;
    one.value = item->plain.value;
    one.options.condition = item->has_version ? SHOAL_IF_MATCH : SHOAL_ALWAYS;
    one.options.version = (uint64_t)item->version;
    http_toggle_id(http_register_mask(&one), one.options.retry_of);
    GATEWAY_SUBMIT(&item->call, (alone ? shoal_register_submit : shoal_register_batch_submit),
                   &one);
}

static void submit_all(struct http_request *request)
{
    struct http_batch *batch = request->batch;

    batch->left = batch->count;
    batch->failed = batch->size = 0;
    batch->full = batch->dropped = false;
    batch->counts.owners = batch->counts.fallbacks = -1;
    batch->joint = may_get_jointly(request);
    request->gateway->joint_gets += batch->joint;
    if (batch->joint)
        handle_expect_gets(gateway_handle(request->call.connection), batch->count);
    for (size_t i = 0; i < batch->count; i++)
        submit(request, &batch->items[i]);
    if (batch->count == 0)
        answer(request);
    else if (batch->items[0].plain.method != SHOAL_GET)
        http_free_json(request); /* libshoal has copies */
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
    if (!http_reserve(request, count * ITEM_SIZE, http_batch))
        return false;
    request->batch = mem_alloc(sizeof(struct http_batch) + count * sizeof(struct item));
    request->batch->count = count;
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
    if (request->options.registers && request->options.plain.ttl_ms &&
        json_object_get(request->json, "get"))
        HTTP_BAD(request, "ttl_ms has no effect on a get; to change an expiry, PATCH the register");
    else
        submit_all(request);
}
