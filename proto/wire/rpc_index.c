/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/rpc_index.h"

#include "proto/wire/rpc_options.h"

int rpc_index_decode(const struct rpc_request *request, struct declared_index *ret_index,
                     struct rpc_refusal *ret_refusal)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct reader reader = {.rest = request->value};
    struct packed list, field;

    if (!packed_next(&reader, &list) || list.type != PACKED_ARRAY || list.number == 0) {
        return rpc_refuse(ret_refusal, RPC_BAD_REQUEST,
                          "an index needs an array of one to three fields, such as "
                          "[\"status\", \"created\"]");
    }
    for (uint64_t i = 0; i < list.number; i++) {
        const char *fault;

        if (!packed_next(&reader, &field) || !packed_is_bytes(&field))
            return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "a field must be a string");
        fault = index_fields_add(&fields, field.bytes);
        if (fault)
            return rpc_refuse(ret_refusal, RPC_BAD_REQUEST, "%s; got '%s'", fault,
                              rpc_quote(field.bytes).text);
    }
    *ret_index = declared_index_of(request->bucket, buffer_bytes(&fields));
    return 0;
}

void rpc_index_answer(const struct rpc_request *request, bool is_done, struct buffer *answer)
{
    rpc_answer_begin(answer, request->id);
    pack_map(answer, 1);
    pack_entry_bool(answer, request->method == RPC_DROP_INDEX ? "dropped" : "declared", is_done);
}
