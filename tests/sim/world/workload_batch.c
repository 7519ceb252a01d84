/* SPDX-License-Identifier: Apache-2.0
 *
 * Puts a client's request among other keys of a batch, so that the checkers judge its result
 * like any other. A plain get has further gets around it, and others have elements that the node
 * refuses. Batches with several writes come from the clients that share libshoal. */
#include "proto/base/bits.h"
#include "proto/wire/rpc_batch.h"
#include "proto/wire/rpc_options.h"
#include "tests/sim/world/workload.h"

enum { KEYS_MAX = 12 };

static void pack_own_key(const struct rpc_request *request, uint64_t options, struct buffer *keys)
{
    const bool has_value = rpc_methods[request->method].parameters == RPC_TAKES_VALUE;

    pack_array(keys, 2 + has_value);
    pack_bin(keys, request->key);
    if (has_value)
        pack_bin(keys, request->value);
    pack_map(keys, BITS_COUNT(options));
    rpc_options_encode(&request->options, options, keys);
}

void workload_encode_batch(struct prng *prng, const struct rpc_request *request,
                           struct workload_batch *place, struct buffer *message)
{
    const uint64_t own = (prng_next(prng) & ~RPC_OPTION_TIMEOUT_MS) | RPC_BATCH_KEY_OPTIONS;
    CLEANUP(buffer_fini) struct buffer keys = {0};
    struct rpc_request batch = *request;

    *place = (struct workload_batch){.keys = 1 + (unsigned)prng_below(prng, KEYS_MAX)};
    place->index = (unsigned)prng_below(prng, place->keys);
    pack_array(&keys, place->keys);
    for (unsigned i = 0; i < place->keys; i++) {
        if (i == place->index) {
            pack_own_key(request, request->options.set & own, &keys);
        } else if (request->method == RPC_GET) {
            const struct bytes name = ledger_key_bytes((unsigned)prng_below(prng, LEDGER_KEYS));
            const int key = ledger_key_find(request->bucket, name);

            pack_bin(&keys, name);
            if (key >= 0)
                place->other_gets[key]++;
        } else {
            pack_nil(&keys);
        }
    }
    batch.method = rpc_batch_method(request->method);
    batch.value = buffer_bytes(&keys);
    batch.options.set &= ~own;
    rpc_request_encode(&batch, message);
}

bool workload_open_batch(const struct workload_batch *place, enum rpc_method method,
                         struct rpc_response *response)
{
    struct rpc_response part;
    struct reader results;

    if (response->failed)
        return true;
    if (!rpc_batch_open_results(response->result, place->keys, &results))
        return false;
    for (unsigned i = 0; i < place->keys; i++) {
        if (!rpc_batch_next_result(&results, &part))
            return false;
        if (i == place->index)
            *response = part;
        else if (method != RPC_GET && rpc_error_of(part.code) != RPC_BAD_REQUEST)
            return false;
    }
    return true;
}
