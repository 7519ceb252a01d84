/* SPDX-License-Identifier: Apache-2.0 */
#include "node/listing/changes.h"
#include "node/listing/follow/follow.h"

void listing_init(struct listing *listing, struct replica *replica, struct clients *clients,
                  struct queue *queue)
{
    *listing = (struct listing){.env = replica->env,
                                .cluster = replica->cluster,
                                .peers = replica->peers,
                                .replica = replica,
                                .clients = clients,
                                .queue = queue,
                                .search_ms = UINT64_MAX};
    TAILQ_INIT(&listing->list_reads);
    TAILQ_INIT(&listing->scan_reads);
}

void listing_fini(struct listing *listing)
{
    pages_fini(listing);
    survey_fini(listing);
    gathers_fini(listing);
    follow_fini(listing);
    owner_reads_fini(listing, &listing->list_reads);
    owner_reads_fini(listing, &listing->scan_reads);
    buffer_fini(&listing->ownership.members);
    buffer_fini(&listing->ownership.held);
    object_fini(&listing->object);
}

void listing_question(struct listing *listing, uint64_t link, const struct message *message)
{
    const bool hop = message->flags & MESSAGE_HOP && link & LOCAL_LINK;

    assert(message->kind == MESSAGE_LIST || message->kind == MESSAGE_SCAN ||
           message->kind == MESSAGE_FIND_CHANGES || message->kind == MESSAGE_FOLLOW);
    if (message->kind == MESSAGE_FOLLOW && hop)
        follow_begin(listing, link, message);
    else if (message->kind == MESSAGE_FOLLOW)
        reporting_begin(listing, link, message);
    else if (hop)
        gather_begin(listing, link, message, gather_scope_of(listing, message));
    else if (message->kind == MESSAGE_SCAN)
        scan_read_begin(listing, link, message);
    else if (message->kind == MESSAGE_FIND_CHANGES)
        changes_read_begin(listing, link, message);
    else
        list_read_begin(listing, link, message);
}

void listing_reply(struct listing *listing, const struct call_for *call,
                   const struct message *reply)
{
    struct gather_failure failure;
    struct message checked;

    if (call->kind == CALL_GATHER) {
        gather_reply(listing, call, reply);
        return;
    }
    if (call->kind == CALL_FOLLOW) {
        follow_reply(listing, call, reply);
        return;
    }
    assert(reply); /* links within a node do not break */
    checked = page_check_votes(call->owner, reply, &failure);
    if (call->kind == CALL_SCAN_PAGE)
        scan_page_take(listing, call, &checked);
    else if (call->kind == CALL_PROBE)
        page_take_probe(listing, call, reply);
    else if (call->kind == CALL_LIST_PAGE)
        page_take_slice(listing, call, &checked);
    else if (call->kind == CALL_SETTLE)
        settle_take_get(listing, call, reply->payload);
    else
        page_take_delete(listing, call, reply->payload);
}

uint64_t listing_wake_ms(const struct listing *listing)
{
    const uint64_t reads_ms =
        MIN(listing->search_ms, listing->survey ? listing->survey_ms : UINT64_MAX);

    if (listing->pages.count + listing->gathers.count + listing->rounds.count == 0)
        return reads_ms;
    return MIN(MIN(reads_ms, timers_next_ms(&listing->rounds)),
               MIN(timers_next_ms(&listing->pages), timers_next_ms(&listing->gathers)));
}

void listing_wake(struct listing *listing)
{
    gathers_wake(listing);
    follow_wake(listing);
    pages_wake(listing);
    if (listing->env->now_ms >= listing->search_ms)
        list_reads_wake(listing);
    if (listing->survey && listing->env->now_ms >= listing->survey_ms)
        survey_wake(listing);
}
