/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests to peers that have no answer yet: their numbers, the bound on what waits for one peer,
 * and who is told of an answer or of its loss. */
#include "node/machine.h"
#include "proto/memory.h"
#include "repair/handoff.h"

enum {
    PEER_CALLS_MAX = 1 << 16,
    PEER_BYTES_MAX = 48 << 20,   /* below what a driver takes for one link */
    REPAIR_BYTES_MAX = 12 << 20, /* read repair leaves room for copies that come home */
    CALL_OVERHEAD = 128,
    CALLS_MAX = 1 << 20,
    CALL_SLOT_BITS = 20,
};

static struct call *call_new(struct node *node)
{
    struct call *call = node->free_call;

    if (call) {
        node->free_call = call->next;
        call->id += UINT64_C(1) << CALL_SLOT_BITS;
    } else {
        if (node->call_count == node->call_capacity) {
            node->call_capacity = MAX(256U, node->call_capacity * 2);
            node->calls = mem_resize(node->calls, node->call_capacity, sizeof(struct call *));
        }
        call = mem_alloc(sizeof(*call));
        call->id = (UINT64_C(1) << CALL_SLOT_BITS) | node->call_count;
        node->calls[node->call_count++] = call;
    }
    node->calls_open++;
    return call;
}

struct call *call_find(const struct node *node, uint64_t id)
{
    uint64_t slot = id & ((UINT64_C(1) << CALL_SLOT_BITS) - 1);
    struct call *call = slot < node->call_count ? node->calls[slot] : NULL;

    return call && call->kind != CALL_FREE && call->id == id ? call : NULL;
}

/* A message larger than the bound may go alone. */
static bool queue_is_full(const struct lane *lane, enum call_kind kind, uint64_t bytes)
{
    uint64_t bytes_max = kind == CALL_REPAIR ? REPAIR_BYTES_MAX : PEER_BYTES_MAX;

    return lane->outstanding >= PEER_CALLS_MAX ||
           (lane->outstanding > 0 && lane->outstanding_bytes + bytes > bytes_max);
}

struct call *lane_call(struct node *node, struct lane *lane, struct call_for what,
                       struct message *message, struct after after)
{
    uint64_t bytes = CALL_OVERHEAD + message->bucket.size + message->key.size +
                     message->object.size + message->payload.size;
    struct call *call;

    if (!lane->greeted || node->calls_open >= CALLS_MAX ||
        (what.kind != CALL_PING && queue_is_full(lane, what.kind, bytes)))
        return NULL;
    call = call_new(node);
    call->kind = what.kind;
    call->bytes = bytes;
    call->lane = lane;
    call->owner = what.owner;
    call->target = what.target;
    call->sent_awake_ms = node->awake_ms;
    call->sent_us = node->now_us;
    call->late_awake_ms =
        node->awake_ms + handoff_timeout_ms(lane->outstanding_bytes + call->bytes);
    call->next = NULL;
    call->previous = lane->last_call;
    if (lane->last_call)
        lane->last_call->next = call;
    else
        lane->first_call = call;
    lane->last_call = call;
    lane->outstanding++;
    lane->outstanding_bytes += bytes;
    message->id = call->id;
    link_send(node, lane->link, message, after);
    return call;
}

/* Background work has a link of its own, so that requests and pings never wait behind it. */
struct call *peer_call(struct node *node, struct peer *peer, struct call_for what,
                       struct message *message, struct after after)
{
    bool bulk = what.kind == CALL_HANDOFF || what.kind == CALL_REPAIR || what.kind == CALL_EXCHANGE;

    if (!peer)
        return NULL;
    return lane_call(node, bulk ? &peer->bulk : &peer->interactive, what, message, after);
}

uint64_t peer_latency_us(const struct node *node, const struct peer *peer)
{
    uint64_t owed_us =
        peer->interactive.first_call ? node->now_us - peer->interactive.first_call->sent_us : 0;

    return MAX(peer->latency.mean_us, owed_us);
}

uint64_t peer_cost(const struct node *node, const struct peer *peer)
{
    return (peer_latency_us(node, peer) + 1) * (peer->interactive.outstanding + 1);
}

void call_end(struct node *node, struct call *call)
{
    struct lane *lane = call->lane;

    assert(call->kind != CALL_FREE);
    if (call->previous)
        call->previous->next = call->next;
    else
        lane->first_call = call->next;
    if (call->next)
        call->next->previous = call->previous;
    else
        lane->last_call = call->previous;
    assert(lane->outstanding > 0);
    lane->outstanding--;
    lane->outstanding_bytes -= call->bytes;
    call->kind = CALL_FREE;
    call->owner = NULL;
    call->previous = NULL;
    call->next = node->free_call;
    node->free_call = call;
    node->calls_open--;
}

void call_abandon(struct call *call)
{
    assert(call->kind != CALL_FREE);
    call->kind = CALL_ABANDONED;
    call->owner = NULL;
}

/* What they do about it may end other calls of the list and begin new ones: so the ids are noted
 * first. */
void calls_tell_down(struct node *node, struct peer *peer)
{
    CLEANUP(mem_freep) uint64_t *ids = mem_alloc(peer->interactive.outstanding * sizeof(*ids));
    unsigned count = 0;

    for (const struct call *call = peer->interactive.first_call; call; call = call->next)
        ids[count++] = call->id;
    assert(count == peer->interactive.outstanding);
    for (unsigned i = 0; i < count; i++) {
        struct call *call = call_find(node, ids[i]);

        if (call &&
            (call->kind == CALL_GET || call->kind == CALL_PUT || call->kind == CALL_FORWARD))
            requests_down(node, &(struct call_for){call->kind, call->owner, call->target});
    }
}

static enum message_kind answer_kind(enum call_kind kind)
{
    switch (kind) {
    case CALL_PING:
        return MESSAGE_PONG;
    case CALL_GET:
        return MESSAGE_READ_REPLY;
    case CALL_PUT:
    case CALL_REPAIR:
    case CALL_HANDOFF:
        return MESSAGE_APPLIED;
    case CALL_FORWARD:
        return MESSAGE_FORWARDED;
    case CALL_LAYOUT:
        return MESSAGE_LAYOUT;
    case CALL_EXCHANGE:
        return MESSAGE_EXCHANGED;
    case CALL_FREE:
    case CALL_ABANDONED:
        break;
    }
    return MESSAGE_KIND_END;
}

bool call_answered(struct node *node, const struct lane *lane, const struct message *message)
{
    struct call *call = call_find(node, message->id);
    struct call_for what;

    if (!call || call->lane != lane)
        return true;
    if (call->kind != CALL_ABANDONED && message->kind != answer_kind(call->kind))
        return false;
    if (message->kind == MESSAGE_READ_REPLY) /* late ones too */
        latency_add(&lane->peer->latency, node->now_us - call->sent_us);
    switch (call->kind) {
    case CALL_GET:
    case CALL_PUT:
    case CALL_FORWARD:
        what = (struct call_for){call->kind, call->owner, call->target};
        call_end(node, call);
        requests_reply(node, &what, message);
        break;
    case CALL_EXCHANGE:
        repair_driver_answer(node, message);
        break;
    case CALL_HANDOFF:
        handoff_reply(node, call, message);
        break;
    case CALL_PING:
        if (lane == &lane->peer->interactive) {
            peer_clock_sample(node, lane->peer, message, call->sent_us / 1000);
            survey_pong(node, lane->peer, message);
        }
        call->lane->pinging = false;
        call_end(node, call);
        break;
    case CALL_LAYOUT:
        call_end(node, call);
        membership_learned(node, message->payload);
        break;
    case CALL_REPAIR:
    case CALL_ABANDONED:
        call_end(node, call);
        break;
    case CALL_FREE:
        assert(false);
        break;
    }
    return true;
}
