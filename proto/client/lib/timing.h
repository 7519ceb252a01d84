/* SPDX-License-Identifier: Apache-2.0
 *
 * The times that a write carries: its deadline and its submission on the node's own clock,
 * and the lww timestamp that it must exceed. Nodes that do not tell their clock know
 * none of these options. */
#pragma once

#include "proto/client/lib/dispatch.h"
#include "proto/msgpack/tree.h"

#define TIMING_MSGID (DISPATCH_OWN_MSGID | 1U << 8 | RPC_PING)

/* Asks the node for its clock, unless that question is open already. */
void timing_ask(struct client_turn *turn, struct link *link);
/* Samples the clocks in `answer`, the result of a hello or a ping that was sent at `asked_us`. */
void timing_note_clocks(const struct client_turn *turn, struct link *link,
                        const msgpack_object *answer, uint64_t asked_us);
/* Takes the answer, and resumes the writes that waited for it. */
void timing_answer(struct client_turn *turn, struct link *link,
                   const struct rpc_response *response);

/* Pauses a write until the node has told its clock again, if the clock is known too vaguely for the
 * time that is left. False: send it now. */
bool timing_postpones(struct client_turn *turn, struct pending *pending, struct link *link);
/* Sets the options for an attempt on this link. */
void timing_set_options(struct client_turn *turn, struct pending *pending, struct link *link);
/* The same for a read. If the clock is too vague, a read goes without a deadline and does not wait.
 */
void timing_set_read_deadline(struct client_turn *turn, struct pending *pending, struct link *link);
/* Whether a node that says `not_ready` may only have found the request's deadline passed. */
bool timing_came_late(const struct client_turn *turn, const struct pending *pending,
                      const struct link *link);
/* A write was answered with this lww timestamp. */
void timing_note_timestamp(struct client *client, const struct pending *pending,
                           uint64_t timestamp_us);

/* After an error. True: the token is past its rate, so the request waits for the time that the node
 * has named. That counts as no attempt. */
bool timing_await_turn(struct client_turn *turn, struct pending *pending);
