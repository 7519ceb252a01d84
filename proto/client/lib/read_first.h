/* SPDX-License-Identifier: Apache-2.0
 *
 * A put with `overwrite` and a delete without a context replace what the node finds when it carries
 * them out. An attempt that arrives late would then remove newer values. So the client reads the
 * context itself, and every attempt carries that context. The caller gets the results
 * that the node's own read would give. The read has the write's consistency level. If it fails,
 * so does the write, because the old values would stay beside the new one.
 *
 * A delete with an empty or read-only context (pending.h) makes the same read, and ends with it. */
#pragma once

#include "proto/client/lib/endpoint.h"
#include "proto/client/lib/pending.h"

/* Decides before the first attempt, which goes to `link`, whether this request reads first. */
void read_first_decide(struct pending *pending, const struct link *link);
/* Whether the read before this write asks only for the sizes of the values. */
static inline bool read_first_is_head(const struct rpc_request *write)
{
    return !(request_deletes_nothing(write) && (write->options.set & RPC_OPTION_RETURN_BODY) &&
             write->options.return_body);
}

/* Returns the get that is sent before the write, to read the key's context. */
struct rpc_request read_first_request(const struct pending *pending);
/* Handles the outcome of that get, which is in `pending->reply`. Returns true if the write must
 * be sent now. Returns false if it has ended, and
 * `pending->reply` is its final reply. `copies` is the number of owners of each key, or 0 if that
 * is unknown. */
bool read_first_continue(struct pending *pending, uint64_t layout, unsigned copies);
