/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"
#include "proto/base/memory.h"
#include "proto/msgpack/tree.h"
#include "tests/unit/support/node_rig.h"

#include <stdio.h>

void node_rig_key(const struct node_rig *rig, const unsigned *machines, unsigned count,
                  unsigned salt, char ret_key[static NODE_RIG_KEY_SIZE])
{
    const struct layout *layout = rig->machines[0].node->cluster.layout;

    for (unsigned i = 0;; i++) {
        struct preflist list;
        bool fits = true;
        uint64_t position;

        (void)snprintf(ret_key, NODE_RIG_KEY_SIZE, "k%u-%u", salt, i);
        position = ring_position(layout->parameters.ring_seed, bytes_of_string("b"),
                                 bytes_of_string(ret_key));
        layout_preflist(layout, 0, layout_partition(layout, position), &list);
        for (unsigned m = 0; m < count; m++)
            fits &= layout->members[list.member[m]].id == node_rig_id(machines[m]);
        if (fits)
            return;
    }
}

static uint32_t ask(struct node_rig *rig, unsigned machine, struct rpc_request *request,
                    const struct rpc_options *options)
{
    CLEANUP(buffer_fini) struct buffer bytes = {0};
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = NODE_RIG_CLIENT + rig->asker};

    assert(rig->requests + 1 < NODE_RIG_ANSWERS);
    request->id = ++rig->requests;
    request->bucket = bytes_of_string("b");
    rpc_options_default(&request->options);
    if (options)
        request->options = *options;
    rpc_request_encode(request, &bytes);
    event.bytes = buffer_bytes(&bytes);
    node_rig_feed(rig, machine, &event);
    return request->id;
}

uint32_t node_rig_get(struct node_rig *rig, unsigned machine, const char *key,
                      const struct rpc_options *options)
{
    struct rpc_request request = {.method = RPC_GET, .key = bytes_of_string(key)};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_put(struct node_rig *rig, unsigned machine, const char *key, struct bytes value,
                      const struct rpc_options *options)
{
    struct rpc_request request = {.method = RPC_PUT, .key = bytes_of_string(key), .value = value};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_delete(struct node_rig *rig, unsigned machine, const char *key,
                         const struct rpc_options *options)
{
    struct rpc_request request = {.method = RPC_DELETE, .key = bytes_of_string(key)};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_put_register(struct node_rig *rig, unsigned machine, const char *key,
                               struct bytes value)
{
    struct rpc_request request = {
        .method = RPC_REGISTER_PUT, .key = bytes_of_string(key), .value = value};

    return ask(rig, machine, &request, NULL);
}

uint32_t node_rig_put_lease(struct node_rig *rig, unsigned machine, const char *key,
                            uint64_t ttl_ms)
{
    struct rpc_request request = {
        .method = RPC_REGISTER_PUT, .key = bytes_of_string(key), .value = bytes_of_string("1")};

    return ask(rig, machine, &request,
               &(struct rpc_options){.set = RPC_OPTION_TTL_MS, .ttl_ms = ttl_ms});
}

uint32_t node_rig_command(struct node_rig *rig, unsigned machine, enum rpc_method method,
                          struct bytes parameter, const struct rpc_options *options)
{
    struct rpc_request request = {.method = method, .value = parameter};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_ask(struct node_rig *rig, unsigned machine, enum rpc_method method,
                      const struct rpc_options *options)
{
    struct rpc_request request = {.method = method, .key = bytes_of_string("k")};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_batch(struct node_rig *rig, unsigned machine, enum rpc_method method,
                        struct bytes keys, const struct rpc_options *options)
{
    struct rpc_request request = {.method = method, .value = keys};

    return ask(rig, machine, &request, options);
}

uint32_t node_rig_status(struct node_rig *rig, unsigned machine)
{
    return node_rig_ask(rig, machine, RPC_STATUS, NULL);
}

static struct rpc_response response_of(struct node_rig *rig, uint32_t request)
{
    struct rpc_response response = {0};
    struct node_rig_answer *answer = &rig->answers[request];

    assert(answer->count <= 1); /* exactly once */
    if (answer->count > 0) {
        int r = rpc_response_decode(buffer_bytes(&answer->bytes), &response);

        assert(r == 0);
    }
    return response;
}

const char *node_rig_code(struct node_rig *rig, uint32_t request)
{
    struct rpc_response response = response_of(rig, request);

    if (rig->answers[request].count == 0)
        return NULL;
    return response.failed ? rpc_error_text(rpc_error_of(response.code)) : "";
}

int64_t node_rig_number(struct node_rig *rig, uint32_t request, const char *key, const char *inner)
{
    struct rpc_response response = response_of(rig, request);
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    const msgpack_object *at;

    if (!response.result.data || !unpack(&unpacked, response.result, &scan_answer))
        return -1;
    at = unpack_find(&unpacked.root, key);
    if (at && inner)
        at = unpack_find(at, inner);
    if (!at)
        return -1;
    if (at->type == MSGPACK_OBJECT_BOOLEAN)
        return at->via.boolean;
    return at->type == MSGPACK_OBJECT_POSITIVE_INTEGER ? (int64_t)at->via.u64 : -1;
}

int node_rig_values(struct node_rig *rig, uint32_t request)
{
    struct rpc_response response = response_of(rig, request);
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    const msgpack_object *values;

    if (!response.result.data || response.failed ||
        !unpack(&unpacked, response.result, &scan_answer))
        return -1;
    values = unpack_find(&unpacked.root, "values");
    return values && values->type == MSGPACK_OBJECT_ARRAY ? (int)values->via.array.size : -1;
}

struct bytes node_rig_bytes(struct node_rig *rig, uint32_t request, const char *key)
{
    struct rpc_response response = response_of(rig, request);
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    const msgpack_object *field;
    struct bytes bytes = {0};

    if (!response.result.data || response.failed ||
        !unpack(&unpacked, response.result, &scan_answer))
        return bytes;
    field = unpack_find(&unpacked.root, key);
    return field && unpack_bytes(field, &bytes) ? bytes : bytes_of(NULL, 0);
}

struct bytes node_rig_context(struct node_rig *rig, uint32_t request)
{
    return node_rig_bytes(rig, request, "context");
}

void node_rig_take(struct node_rig *rig, struct bytes bytes)
{
    struct rpc_response response;
    int r = rpc_response_decode(bytes, &response);
    struct node_rig_answer *answer;

    assert(r == 0 && response.id < NODE_RIG_ANSWERS);
    answer = &rig->answers[response.id];
    answer->count++;
    answer->at_ms = rig->now_ms;
    buffer_clear(&answer->bytes);
    buffer_append(&answer->bytes, bytes.data, bytes.size);
}
