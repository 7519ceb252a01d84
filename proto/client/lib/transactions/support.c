/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/transactions/support.h"

#include "proto/client/lib/failure.h"
#include "proto/client/lib/repeats.h"
#include "proto/client/lib/reply.h"

#include <inttypes.h>

static uint64_t limit_of(const msgpack_object *limits, const char *name)
{
    uint64_t limit;

    return unpack_uint(unpack_find(limits, name), UINT64_MAX, &limit) ? limit : UINT64_MAX;
}

void support_note_hello(struct link *link, const msgpack_object *hello)
{
    const msgpack_object *limits = unpack_find(hello, "limits");

    link->transaction_items_max = limit_of(limits, "transaction_items");
    link->transaction_bytes_max = limit_of(limits, "transaction_bytes");
    link->hot_items = unpack_is_true(unpack_find(hello, "hot_items"));
}

/* The refusal becomes final only if no node of 1.0 is found. That may be the node at which the last
 * attempt has failed. */
static void refuse_mark(struct client_turn *turn, struct pending *pending, unsigned index)
{
    pending_clear_reply(pending);
    reply_fail(&pending->reply, rpc_error_text(RPC_REFUSED), REASON_LACKS_FEATURE,
               turn->client->endpoints.at[index].address,
               "the node is too old for a commit with a hot item: upgrade all nodes to Shoal 1.0 "
               "or later");
    pending->reply.may_apply = pending->maybe_applied;
    pending->avoid = -1;
    if (!repeats_try_elsewhere(turn, pending, index))
        dispatch_finish(turn, pending);
}

bool support_admits(struct client_turn *turn, struct pending *pending, struct link *link)
{
    const uint64_t count = transactions_item_count(pending);
    const size_t size = pending->request.value.size;
    unsigned index = 0;

    (void)endpoints_link(&turn->client->endpoints, link->id, &index);
    if (count > link->transaction_items_max) {
        failure_report(turn, pending, (int)index, rpc_error_text(RPC_TOO_LARGE),
                       "the transaction has %" PRIu64 " items, but the limit is %" PRIu64, count,
                       link->transaction_items_max);
    } else if (size > link->transaction_bytes_max) {
        failure_report(turn, pending, (int)index, rpc_error_text(RPC_TOO_LARGE),
                       "the transaction has %zu bytes, but the limit is %" PRIu64, size,
                       link->transaction_bytes_max);
    } else if (pending->has_hot_item && !link->hot_items) {
        refuse_mark(turn, pending, index);
    } else {
        return true;
    }
    return false;
}
