/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the link for a request, and dials the nodes that it would have preferred. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Returns the best link for a request, by the rule of FAILOVER.md, "Choosing a node". A
 * request that holds a refusal goes to no node that has refused it. Returns NULL if no link is
 * ready, or if the request should wait briefly for a better one. */
struct link *pick_link(struct client_turn *turn, struct pending *pending);
/* Returns false if pick_link would send the request to an unfit node now. If the request would
 * have to wait for a link, this returns `may_wait`. */
bool pick_finds_fit(struct client_turn *turn, struct pending *pending, bool may_wait);
/* Returns whether a node that has not refused this request is likely to be ready soon. Dials such a
 * node if necessary. */
bool pick_expects_another(struct client_turn *turn, const struct pending *pending);
/* Dials the node, unless it has an idle link, is being dialled, or has failed recently. */
void pick_dial(struct client_turn *turn, unsigned index);
/* Dials a few nodes. It is called when no link is ready. */
void pick_dial_some(struct client_turn *turn);
