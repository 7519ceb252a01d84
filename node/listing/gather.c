/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives merge.h for one slice. It runs in the loop that has the slice's partition, because only
 * that loop has links to the owners' loops. */
#include "node/listing/merge.h"
#include "node/listing/private.h"
#include "proto/base/memory.h"
#include "proto/wire/rpc_options.h"

#include <stdio.h>

struct gather {
    struct timer timer;
    uint64_t link, call, deadline_ms;
    uint64_t charged;    /* in env->request_bytes */
    struct epoch *epoch; /* held, so that it cannot end before this work does */
    unsigned partition;
    bool one_bucket;
    struct buffer question;
    struct merge merge;
    struct gather_owner {
        const struct layout_member *member;
        struct call *call;
        const char *trouble; /* why it has given no slice so far */
    } owners[LAYOUT_OWNERS_MAX];
};

/* By id: the members' indexes may have changed since the gather began. NULL: it is not known. */
static struct peer *peer_of_owner(const struct listing *listing, const struct gather *gather,
                                  const struct layout_member *member)
{
    const int index = layout_find(listing->cluster->layout, member->id);

    if (member->id == listing->env->config.node_id)
        return loop_for(listing->peers, gather->partition);
    return index < 0 ? NULL
                     : peer_for_partition(listing->peers, (unsigned)index, gather->partition);
}

/* An owner that was slow still owes that answer, so the next slices do not wait for it again. */
static uint64_t cost_of(const struct listing *listing, const struct peer *peer)
{
    if (!peer_usable(peer))
        return UINT64_MAX;
    if (peer->local)
        return 2 * (uint64_t)(listing->list_reads != NULL);
    return 1 + 2 * (uint64_t)peer->bulk.outstanding + ((uint64_t)peer->behind << 32);
}

static void rank_owners(const struct listing *listing, struct gather *gather,
                        const struct layout *layout)
{
    const uint16_t *row = layout_region_owners(layout, listing->cluster->region, gather->partition);
    uint64_t costs[LAYOUT_OWNERS_MAX];

    assert(gather->merge.owner_count <= ARRAY_SIZE(gather->owners));
    for (unsigned i = 0; i < gather->merge.owner_count; i++) {
        const struct layout_member *member = &layout->members[row[i]];
        const uint64_t cost = cost_of(listing, peer_of_owner(listing, gather, member));
        unsigned at = i;

        for (; at > 0 && costs[at - 1] > cost; at--) {
            costs[at] = costs[at - 1];
            gather->owners[at] = gather->owners[at - 1];
        }
        costs[at] = cost;
        gather->owners[at].member = member;
    }
}

const char *gather_trouble(uint32_t outcome)
{
    switch (outcome) {
    case MESSAGE_DONE:
        return "sent a malformed answer";
    case MESSAGE_ABSENT:
        return "is catching up";
    case MESSAGE_STALE:
        return "is in another epoch";
    case MESSAGE_OVERLOADED:
        return "is overloaded";
    case MESSAGE_DISK_FAILED:
        return "has a failed disk";
    case MESSAGE_UNREADABLE:
        return "cannot read a record (its status names damaged keys)";
    default:
        return "is not serving";
    }
}

static void ask_owner(struct listing *listing, struct gather *gather, unsigned index)
{
    struct gather_owner *owner = &gather->owners[index];
    struct peer *peer = peer_of_owner(listing, gather, owner->member);
    struct message message = {.kind = MESSAGE_LIST, .payload = buffer_bytes(&gather->question)};

    assert(!owner->call);
    cluster_stamp(gather->epoch, &message);
    if (!peer_usable(peer)) {
        owner->trouble = "is down";
    } else if (!peer_serves(peer, MESSAGE_LIST)) {
        owner->trouble = "runs a version that cannot list (upgrade it)";
    } else {
        owner->call =
            peers_call(listing->peers, peer, (struct call_for){CALL_LIST_READ, gather, index},
                       &message, (struct after){0});
        owner->trouble = owner->call ? "has not answered" : "is overloaded";
    }
    if (!owner->call)
        merge_answer(&gather->merge, index, bytes_of(NULL, 0));
}

static void gather_free(struct listing *listing, struct gather *gather)
{
    for (unsigned i = 0; i < gather->merge.owner_count; i++)
        if (gather->owners[i].call)
            call_abandon(gather->owners[i].call);
    assert(listing->env->request_bytes >= gather->charged);
    listing->env->request_bytes -= gather->charged;
    timers_cancel(&listing->gathers, &gather->timer);
    epoch_free(gather->epoch);
    merge_fini(&gather->merge);
    buffer_fini(&gather->question);
    mem_free(gather);
}

static void finish_gather(struct listing *listing, struct gather *gather,
                          enum message_outcome outcome, struct bytes payload)
{
    const struct message reply = {
        .kind = MESSAGE_LISTED, .id = gather->call, .outcome = outcome, .payload = payload};

    assert(gather->link & LOCAL_LINK);
    peers_send(listing->peers, gather->link, &reply, (struct after){0});
    gather_free(listing, gather);
}

static void fail_gather(struct listing *listing, struct gather *gather,
                        const struct rpc_refusal *why)
{
    assert(why->error != RPC_OK);
    finish_gather(listing, gather, MESSAGE_NOT_READY, bytes_of(why, sizeof(*why)));
}

void gather_name_owner(struct rpc_refusal *why, const char *name, const char *trouble)
{
    const size_t size = strlen(why->message);

    (void)snprintf(why->message + size, sizeof(why->message) - size, "%c %s %s",
                   strchr(why->message, ':') ? ',' : ':', name, trouble);
    text_make_readable(why->message, strlen(why->message)); /* a name may be cut off */
    if (strcmp(trouble, gather_trouble(MESSAGE_UNREADABLE)) == 0)
        why->reason = REASON_DAMAGED;
}

static void fail_gather_quorum(struct listing *listing, struct gather *gather, enum rpc_error error)
{
    struct rpc_refusal why = {0};

    assert(merge_state(&gather->merge) != MERGE_DONE);
    (void)rpc_refuse(&why, error, "r=%u is not met in partition %u", gather->merge.needed,
                     gather->partition);
    for (unsigned i = 0; i < gather->merge.owner_count; i++) {
        const struct gather_owner *owner = &gather->owners[i];

        if (gather->merge.owners[i] == MERGE_REFUSED || (owner->call && error == RPC_TIMEOUT))
            gather_name_owner(&why, owner->member->name, owner->trouble);
    }
    fail_gather(listing, gather, &why);
}

void gather_refuse_oversized(struct rpc_refusal *why, struct bytes key)
{
    (void)rpc_refuse(why, RPC_TOO_LARGE,
                     "the siblings of a key are too many or too large (over 4,096, or 32 MiB); "
                     "resolve them. The key: %s",
                     key.size > 0 ? rpc_quote(key).text
                                  : "ask for one bucket at a time to see its name");
}

static void send_merged(struct listing *listing, struct gather *gather)
{
    CLEANUP(buffer_fini) struct buffer slice = {0};
    struct slice_record oversized;
    struct rpc_refusal why = {0};

    if (merge_result(&gather->merge, &slice, &oversized)) {
        finish_gather(listing, gather, MESSAGE_DONE, buffer_bytes(&slice));
        return;
    }
    /* Without a bucket, the key may be one that the client's token must not see. */
    gather_refuse_oversized(&why, gather->one_bucket ? oversized.key : bytes_of(NULL, 0));
    fail_gather(listing, gather, &why);
}

static void advance_gather(struct listing *listing, struct gather *gather)
{
    for (int index; (index = merge_next_owner(&gather->merge)) >= 0;)
        ask_owner(listing, gather, (unsigned)index);
    if (merge_state(&gather->merge) == MERGE_DONE) {
        send_merged(listing, gather);
    } else if (merge_state(&gather->merge) == MERGE_FAILED) {
        fail_gather_quorum(listing, gather, RPC_UNAVAILABLE);
    } else if (listing->env->now_ms >= gather->deadline_ms) {
        fail_gather_quorum(listing, gather, RPC_TIMEOUT);
    } else {
        timers_set(&listing->gathers, &gather->timer,
                   MIN(gather->deadline_ms, listing->env->now_ms + HEDGE_MS));
    }
}

void gather_begin(struct listing *listing, uint64_t link, const struct message *message)
{
    const struct layout *layout = listing->cluster->layout;
    struct gather *gather = mem_alloc(sizeof(*gather));
    struct slice_query query;
    const bool decoded = slice_query_decode(message->payload, &query);

    assert(decoded); /* page.c has made it */
    gather->link = link;
    gather->call = message->id;
    if (listing->env->phase != NODE_SERVING || !cluster_region_serves(listing->cluster)) {
        fail_gather(listing, gather,
                    &(struct rpc_refusal){.error = RPC_NOT_READY,
                                          .message = "this node is not serving; use another"});
        return;
    }
    gather->deadline_ms = listing->env->now_ms + message->timeout_ms;
    gather->epoch = epoch_ref(listing->cluster->epoch);
    gather->partition = layout_partition(layout, query.first);
    gather->one_bucket = query.bucket.size > 0;
    gather->merge.first = query.first;
    gather->merge.registers = query.registers;
    gather->merge.owner_count = layout->regions[listing->cluster->region].owner_count;
    gather->merge.needed =
        MIN((unsigned)rpc_quorum_of(query.r, gather->merge.owner_count), gather->merge.owner_count);
    buffer_append(&gather->question, message->payload.data, message->payload.size);
    rank_owners(listing, gather, layout);
    advance_gather(listing, gather);
}

void gather_reply(struct listing *listing, const struct call_for *call, const struct message *reply)
{
    struct gather *gather = call->owner;
    struct gather_owner *owner = &gather->owners[call->target];
    const struct bytes slice =
        reply && reply->outcome == MESSAGE_DONE ? reply->payload : bytes_of(NULL, 0);

    assert(call->kind == CALL_LIST_READ);
    assert(owner->call);
    owner->call = NULL;
    owner->trouble = reply ? gather_trouble(reply->outcome) : "is down";
    gather->charged += slice.size;
    listing->env->request_bytes += slice.size;
    merge_answer(&gather->merge, call->target, slice);
    advance_gather(listing, gather);
}

void gathers_wake(struct listing *listing)
{
    for (struct timer *timer; (timer = timers_pop(&listing->gathers, listing->env->now_ms));) {
        struct gather *gather = CONTAINER_OF(timer, struct gather, timer);

        merge_hedge(&gather->merge);
        advance_gather(listing, gather);
    }
}

void gathers_fini(struct listing *listing)
{
    for (struct timer *timer; (timer = timers_pop(&listing->gathers, UINT64_MAX));)
        gather_free(listing, CONTAINER_OF(timer, struct gather, timer));
    timers_fini(&listing->gathers);
}
