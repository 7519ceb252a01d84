/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers requests into batches, and gives each request its part of the batch's answer. A batch
 * grows at the end of its link's output, until another message is written there or the driver sends
 * it. The rest of the client machine still treats each key as a request of its own. */
#pragma once

#include "proto/client/lib/dispatch.h"

/* The msgid of a batch has these bits, and a serial number in the others. */
constexpr uint32_t GATHER_MSGID = DISPATCH_OWN_MSGID | UINT32_C(1) << 30;

/* Returns a ready link to the node whose output ends with a batch that has room, or NULL. */
struct link *gather_open_link(const struct endpoints *endpoints, unsigned index);
/* Whether the link's output ends with a batch that has room, and is for this request's method and
 * bucket. */
bool gather_may_join(const struct link *link, const struct pending *pending);
/* Works like dispatch_write, but adds the request to a batch. The request is sent alone if it is
 * large. A batch is answered when its slowest key is, so each `few_id` gets batches of its own. */
void gather_write(struct client_turn *turn, struct link *link, const struct rpc_request *request,
                  uint64_t few_id);
/* Takes the answer to a batch. If it is malformed, the link gets a `refusal`. */
void gather_answer(struct client_turn *turn, unsigned index, struct link *link,
                   const struct rpc_response *response);
