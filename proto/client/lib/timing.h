/* SPDX-License-Identifier: Apache-2.0
 *
 * Sets the times that a write carries: its deadline and the time of its submission, both on the
 * receiving node's clock, and the lww timestamp that it must exceed. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Whether the next attempt changes something, and so must not be applied after its deadline. */
bool timing_has_deadline(const struct pending *pending);
#include "proto/msgpack/tree.h"

constexpr uint32_t TIMING_MSGID = DISPATCH_OWN_MSGID | 1U << 8 | RPC_PING;

/* Asks the node for its clock, unless such a request is under way already. */
void timing_ask(struct client_turn *turn, struct link *link);
/* Samples the clocks in `answer`, the result of a hello or a ping that was sent at `asked_us`. */
void timing_note_clocks(const struct client_turn *turn, struct link *link,
                        const msgpack_object *answer, uint64_t asked_us);
/* Handles the answer to timing_ask, and resumes the writes that have waited for it. */
void timing_answer(struct client_turn *turn, struct link *link,
                   const struct rpc_response *response);

/* Pauses a write until the node has reported its clock again, if the estimate of that clock is too
 * imprecise for the time that is left. Returns false if the write should be sent now. */
bool timing_postpones(struct client_turn *turn, struct pending *pending, struct link *link);
/* Sets the times of a write for an attempt on this link. */
void timing_set_options(struct client_turn *turn, struct pending *pending, struct link *link);
/* Sets the deadline of a read for an attempt on this link. If the estimate of the node's clock is
 * too imprecise, the read is sent at once without a deadline. */
void timing_set_read_deadline(struct client_turn *turn, struct pending *pending, struct link *link);
/* Whether the request's deadline is so near that a node's `not_ready` may only mean that it has
 * passed. */
bool timing_came_late(const struct client_turn *turn, const struct pending *pending,
                      const struct link *link);
/* Records the lww timestamp in a write's answer, so that later writes exceed it. */
void timing_note_timestamp(struct client *client, const struct pending *pending,
                           uint64_t timestamp_us);

/* Call it after an error. If the token has exceeded its rate limit, it pauses the request for the
 * time that the node has named, and returns true. The refused attempt is not counted then. */
bool timing_await_rate_limit(struct client_turn *turn, struct pending *pending);
