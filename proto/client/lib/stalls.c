/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/stalls.h"

enum { DOUBLINGS_MAX = 5 };

/* A request that waits for a change has that wait added to its timeout. Without a node, it keeps
 * only the timeout, so that its caller learns of the outage. If a node answers in time, the caller
 * sees no change, and asks again. The waits of locks are hidden, and have nobody to tell. */
static void end_waits(struct pending_table *table, uint64_t now_us)
{
    for (unsigned i = 0; i < table->capacity; i++) {
        struct pending *pending = &table->at[i];

        if ((pending->state == PENDING_WAITING || pending->state == PENDING_PAUSED) &&
            pending->waits && !pending->hidden && pending->wait_until_us > now_us) {
            pending->deadline_us -= pending->wait_until_us - now_us;
            pending->wait_until_us = now_us;
        }
    }
}

void stalls_note(struct client *client, struct endpoint *endpoint, bool has_accepted)
{
    /* Behind a forwarded port, the addresses that the members advertise are silent for ever. */
    if (!client->stall_us || !(has_accepted || endpoint->seed))
        return;
    endpoint->stalls++;
    endpoint->stalled_for = MAX(endpoint->addresses, 1U);
    endpoint->retry_us = MIN(endpoint->retry_us, endpoint->failed_us + ENDPOINT_BACKOFF_US_MIN);
    end_waits(&client->pending, endpoint->failed_us);
}

bool stalls_may_end(const struct client *client)
{
    for (unsigned i = 0; i < client->endpoints.count; i++) {
        if (client->endpoints.at[i].stalled_for > 0)
            return true;
    }
    return false;
}

uint64_t stalls_extra_us(const struct client *client, const struct endpoint *endpoint)
{
    const unsigned rounds = endpoint->stalls / MAX(endpoint->addresses, 1U);

    if (rounds < ENDPOINT_ROUNDS || client->regions.count > 1)
        return 0;
    for (unsigned i = 0; i < client->endpoints.count; i++) {
        const struct endpoint *other = &client->endpoints.at[i];

        if (other != endpoint && other->links && other->failures == 0)
            return 0;
    }
    return MIN((uint64_t)CLIENT_GREET_US << MIN(rounds, DOUBLINGS_MAX), client->stall_us / 2);
}

bool stalls_keep_link(const struct client *client, const struct link *link)
{
    if (!client->stall_us || link->under_way == 0)
        return false;
    for (unsigned i = 0; i < client->pending.capacity; i++) {
        const struct pending *pending = &client->pending.at[i];
        const bool increments = pending->request.change.counts && pending_sends_write(pending);

        if (pending->state == PENDING_SENT && pending->link == link->id && !increments &&
            pending->request.method != RPC_DROP)
            return false;
    }
    return true;
}
