/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/gates.h"

#include "proto/client/lib/queue.h"

bool gates_admit(struct client *client, struct pending *pending)
{
    if (pending->gate == 0 || pending->admitted)
        return true;
    pending->admitted = client->gates[pending->gate] < CLIENT_REGISTER_WRITES_MAX;
    client->gates[pending->gate] += pending->admitted;
    return pending->admitted;
}

/* Returns the oldest or the newest paused write that waits to be counted in this entry of `gates`,
 * or NULL. */
static struct pending *find_at_gate(struct pending_table *table, uint16_t gate, bool newest)
{
    struct pending *at = pending_at(table, newest ? table->paused.last : table->paused.first);

    while (at && (at->gate != gate || at->admitted))
        at = pending_at(table, newest ? at->previous : at->next);
    return at;
}

void gates_admit_next(struct client_turn *turn, uint16_t gate)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *next;

    if (turn->client->gates[gate]-- < CLIENT_REGISTER_WRITES_MAX)
        return;
    next = find_at_gate(table, gate, false);
    if (next && queue_is_overdue(turn, next, table->paused.count))
        next = find_at_gate(table, gate, true);
    if (next && gates_admit(turn->client, next))
        pending_move(table, next, PENDING_WAITING);
}
