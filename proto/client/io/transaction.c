/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_transaction.h. */
#include "proto/client/io/handle.h"
#include "proto/client/lib/transactions/requests.h"

static int check_op(const void *shoal, const struct shoal_op *op)
{
    if (op->action != SHOAL_OP_CHECK && handle_is_deciding(shoal, op->bucket, op->key, false))
        return SHOAL_E_OWN_WRITE;
    return handle_refuses_ttl(shoal, op->ttl_ms) ? SHOAL_E_TTL : 0;
}

int shoal_commit_submit(struct shoal *shoal, const struct shoal_commit_request *request,
                        uint64_t *ret_id)
{
    uint64_t id = 0;
    int r;

    if (!shoal)
        return SHOAL_E_ARGUMENT;
    r = transactions_check_ops(request, check_op, shoal);
    if (r)
        return r;
    r = client_submit_commit(&shoal->client, request, shoal_now_us(), &shoal->effects, &id);
    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

int shoal_commit_call(struct shoal *shoal, const struct shoal_commit_request *request,
                      struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = ret_reply ? shoal_commit_submit(shoal, request, &id) : SHOAL_E_ARGUMENT;

    return r ? r : handle_await(shoal, id, ret_reply);
}

int shoal_snapshot_submit(struct shoal *shoal, const struct shoal_snapshot_request *request,
                          uint64_t *ret_id)
{
    uint64_t id = 0;
    const int r = shoal ? client_submit_snapshot(&shoal->client, request, shoal_now_us(),
                                                 &shoal->effects, &id)
                        : SHOAL_E_ARGUMENT;

    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

int shoal_snapshot_call(struct shoal *shoal, const struct shoal_snapshot_request *request,
                        struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    const int r = ret_reply ? shoal_snapshot_submit(shoal, request, &id) : SHOAL_E_ARGUMENT;

    return r ? r : handle_await(shoal, id, ret_reply);
}
