/* SPDX-License-Identifier: Apache-2.0 */
#include "node/machine.h"

/* One batch a tick at most, and none while the budget is booked further ahead. */
void background_scrub(struct node *node)
{
    uint64_t bytes;

    if (node->phase != NODE_SERVING || node->disk_failed || node->now_ms < node->scrub_ms)
        return;
    bytes = store_scrub(node->store, budget_bytes(&node->budget), node->effects);
    if (bytes > 0)
        node->scrub_ms = node->now_ms + budget_spend(&node->budget, node->now_ms, 1, bytes);
}
