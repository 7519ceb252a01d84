/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of the client machine that sends requests, and takes their answers. If a node fails or
 * refuses a request, repeats.h decides whether it is sent again, and failure.h words the error. */
#pragma once

#include "proto/client/lib/client.h"

/* The arguments that all functions need during one call into the machine. */
struct client_turn {
    struct client *client;
    struct client_effects *effects;
    uint64_t now_us;
};

/* The machine's own requests have this bit in their msgid, together with the method. */
constexpr uint32_t DISPATCH_OWN_MSGID = 0x80000000;

void dispatch_emit(struct client_turn *turn, enum client_effect_kind kind, uint64_t link,
                   unsigned attempt);
void dispatch_wake(struct client *client, uint64_t at_us); /* wakes the machine by `at_us` */

/* Sends a request that the machine needs for itself, such as a ping, and that has no parameters. */
void dispatch_ask(struct client_turn *turn, struct link *link, enum rpc_method method);
void dispatch_write(struct client_turn *turn, struct link *link, const struct rpc_request *request);
void dispatch_pause(struct client_turn *turn, struct pending *pending, uint64_t pause_us);

/* Sends waiting requests on links that have room, and dials nodes if there are no such links. Fails
 * the requests if no node can be reached. */
void dispatch_waiting(struct client_turn *turn);

/* Finds the request that awaits the answer with this msgid, and stops counting it as under way on
 * the link. Returns NULL if the request has expired. */
struct pending *dispatch_claim_request(struct client_turn *turn, struct link *link, uint32_t msgid);
/* Ends a request with what the node answered, or has it repeated. */
void dispatch_answer(struct client_turn *turn, struct pending *pending, unsigned index,
                     struct link *link, const struct rpc_response *response);
/* Repeats or fails a request whose link has broken. */
void dispatch_lost(struct client_turn *turn, struct pending *pending, unsigned index,
                   const char *reason);
/* Ends a request with the reply that it holds. */
void dispatch_finish(struct client_turn *turn, struct pending *pending);
/* Ends a request that was never sent, with the reply that the caller has filled in. */
void dispatch_end_unsent(struct client_turn *turn, struct pending *pending);
/* Fails a request whose time is over. */
void dispatch_expired(struct client_turn *turn, struct pending *pending);
