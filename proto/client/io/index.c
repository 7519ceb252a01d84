/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_index.h. */
#include "proto/client/io/handle.h"

int shoal_query_submit(struct shoal *shoal, const struct shoal_query_request *request,
                       uint64_t *ret_id)
{
    uint64_t id = 0;
    const int r =
        shoal ? client_submit_query(&shoal->client, request, shoal_now_us(), &shoal->effects, &id)
              : SHOAL_E_ARGUMENT;

    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

int shoal_query_call(struct shoal *shoal, const struct shoal_query_request *request,
                     struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = ret_reply ? shoal_query_submit(shoal, request, &id) : SHOAL_E_ARGUMENT;

    return r ? r : handle_await(shoal, id, ret_reply);
}

int shoal_index_submit(struct shoal *shoal, const struct shoal_index_request *request,
                       uint64_t *ret_id)
{
    uint64_t id = 0;
    const int r =
        shoal ? client_submit_index(&shoal->client, request, shoal_now_us(), &shoal->effects, &id)
              : SHOAL_E_ARGUMENT;

    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

static int ask_once(struct shoal *shoal, const struct shoal_index_request *request,
                    struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = shoal_index_submit(shoal, request, &id);

    return r ? r : handle_await(shoal, id, ret_reply);
}

int shoal_index_call(struct shoal *shoal, const struct shoal_index_request *request,
                     bool *ret_changed, struct shoal_reply *ret_reply)
{
    struct shoal_index_request own;
    bool changed = false;
    uint64_t end_us;
    int r = ret_reply ? indexes_copy_sized(request, &own, sizeof(own)) : SHOAL_E_ARGUMENT;

    if (r)
        return r;
    end_us = shoal_now_us() + (uint64_t)(own.wait_ms ? own.wait_ms : INDEXES_WAIT_MS) * 1000;
    own.size = sizeof(own);
    own.wait_ms = 0;
    r = ask_once(shoal, &own, ret_reply);
    while (r == 0 && !ret_reply->failed && !shoal_index_is_done(ret_reply)) {
        changed = true;
        if (shoal_now_us() >= end_us)
            break;
        shoal_reply_fini(ret_reply);
        r = handle_step_until(shoal, MIN(shoal_now_us() + INDEXES_PAUSE_US, end_us));
        if (r == 0)
            r = ask_once(shoal, &own, ret_reply);
    }
    if (r == 0 && !shoal_index_is_done(ret_reply))
        indexes_give_up(ret_reply, changed);
    if (ret_changed)
        *ret_changed = changed;
    return r;
}
