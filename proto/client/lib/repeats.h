/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a request is sent again after an error or a broken link, and when. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Queues a request for another attempt, after a pause that doubles each time. With `at_once`, the
 * first repeat has no pause. */
void repeats_queue(struct client_turn *turn, struct pending *pending, unsigned index, bool at_once);

/* The nodes cannot tell a repeated increment from a new one. */
bool repeats_might_count_twice(const struct pending *pending);

bool repeats_allowed(const struct client_turn *turn, const struct pending *pending);

/* Whether another node might succeed after this error. For an operator's request, such as a change
 * of members or a repair, a member's refusal is final. Only `not_ready` is retried then, because it
 * may come from a node that is no member. */
bool repeats_others_may_help(const struct pending *pending, enum rpc_error error);

/* Arranges another attempt after a node's error. Returns false if the error is final. */
bool repeats_try_again(struct client_turn *turn, struct pending *pending, unsigned index,
                       struct link *link, enum rpc_error error);

/* Lets a request look for another node, while its reply holds the refusal of this one. Returns
 * false if too many have refused it. */
bool repeats_try_elsewhere(struct client_turn *turn, struct pending *pending, unsigned index);

/* As repeats_try_again, with the errors that mean something else for a register. */
bool repeats_try_register_again(struct client_turn *turn, struct pending *pending, unsigned index,
                                struct link *link, enum rpc_error error, uint64_t after_ms);

/* Repeats a read or a put that a cut-off node has answered, if a fit node is available. Such a node
 * reads old values, and the others do not get its writes. Both attempts of a put have the same id,
 * and so count as one. Other writes are not repeated, because a second copy of an item could
 * outlive a delete. Returns whether the request is repeated. */
bool repeats_ask_fit_node(struct client_turn *turn, struct pending *pending);
