/* SPDX-License-Identifier: Apache-2.0
 *
 * Hands each request and reply of a peer to the module that it concerns. */
#include "node/machine.h"

enum { HOLD_MS = 500, HELD_BYTES_MAX = 16 << 20, LATER_TELL_MS = 20 };

static void dispatch_request(struct node *node, uint64_t link, const struct message *message)
{
    if (message->kind == MESSAGE_APPLY || message->kind == MESSAGE_READ) {
        replica_serve(&node->replica, link, message);
    } else if (message->kind == MESSAGE_FORWARD) {
        requests_begin_forwarded(&node->requests, link, message);
    } else if (message->kind == MESSAGE_LIST) {
        listing_question(&node->listing, link, message);
    } else if (message->kind == MESSAGE_EXCHANGE) {
        anti_entropy_question(&node->background, link, message);
    } else if (message->kind == MESSAGE_PURGE) {
        purging_question(&node->background, link, message);
    } else if (message->kind == MESSAGE_PING) {
        const struct message pong = {.kind = MESSAGE_PONG,
                                     .id = message->id,
                                     .clock_ms = node->env.now_ms,
                                     .wall_ms = node->env.wall_ms,
                                     .payload = repair_status_answer(&node->background, message)};

        peers_send(&node->peers, link, &pong, (struct after){0});
    } else if (message->kind == MESSAGE_LAYOUT_GET) {
        layout_fetch_answer(node, link, message);
    }
}

/* The sender may have entered an epoch with other owners before this loop has. True: the request
 * waits for that epoch. */
static bool hold_for_epoch(struct node *node, uint64_t link, const struct message *request,
                           uint64_t since_ms)
{
    const uint64_t number = cluster_stamp_number(request->epoch);
    const struct epoch *epoch = node->cluster.epoch;
    struct buffer *held = &node->epochs.held;
    struct env *env = &node->env;

    assert(request->epoch != 0);
    if ((epoch && number <= epoch->number) || link & LOCAL_LINK)
        return false;
    if (env->now_ms >= node->epochs.later_told_ms + LATER_TELL_MS) {
        const struct note note = {
            .kind = NOTE_LATER_EPOCH, .id = peers_link_node(&node->peers, link), .epoch = number};

        node->epochs.later_told_ms = env->now_ms;
        note_tell(env->effects, MACHINE_CONTROL, &note, bytes_of(NULL, 0), (struct after){0});
    }
    if (cluster_epoch_for(&node->cluster, request) || env->now_ms >= since_ms + HOLD_MS ||
        held->size > MIN((uint64_t)HELD_BYTES_MAX, env->limits.peer))
        return false;
    buffer_clear(&env->scratch);
    message_encode(request, &env->scratch);
    buffer_append_u64(held, link);
    buffer_append_u64(held, since_ms);
    buffer_append_u32(held, (uint32_t)env->scratch.size);
    buffer_append(held, env->scratch.data, env->scratch.size);
    return true;
}

static void on_request(struct node *node, const struct arrival *arrival, uint64_t since_ms)
{
    const struct message *request = arrival->message;
    struct message foreign;

    if (request->epoch && hold_for_epoch(node, arrival->link, request, since_ms))
        return;
    if (!arrival->from_member) { /* each module refuses what is not of this cluster */
        foreign = *request;
        foreign.cluster_id = 0;
        request = &foreign;
    }
    dispatch_request(node, arrival->link, request);
}

void receive_peer_held(struct node *node)
{
    CLEANUP(buffer_fini) struct buffer held = node->epochs.held;
    struct reader reader = {.rest = buffer_bytes(&held)};

    node->epochs.held = (struct buffer){0};
    while (reader.rest.size > 0) {
        struct message request;
        struct arrival arrival = {.link = reader_u64(&reader), .message = &request};
        const uint64_t since_ms = reader_u64(&reader);
        const uint64_t sender = peers_link_node(&node->peers, arrival.link);

        arrival.from_member = cluster_listens_to(&node->cluster, sender);
        if (message_decode(reader_bytes(&reader, reader_u32(&reader)), &request) && sender)
            on_request(node, &arrival, since_ms);
    }
    assert(!reader.failed);
}

/* A reply, or the news that none will come. */
static void on_call_end(struct node *node, const struct arrival *arrival)
{
    const struct message *reply = arrival->message;

    switch (arrival->call.kind) {
    case CALL_GET:
    case CALL_PUT:
    case CALL_FORWARD:
        if (reply)
            requests_reply(&node->requests, &arrival->call, reply);
        else
            requests_failed(&node->requests, &arrival->call, arrival->outcome);
        break;
    case CALL_EXCHANGE:
        anti_entropy_answer(&node->background, arrival->peer, arrival->call.target, reply);
        break;
    case CALL_OFFER:
    case CALL_HANDOVER:
        handover_reply(&node->background, &arrival->call, reply);
        break;
    case CALL_PURGE:
        purging_answer(&node->background, arrival->call.target, reply);
        break;
    case CALL_HANDOFF:
        hint_delivery_reply(&node->background, arrival->call.owner, reply);
        break;
    case CALL_PAGE:
    case CALL_SCAN:
    case CALL_DROP:
        listing_reply(&node->listing, &arrival->call, reply);
        break;
    case CALL_PING:
        if (reply && !arrival->peer->ignored && arrival->link == arrival->peer->interactive.link)
            repair_status_pong(&node->background, arrival->peer, reply);
        break;
    case CALL_LAYOUT:
        if (reply)
            layout_fetch_learned(node, reply->payload);
        break;
    case CALL_REPAIR:
    case CALL_ABANDONED:
    case CALL_FREE:
        break;
    }
}

static void on_arrival(struct node *node, const struct arrival *arrival)
{
    const enum call_kind call = arrival->call.kind;

    switch (arrival->kind) {
    case ARRIVAL_REQUEST:
        on_request(node, arrival, node->env.now_ms);
        break;
    case ARRIVAL_REPLY:
    case ARRIVAL_LOST:
        on_call_end(node, arrival);
        break;
    case ARRIVAL_DOWN:
        if (call == CALL_GET || call == CALL_PUT || call == CALL_FORWARD)
            requests_down(&node->requests, &arrival->call);
        break;
    case ARRIVAL_GREETED:
        if (arrival->message->flags & MESSAGE_OLDER)
            votes_told_older(&node->replica, arrival->message->name);
        layout_fetch_tick(node);
        break;
    case ARRIVAL_LINK_GONE:
        replica_link_gone(&node->replica, arrival->link);
        repair_status_link_gone(&node->background, arrival->link);
        break;
    case ARRIVAL_FORGOTTEN:
        assert(false);
        break;
    }
}

void receive_peer(struct node *node)
{
    struct arrival arrival;

    while (node->peers.arrival_count > 0 && peers_next(&node->peers, &arrival))
        on_arrival(node, &arrival);
}
