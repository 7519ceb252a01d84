/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a long job outlast a restart or an overload: decides whether a failed request is repeated.
 */
#pragma once

#include "proto/client/tool/tool.h"

enum { PATIENCE_PAUSE_US = 200 * 1000 }; /* before each repetition */

struct patience { /* of a job; all zeroes at first */
    bool reached; /* some node has answered */
    uint64_t told_us;
};

/* Call it with each reply. `*failing_us` belongs to the request, and begins as 0. */
bool patience_repeats(struct patience *patience, const struct tool *tool,
                      const struct shoal_reply *reply, uint64_t *failing_us);
