/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/private.h"

void listing_init(struct listing *listing, struct replica *replica, struct clients *clients)
{
    *listing = (struct listing){.env = replica->env,
                                .cluster = replica->cluster,
                                .peers = replica->peers,
                                .replica = replica,
                                .clients = clients};
}

void listing_fini(struct listing *listing)
{
    pages_fini(listing);
    gathers_fini(listing);
    scans_fini(listing);
    object_fini(&listing->object);
}

void listing_question(struct listing *listing, uint64_t link, const struct message *message)
{
    assert(message->kind == MESSAGE_LIST);
    if (message->flags & MESSAGE_HOP && link & LOCAL_LINK)
        gather_begin(listing, link, message);
    else
        scan_begin(listing, link, message);
}

void listing_reply(struct listing *listing, const struct call_for *call,
                   const struct message *reply)
{
    if (call->kind == CALL_SCAN) {
        gather_reply(listing, call, reply);
        return;
    }
    assert(reply); /* links within a node do not break */
    if (call->kind == CALL_PAGE)
        page_take_slice(listing, call->owner, reply);
    else
        page_take_delete(listing, call, reply->payload);
}

uint64_t listing_wake_ms(const struct listing *listing)
{
    return MIN(timers_next_ms(&listing->pages), timers_next_ms(&listing->gathers));
}

void listing_wake(struct listing *listing)
{
    gathers_wake(listing);
    pages_wake(listing);
}
