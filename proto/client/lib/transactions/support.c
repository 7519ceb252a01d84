/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/transactions/support.h"

#include "proto/client/lib/failure.h"

#include <inttypes.h>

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
    } else {
        return true;
    }
    return false;
}
