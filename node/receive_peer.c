/* SPDX-License-Identifier: Apache-2.0
 *
 * Hands each request and reply of a peer to the module that it concerns. */
#include "node/machine.h"

void peers_message(struct node *node, struct link *link, const struct message *message)
{
    struct message reply = {.id = message->id};

    switch (message->kind) {
    case MESSAGE_PING:
        reply.kind = MESSAGE_PONG;
        reply.clock_ms = node->now_ms;
        reply.wall_ms = node->wall_ms;
        reply.payload = survey_answer(node, message);
        link_send(node, link->id, &reply, (struct after){0});
        break;
    case MESSAGE_APPLY:
    case MESSAGE_READ:
        replica_on_message(node, link, message);
        break;
    case MESSAGE_FORWARD:
        requests_forward(node, link, message);
        break;
    case MESSAGE_EXCHANGE:
        repair_driver_question(node, link, message);
        break;
    case MESSAGE_LAYOUT_GET:
        reply.kind = MESSAGE_LAYOUT;
        buffer_clear(&node->scratch);
        if (node->layout)
            layout_encode(node->layout, &node->scratch);
        reply.payload = buffer_bytes(&node->scratch);
        link_send(node, link->id, &reply, (struct after){0});
        break;
    case MESSAGE_PONG:
    case MESSAGE_APPLIED:
    case MESSAGE_READ_REPLY:
    case MESSAGE_FORWARDED:
    case MESSAGE_LAYOUT:
    case MESSAGE_EXCHANGED:
        if (link->lane && !call_answered(node, link->lane, message))
            link_refuse(node, link, "it answered with a message of another kind");
        break;
    case MESSAGE_HELLO:
    case MESSAGE_REFUSED:
    case MESSAGE_KIND_END:
        break; /* a second one says nothing new */
    }
}

void call_fail(struct node *node, struct call *call, unsigned outcome)
{
    const struct call_for what = {call->kind, call->owner, call->target};

    switch (call->kind) {
    case CALL_GET:
    case CALL_PUT:
    case CALL_FORWARD:
        call_end(node, call);
        requests_failed(node, &what, outcome);
        break;
    case CALL_EXCHANGE:
        repair_driver_answer(node, NULL);
        break;
    case CALL_HANDOFF:
        handoff_failed(node, call);
        break;
    case CALL_PING:
        call->lane->pinging = false;
        call_end(node, call);
        break;
    case CALL_REPAIR:
    case CALL_LAYOUT:
    case CALL_ABANDONED:
        call_end(node, call);
        break;
    case CALL_FREE:
        assert(false);
        break;
    }
}
