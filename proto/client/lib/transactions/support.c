/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/transactions/support.h"

#include "proto/client/lib/failure.h"
#include "proto/client/lib/repeats.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/timing.h"

#include <inttypes.h>

/* The failure is that of a newer member of the same cluster, so programs need to know only one. */
static void pass_over_old_node(struct client_turn *turn, struct pending *pending, unsigned index)
{
    pending_clear_reply(pending);
    reply_fail(&pending->reply, rpc_error_text(RPC_REFUSED), REASON_LACKS_FEATURE,
               turn->client->endpoints.at[index].address,
               "the node is too old for transactions: upgrade all nodes to Shoal 0.15 or later");
    if (pending_writes(pending))
        pending->reply.may_apply = pending->maybe_applied;
    if (!repeats_try_elsewhere(turn, pending, index))
        dispatch_finish(turn, pending);
}

bool support_admits(struct client_turn *turn, struct pending *pending, struct link *link)
{
    const uint64_t count = transactions_item_count(pending);
    const size_t size = pending->request.value.size;
    unsigned index = 0;

    (void)endpoints_link(&turn->client->endpoints, link->id, &index);
    if (!link->takes_transactions && pending->clock_waits == 0) {
        /* The node may have been upgraded since its `hello`. A blocking program would never learn
         * that the link has ended, because it reads its sockets only while a request waits. */
        timing_await_ping(turn, pending, link);
    } else if (!link->takes_transactions) {
        pass_over_old_node(turn, pending, index);
    } else if (count > link->transaction_items_max) {
        failure_report(turn, pending, (int)index, rpc_error_text(RPC_TOO_LARGE),
                       "the transaction has %" PRIu64 " items, but the limit is %" PRIu64, count,
                       link->transaction_items_max);
    } else if (size > link->transaction_bytes_max) {
        failure_report(turn, pending, (int)index, rpc_error_text(RPC_TOO_LARGE),
                       "the transaction has %zu bytes, but the limit is %" PRIu64, size,
                       link->transaction_bytes_max);
    } else {
        return true;
    }
    return false;
}
