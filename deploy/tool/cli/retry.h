/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a long job outlast a restart or an overload: decides whether a failed request is repeated.
 */
#pragma once

#include "deploy/tool/cli/tool.h"
#include "deploy/tool/commands/key_limits.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/route.h"

enum { RETRY_PAUSE_US = 200 * 1000 }; /* before each repetition */

struct patience {          /* There is one for each job. It begins as zeroes. */
    bool reached;          /* some node has answered */
    bool may_have_applied; /* a request of retry_call failed, and may have changed keys */
    uint64_t told_us;
};

bool retry_is_worth_waiting(const struct shoal_reply *reply); /* of a request that has failed */
/* Call it with each reply. `*failing_us` belongs to the request, and begins as 0. */
bool retry_repeats(struct patience *patience, const struct tool *tool,
                   const struct shoal_reply *reply, uint64_t *failing_us);

/* As shoal_call, but repeats the request. */
MUST_CHECK int retry_call(struct patience *patience, const struct tool *tool,
                          const struct shoal_request *request, struct shoal_reply *ret_reply);
/* Asks a node for the cluster's limits. False: the cause was printed on standard error. */
MUST_CHECK bool retry_ask_limits(struct patience *patience, const struct tool *tool,
                                 struct key_limits *ret_limits);
/* The same for its layout. The caller zeroes the route before, and ends it with route_fini. */
MUST_CHECK bool retry_ask_layout(struct patience *patience, const struct tool *tool,
                                 struct route *ret_route);
