/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of the client machine that sends requests, and decides what becomes of one whose node
 * failed or refused it. */
#pragma once

#include "proto/client/lib/client.h"

/* One call into the machine: what everything below needs. */
struct client_turn {
    struct client *client;
    struct client_effects *effects;
    uint64_t now_us;
};

/* The msgid of what the machine asks for itself: this bit, and the method. */
#define DISPATCH_OWN_MSGID UINT32_C(0x80000000)

void dispatch_emit(struct client_turn *turn, enum client_effect_kind kind, uint64_t link,
                   unsigned attempt);
void dispatch_wake(struct client *client, uint64_t at_us); /* not later than this */

/* Asks something on the machine's own behalf. */
void dispatch_ask(struct client_turn *turn, struct link *link, enum rpc_method method);
void dispatch_write(struct client_turn *turn, struct link *link, const struct rpc_request *request);
void dispatch_pause(struct client_turn *turn, struct pending *pending, uint64_t pause_us);

/* Sends what waits to links that have room; dials where there are none; fails what is hopeless. */
void dispatch_waiting(struct client_turn *turn);

/* The request that awaits the answer with this msgid, which no longer counts as under way on the
 * link. NULL: it has expired. */
struct pending *dispatch_answered(struct client_turn *turn, struct link *link, uint32_t msgid);
/* Ends a request with what the node answered, or has it repeated. */
void dispatch_answer(struct client_turn *turn, struct pending *pending, unsigned index,
                     struct link *link, const struct rpc_response *response);
bool dispatch_may_repeat(const struct client_turn *turn, const struct pending *pending);
/* Its link broke: repeats it, or fails it. */
void dispatch_lost(struct client_turn *turn, struct pending *pending, unsigned index,
                   const char *reason);
/* Its time is over. */
void dispatch_expired(struct client_turn *turn, struct pending *pending);
