/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the overwrites and deletes of one key take effect in the order of their submission, however
 * fast they come. They wait in a line, and one at a time has the turn. ../ORDER.md explains the
 * rule, which is the same in all four libraries.
 *
 * libshoal also puts other puts and deletes into the line if they have to wait for a link, because
 * the queue might reverse them. They are never left out, and pass the turn on once they are sent.
 */
#pragma once

#include "proto/client/lib/dispatch.h"

/* Whether a new put or delete joins the line even if a link has room for it. */
static inline bool write_order_applies(const struct rpc_request *write)
{
    return (write->options.overwrite || write->method == RPC_DELETE) &&
           !write->options.context.data && !write->options.lww;
}

/* Adds a new request to its key's line, and pauses it until it has the turn. */
void write_order_join(struct client_turn *turn, struct pending *pending);
/* Whether a write whose caller has left must be sent all the same. It must if it covers an
 * overtaken write whose caller still waits, because that one would fail without it. */
bool write_order_is_needed(struct client *client, const struct pending *pending);
/* Call it when a request in a line has ended, or has been sent and does not keep the turn. It may
 * end other requests of that line. */
void write_order_leave(struct client_turn *turn, struct pending *pending);
