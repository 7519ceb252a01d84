/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the link for a request, and dials the nodes that it would have preferred. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* The best link by the rule of client-protocol.md, "Choosing a node". A request that holds a
 * refusal goes to no node that has refused it. NULL: no link is ready, or the request waits briefly
 * for a better one. */
struct link *pick_link(struct client_turn *turn, struct pending *pending);
/* False: the request would go to an unfit node. */
bool pick_finds_fit(struct client_turn *turn, struct pending *pending);
/* Whether a node that has not refused this request is likely to be ready soon; dials one. */
bool pick_expects_another(struct client_turn *turn, const struct pending *pending);
/* Dials the node, unless it has an idle link, is being dialled, or has failed recently. */
void pick_dial(struct client_turn *turn, unsigned index);
/* No link is ready: dials a few nodes. */
void pick_dial_some(struct client_turn *turn);
