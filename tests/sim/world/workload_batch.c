/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts a plain client's request among other keys of a batch, so that the checkers judge its result
 * like any other. A get has further gets around it, and a write has elements that the node refuses.
 * Batches with several writes come from the clients that share libshoal. */
#include "proto/wire/rpc_batch.h"
#include "proto/wire/rpc_options.h"
#include "tests/sim/world/workload.h"

enum { KEYS_MAX = 12 };

static void pack_own_key(const struct rpc_request *request, uint64_t options, struct buffer *keys)
{
    pack_array(keys, request->method == RPC_PUT ? 3 : 2);
    pack_bin(keys, request->key);
    if (request->method == RPC_PUT)
        pack_bin(keys, request->value);
    pack_map(keys, (uint32_t)__builtin_popcountll(options));
    rpc_options_encode(&request->options, options, keys);
}

void workload_encode_batch(struct workload *workload, struct workload_client *client,
                           struct buffer *message)
{
    const struct rpc_request *request = &client->request;
    const uint64_t own =
        (prng_next(&workload->prng) & ~RPC_OPTION_TIMEOUT_MS) | RPC_BATCH_KEY_OPTIONS;
    CLEANUP(buffer_fini) struct buffer keys = {0};
    struct rpc_request batch = *request;

    client->batch_keys = 1 + (unsigned)prng_below(&workload->prng, KEYS_MAX);
    client->batch_index = (unsigned)prng_below(&workload->prng, client->batch_keys);
    pack_array(&keys, client->batch_keys);
    for (unsigned i = 0; i < client->batch_keys; i++) {
        if (i == client->batch_index)
            pack_own_key(request, request->options.set & own, &keys);
        else if (request->method == RPC_GET)
            pack_bin(&keys, ledger_key_bytes((unsigned)prng_below(&workload->prng, LEDGER_KEYS)));
        else
            pack_nil(&keys);
    }
    batch.method = rpc_batch_method(request->method);
    batch.value = buffer_bytes(&keys);
    batch.options.set &= ~own;
    rpc_request_encode(&batch, message);
}

bool workload_open_batch(const struct workload_client *client, struct rpc_response *response)
{
    struct rpc_response part;
    struct reader results;

    if (response->failed)
        return true;
    if (!rpc_batch_open_results(response->result, client->batch_keys, &results))
        return false;
    for (unsigned i = 0; i < client->batch_keys; i++) {
        if (!rpc_batch_next_result(&results, &part))
            return false;
        if (i == client->batch_index)
            *response = part;
        else if (client->request.method != RPC_GET && rpc_error_of(part.code) != RPC_BAD_REQUEST)
            return false;
    }
    return true;
}
