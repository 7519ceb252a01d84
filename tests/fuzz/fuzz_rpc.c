/* SPDX-License-Identifier: Apache-2.0
 *
 * What clients send, and what nodes answer. What was accepted must come back the same after it was
 * encoded again: nothing is lost or made up when a request is handed on. */
#include "proto/wire/rpc_batch.h"
#include "proto/wire/rpc_whole.h"

#include <stdlib.h>

static void must(bool holds)
{
    if (!holds)
        abort();
}

static void check_view(struct bytes view, struct bytes bytes)
{
    must(view.size == 0 ||
         (view.data >= bytes.data && view.data + view.size <= bytes.data + bytes.size));
}

static void check_request(const struct rpc_request *request, struct bytes bytes)
{
    const struct rpc_options *options = &request->options;
    struct buffer once = {0}, twice = {0};
    struct rpc_request again;
    struct rpc_refusal refusal;

    check_view(request->bucket, bytes);
    check_view(request->key, bytes);
    check_view(request->value, bytes);
    check_view(options->context, bytes);
    must(options->timeout_ms >= 1 && options->timeout_ms <= TIMEOUT_MS_MAX);
    must(options->ttl_ms <= TTL_MS_MAX);
    must(options->n >= 0 && options->n <= RPC_COPIES_MAX);
    must(!options->retry || options->set & RPC_OPTION_REQUEST_ID ||
         rpc_method_is(request->method, RPC_BATCH));
    must(!options->overwrite || !options->context.data);

    rpc_request_encode(request, &once);
    must(rpc_request_decode(buffer_bytes(&once), &again, &refusal) == 0);
    must(again.id == request->id && again.method == request->method);
    must(again.options.set == options->set);
    must(bytes_equal(again.key, request->key) && bytes_equal(again.value, request->value));
    rpc_request_encode(&again, &twice);
    must(bytes_equal(buffer_bytes(&once), buffer_bytes(&twice)));
    buffer_fini(&once);
    buffer_fini(&twice);
}

static void check_refusal(const struct rpc_refusal *refusal)
{
    size_t size = strnlen(refusal->message, sizeof(refusal->message));

    must(refusal->error == RPC_BAD_REQUEST || refusal->error == RPC_UNKNOWN_METHOD ||
         refusal->error == RPC_TOO_LARGE);
    must(size > 0 && size < sizeof(refusal->message));
    for (size_t i = 0; i < size; i++) /* it goes into logs */
        must(refusal->message[i] >= 0x20 && refusal->message[i] < 0x7f);
}

/* Each key is a request of the batch's bucket and rights, or is refused. */
static void check_batch(const struct rpc_request *whole)
{
    CLEANUP(rpc_batch_fini) struct rpc_batch batch;
    CLEANUP(buffer_fini) struct buffer message = {0};
    struct rpc_request request;
    struct rpc_refusal refusal;

    rpc_batch_init(&batch, whole);
    for (unsigned i = 0; i < batch.count; i++) {
        if (rpc_batch_next(&batch, &message, &request, &refusal) != 0) {
            check_refusal(&refusal);
        } else {
            check_request(&request, buffer_bytes(&message));
            must(bytes_equal(request.bucket, whole->bucket));
            must(request.options.force == whole->options.force);
        }
        must(request.id == i && request.method == rpc_single_method(whole->method));
    }
    must(batch.rest.rest.size == 0);
}

static void check_results(struct bytes result, struct bytes bytes)
{
    struct rpc_response response;
    struct reader results;

    if (!rpc_batch_open_results(result, 2, &results))
        return;
    for (unsigned i = 0; i < 2 && rpc_batch_next_result(&results, &response); i++) {
        check_view(response.message, bytes);
        check_view(response.result, bytes);
    }
}

static void check_whole(struct bytes bytes)
{
    CLEANUP(whole_key_fini) struct whole_key key = {0};

    if (rpc_whole_decode(bytes, UINT32_MAX, &key))
        return;
    for (unsigned i = 0; i < key.values.count; i++)
        check_view(key.values.at[i].value, bytes);
    for (unsigned i = 0; i < key.items.count; i++) {
        must(key.items.at[i].kind >= ITEM_COUNTER && key.items.at[i].kind <= ITEM_MAP_COUNTER);
        check_view(key.items.at[i].name, bytes);
    }
}

/* NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct bytes bytes = bytes_of(data, size);
    struct rpc_request request;
    struct rpc_refusal refusal;
    struct rpc_response response;
    int r = rpc_request_decode(bytes, &request, &refusal);

    must(r == 0 || r == RPC_E_REFUSED || r == RPC_E_GARBAGE);
    if (r == 0 && !request.notification)
        check_request(&request, bytes);
    if (r == 0 && rpc_method_is(request.method, RPC_BATCH))
        check_batch(&request);
    if (r == RPC_E_REFUSED)
        check_refusal(&refusal);
    check_whole(bytes);

    r = rpc_response_decode(bytes, &response);
    must(r == 0 || r == RPC_E_GARBAGE);
    if (r == 0) {
        CLEANUP(buffer_fini) struct buffer scratch = {0};

        must((rpc_with_string_error(bytes, &scratch).data != data) == response.failed);
        check_view(response.code, bytes);
        check_view(response.message, bytes);
        check_view(response.result, bytes);
        must(response.result.size > 0);
        check_results(response.result, bytes);
    }
    return 0;
}
