/* SPDX-License-Identifier: Apache-2.0
 *
 * Gathers the attempts of requests into batches, and hands each its part of the answer. A batch
 * grows at the end of its link's output, until something else is written there or the driver sends
 * it. For the rest of the machine each key stays a request of its own. */
#pragma once

#include "proto/client/lib/dispatch.h"

#define GATHER_MSGID (DISPATCH_OWN_MSGID | UINT32_C(1) << 30) /* and a serial number */

/* Returns a ready link to the node whose output ends with a batch that has room, or NULL. */
struct link *gather_open_link(const struct endpoints *endpoints, unsigned index);
/* As dispatch_write. The request goes alone if it is large, or if the node is too old. */
void gather_write(struct client_turn *turn, struct link *link, const struct rpc_request *request);
/* Takes the answer to a batch. If it is malformed, the link gets a `refusal`. */
void gather_answer(struct client_turn *turn, unsigned index, struct link *link,
                   const struct rpc_response *response);
