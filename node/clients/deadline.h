/* SPDX-License-Identifier: Apache-2.0
 *
 * The deadline of a client's request, whether that is a single one, a page or a transaction. */
#pragma once

#include "proto/wire/rpc_options.h"

/* The time that the request has spent in the socket (`waited_ms`) counts only if it writes, because
 * a late read is harmless. A client's own `deadline_ms` includes that time already. */
static inline uint64_t deadline_of(const struct rpc_options *options, uint64_t now_ms,
                                   uint32_t timeout_ms, bool writes, uint64_t waited_ms)
{
    if (options->deadline_ms)
        return MIN(now_ms + timeout_ms, options->deadline_ms);
    return now_ms + timeout_ms - (writes ? MIN(waited_ms, (uint64_t)timeout_ms) : 0);
}

/* The error for a request whose time is over before it begins. A client that has set `deadline_ms`
 * may have misjudged this node's clock, so it gets `not_ready` and tries again. */
static inline enum rpc_error deadline_error(const struct rpc_options *options)
{
    return options->deadline_ms ? RPC_NOT_READY : RPC_TIMEOUT;
}
