/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/silence/calls.h"

#include "proto/wire/rpc_whole.h"

#define CONTEXT RPC_OPTION_CONTEXT
#define NAMED   RPC_OPTION_REQUEST_ID
#define RETRIED (RPC_OPTION_REQUEST_ID | RPC_OPTION_RETRY)
#define WAITING (RPC_OPTION_WAIT_MS | RPC_OPTION_VERSION)

const struct key_call key_calls[] = {
    {"get", RPC_GET, .held = HOLDS_VALUE},
    {"get_absent", RPC_GET, .held = HOLDS_NOTHING},
    {"get_context", RPC_GET, .options = CONTEXT},
    {"get_waiting", RPC_GET, .options = WAITING},
    {"put", RPC_PUT, .held = HOLDS_NOTHING},
    {"put_context", RPC_PUT, .options = CONTEXT},
    {"put_overwrite", RPC_PUT, .options = RPC_OPTION_OVERWRITE},
    {"put_overwrite_absent", RPC_PUT, HOLDS_NOTHING, .options = RPC_OPTION_OVERWRITE},
    {"put_lww", RPC_PUT, .options = RPC_OPTION_LWW},
    {"put_durable", RPC_PUT, .options = RPC_OPTION_DW},
    {"put_retried", RPC_PUT, .options = RETRIED},
    {"put_whole", RPC_PUT, HOLDS_NOTHING, .options = RPC_OPTION_WHOLE},
    {"delete", RPC_DELETE, .only_once = true},
    {"delete_absent", RPC_DELETE, HOLDS_NOTHING, .only_once = true},
    {"delete_context", RPC_DELETE, .options = CONTEXT},
    {"delete_absent_context", RPC_DELETE, HOLDS_NOTHING, .options = CONTEXT},
    {"delete_lww", RPC_DELETE, .options = RPC_OPTION_LWW},
    {"delete_set", RPC_DELETE, HOLDS_SET, .only_once = true},
    {"delete_set_context", RPC_DELETE, HOLDS_SET, .options = CONTEXT},
    {"increment", RPC_CHANGE, HOLDS_COUNTER, .only_once = true},
    {"set_add", RPC_CHANGE, .held = HOLDS_SET},
    {"set_add_retried", RPC_CHANGE, HOLDS_SET, .options = RETRIED},
    {"set_remove", RPC_CHANGE, HOLDS_SET, .removes = true, .only_once = true},
    {"set_remove_context", RPC_CHANGE, HOLDS_SET, CONTEXT, .removes = true},
    {"get_many", RPC_GET, .batch = RPC_GET_MANY},
    {"get_many_context", RPC_GET, .options = CONTEXT, .batch = RPC_GET_MANY},
    {"put_many_overwrite", RPC_PUT, .options = RPC_OPTION_OVERWRITE, .batch = RPC_PUT_MANY},
    {"put_many_context", RPC_PUT, .options = CONTEXT, .batch = RPC_PUT_MANY},
    {"delete_many", RPC_DELETE, .batch = RPC_DELETE_MANY, .only_once = true},
    {"delete_many_context", RPC_DELETE, .options = CONTEXT, .batch = RPC_DELETE_MANY},
    {"register_get", RPC_REGISTER_GET, .held = HOLDS_REGISTER},
    {"register_get_waiting", RPC_REGISTER_GET, HOLDS_REGISTER, .options = WAITING},
    {"register_put", RPC_REGISTER_PUT, HOLDS_REGISTER, .options = NAMED},
    {"register_put_without_id", RPC_REGISTER_PUT, HOLDS_REGISTER, .only_once = true},
    {"register_delete", RPC_REGISTER_DELETE, HOLDS_REGISTER, .options = NAMED},
    {"register_touch", RPC_REGISTER_TOUCH, HOLDS_REGISTER, .options = NAMED | RPC_OPTION_TTL_MS},
    {"register_add", RPC_REGISTER_ADD, HOLDS_REGISTER, .options = NAMED},
    {"register_get_many", RPC_REGISTER_GET, HOLDS_REGISTER, .batch = RPC_REGISTER_GET_MANY},
    {"register_put_many", RPC_REGISTER_PUT, HOLDS_REGISTER, NAMED, .batch = RPC_REGISTER_PUT_MANY},
    {"register_delete_many", RPC_REGISTER_DELETE, HOLDS_REGISTER, NAMED,
     .batch = RPC_REGISTER_DELETE_MANY},
    {"list", RPC_LIST, .options = RPC_OPTION_PREFIX},
    {"scan", RPC_SCAN, .options = RPC_OPTION_PREFIX},
    {"follow", RPC_FOLLOW, .options = RPC_OPTION_PREFIX},
    {"drop", RPC_DROP, .options = RPC_OPTION_PREFIX},
};
const unsigned key_call_count = ARRAY_SIZE(key_calls);

struct key_call key_call_storing(enum held held)
{
    static const enum rpc_method methods[] = {[HOLDS_VALUE] = RPC_PUT,
                                              [HOLDS_NOTHING] = RPC_DELETE,
                                              [HOLDS_SET] = RPC_CHANGE,
                                              [HOLDS_COUNTER] = RPC_CHANGE,
                                              [HOLDS_REGISTER] = RPC_REGISTER_PUT};

    return (struct key_call){"storing", methods[held], .held = held};
}

static void pack_value(const struct key_call *call, struct buffer *value)
{
    if (call->options & RPC_OPTION_WHOLE) {
        rpc_whole_pack(&(struct item){.value = bytes_of_string("whole")}, value);
    } else if (call->method != RPC_CHANGE) {
        buffer_append(value, "7", 1); /* register_add needs a number */
    } else if (call->held == HOLDS_COUNTER) {
        pack_map(value, 1);
        pack_entry_uint(value, "add", 1);
    } else {
        pack_map(value, 1);
        pack_entry_array(value, call->removes ? "remove" : "add", 1);
        pack_str(value, "element");
    }
}

/* Turns the request into a batch of one key. A context or an id belongs to that key. */
static void make_batch(struct rpc_request *request, enum rpc_method method, struct buffer *keys)
{
    const bool has_value = rpc_methods[request->method].parameters == RPC_TAKES_VALUE;
    struct rpc_options *options = &request->options;
    struct map_writer map;

    pack_array(keys, 1);
    pack_array(keys, has_value ? 3 : 2);
    pack_bin(keys, request->key);
    if (has_value)
        pack_bin(keys, request->value);
    map = pack_map_open(keys);
    if (options->set & CONTEXT)
        pack_bin(pack_key(&map, "context"), options->context);
    if (options->set & NAMED)
        pack_bin(pack_key(&map, "request_id"),
                 bytes_of(options->request_id.bytes, REQUEST_ID_SIZE));
    pack_map_close(&map);
    options->set &= ~(CONTEXT | NAMED);
    request->method = method;
    request->value = buffer_bytes(keys);
}

void key_call_encode(const struct key_call *call, const struct key_call_arguments *arguments,
                     struct buffer *ret_message)
{
    CLEANUP(buffer_fini) struct buffer value = {0};
    CLEANUP(buffer_fini) struct buffer keys = {0};
    struct rpc_request request = {
        .id = arguments->id,
        .method = call->method,
        .bucket = bytes_of_string("b"),
        .key = arguments->key,
        .change.type = call->held == HOLDS_COUNTER ? DATA_COUNTER : DATA_SET,
        .amount = 1,
        /* Only the options in `set` are sent. */
        .options = {.set = call->options | RPC_OPTION_TIMEOUT_MS,
                    .timeout_ms = arguments->timeout_ms,
                    .deadline_ms = arguments->node_ms + arguments->timeout_ms,
                    .consistency = arguments->level,
                    .context = arguments->context,
                    .prefix = arguments->key,
                    .overwrite = true,
                    .lww = true,
                    .retry = true,
                    .whole = true,
                    .dw = 2,
                    .ttl_ms = 60000,
                    .wait_ms = 100}};

    if (arguments->level != CONSISTENCY_NONE && call->held != HOLDS_REGISTER)
        request.options.set |= RPC_OPTION_CONSISTENCY;
    /* With a deadline, the time for which a request lies unread in the socket counts too. */
    if (rpc_method_is(call->method, RPC_ON_KEY) && !(call->options & WAITING))
        request.options.set |= RPC_OPTION_DEADLINE_MS;
    bytes_store64(request.options.request_id.bytes + 8, arguments->id + 1);
    request_id_stamp(&request.options.request_id, arguments->wall_ms);
    pack_value(call, &value);
    request.value = buffer_bytes(&value);
    if (call->batch)
        make_batch(&request, call->batch, &keys);
    rpc_request_encode(&request, ret_message);
}
