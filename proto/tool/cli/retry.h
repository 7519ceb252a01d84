/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a long job outlast a restart or an overload: decides whether a failed request is repeated.
 */
#pragma once

#include "proto/client/lib/reply.h"
#include "proto/client/lib/route.h"
#include "proto/tool/cli/tool.h"
#include "proto/tool/commands/key_limits.h"

enum { RETRY_PAUSE_US = 200 * 1000 }; /* the pause before each repetition */

struct patience {          /* The state that all requests of one job share. It begins as zeroes. */
    bool reached;          /* some node has answered */
    bool may_have_applied; /* a request of retry_call failed, and may have changed keys */
    bool incomplete; /* a page was taken that may lack registers, and the cause has been printed */
    uint64_t told_us;
    uint64_t incomplete_us; /* when the first such page arrived */
};

/* Whether the cause of this failure may pass, so that a later attempt can succeed. */
bool retry_is_worth_waiting(const struct shoal_reply *reply);
/* Returns whether to repeat the request. Call it with each reply. The caller keeps one
 * `*failing_us` for each request, initially 0, in which this function notes when the failures
 * began.
 *
 * A page that may lack registers is repeated too, but only for a few seconds in the whole job. */
bool retry_repeats(struct patience *patience, const struct tool *tool,
                   const struct shoal_reply *reply, uint64_t *failing_us);

/* Works like shoal_call, but repeats a failed request as long as retry_repeats allows. */
MUST_CHECK int retry_call(struct patience *patience, const struct tool *tool,
                          const struct shoal_request *request, struct shoal_reply *ret_reply);
/* Returns a node's hello, which the caller owns. On failure, it prints the cause on standard error
 * and returns NULL. */
json_t *retry_ask_hello(struct patience *patience, const struct tool *tool);
/* Asks for the cluster's limits in the same way, and returns false on failure. */
MUST_CHECK bool retry_ask_limits(struct patience *patience, const struct tool *tool,
                                 struct key_limits *ret_limits);
/* Asks for the cluster's layout in the same way. The caller zeroes `*ret_route` first, and frees it
 * with route_fini. */
MUST_CHECK bool retry_ask_layout(struct patience *patience, const struct tool *tool,
                                 struct route *ret_route);
