/* SPDX-License-Identifier: Apache-2.0
 *
 * Large records that peers read leave one after the other, as their link takes them. What waits is
 * the read, not the record: a hundred answers of 8 MiB would be more than a link may hold, and
 * whatever else goes there would wait behind them. */
#include "node/machine.h"
#include "proto/memory.h"

enum { UNSENT_MAX = 4 << 20 }; /* with more under way, no further one is begun for the link */

bool replica_waits_for_link(struct node *node, struct replica_op *op)
{
    struct link *link = op->link ? map_get(&node->links, op->link) : NULL;

    if (!link || link->unsent < UNSENT_MAX || store_size(node->store, &op->key) <= STORE_LARGE_SIZE)
        return false;
    replica_list_add(&link->waiting, op);
    return true;
}

void replica_count_unsent(struct node *node, struct replica_op *op, uint64_t size)
{
    struct link *link = size > STORE_LARGE_SIZE ? map_get(&node->links, op->link) : NULL;

    if (!link || (link->lane && link->lane->peer->sibling)) /* that has none */
        return;
    op->large = size;
    link->unsent += size;
    node->unsent += size;
}

void replica_link_sent(struct node *node, const struct event *event)
{
    struct link *link = map_get(&node->links, event->from);

    if (!link)
        return;
    assert(link->unsent >= event->write && node->unsent >= event->write);
    link->unsent -= event->write;
    node->unsent -= event->write;
    if (link->unsent < UNSENT_MAX) /* they are looked at again, in their order */
        replica_list_move(&node->starting, &link->waiting);
}

void replica_link_free(struct node *node, struct link *link)
{
    if (!link)
        return;
    for (struct replica_op *op = link->waiting.first; op; op = op->behind)
        op->deadline_ms = 1; /* nobody is there to be answered */
    replica_list_move(&node->starting, &link->waiting);
    node->unsent -= link->unsent;
    mem_free(link);
}
