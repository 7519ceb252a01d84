/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a client has itself caused the failure of its request for a key
 * (node/clients/blame.h). Another node or loop may have coordinated the request, so the decision
 * uses only the request and its answer. */
#include "node/requests/private.h"
#include "proto/msgpack/read.h"

/* Whether the error has the detail `after_ms`, with which a register refuses an old id. */
static bool asks_for_newer_id(struct bytes answer)
{
    struct rpc_response response;
    struct reader details;
    struct packed map;
    struct bytes name, value;

    if (rpc_response_decode(answer, &response) != 0)
        return false;
    details = (struct reader){.rest = response.result};
    if (!packed_next(&details, &map) || map.type != PACKED_MAP)
        return false;
    while (packed_bytes(&details, &name) && packed_take(&details, &scan_answer, &value)) {
        if (bytes_equal(name, bytes_of_string("after_ms")))
            return true;
    }
    return false;
}

/* The id comes from a wrong clock, or the write was repeated too late. */
static bool has_old_id(const struct requests *requests, const struct request *request,
                       enum rpc_error code, struct bytes answer)
{
    if (code != RPC_STALE && code != RPC_UNKNOWN)
        return false;
    if (rpc_method_is(request->method, RPC_ON_REGISTER))
        return asks_for_newer_id(answer);
    return code == RPC_UNKNOWN && request->options.retry &&
           request_id_unix_ms(&request->options.request_id) + requests->env->config.purge_delay_ms <
               requests->env->wall_ms;
}

bool request_is_excused(const struct requests *requests, const struct request *request,
                        enum rpc_error code, struct bytes answer)
{
    const uint64_t begun_ms = request->begun_us / 1000;

    assert(code != RPC_OK);
    return blame_options_are_hasty(&request->options,
                                   begun_ms - MIN(begun_ms, request->answer.unread_ms)) ||
           has_old_id(requests, request, code, answer);
}
