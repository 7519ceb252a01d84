/* SPDX-License-Identifier: Apache-2.0
 *
 * Hands each request and reply of a peer to the module that it concerns. */
#include "node/machine.h"

static void on_request(struct node *node, uint64_t link, const struct message *message)
{
    if (message->kind == MESSAGE_APPLY || message->kind == MESSAGE_READ) {
        replica_serve(&node->replica, link, message);
    } else if (message->kind == MESSAGE_FORWARD) {
        requests_begin_forwarded(&node->requests, link, message);
    } else if (message->kind == MESSAGE_EXCHANGE) {
        anti_entropy_question(&node->background, link, message);
    } else if (message->kind == MESSAGE_PING) {
        const struct message pong = {.kind = MESSAGE_PONG,
                                     .id = message->id,
                                     .clock_ms = node->env.now_ms,
                                     .wall_ms = node->env.wall_ms,
                                     .payload = survey_answer(&node->background, message)};

        peers_send(&node->peers, link, &pong, (struct after){0});
    } else if (message->kind == MESSAGE_LAYOUT_GET) {
        joining_answer(node, link, message);
    }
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
        anti_entropy_answer(&node->background, arrival->peer, reply);
        break;
    case CALL_HANDOFF:
        hint_delivery_reply(&node->background, arrival->call.owner, reply);
        break;
    case CALL_PING:
        if (reply && arrival->link == arrival->peer->interactive.link)
            survey_pong(&node->background, arrival->peer, reply);
        break;
    case CALL_LAYOUT:
        if (reply)
            joining_learned(node, reply->payload);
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
        on_request(node, arrival->link, arrival->message);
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
        joining_tick(node);
        break;
    case ARRIVAL_LINK_GONE:
        replica_link_gone(&node->replica, arrival->link);
        survey_link_gone(&node->background, arrival->link);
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
