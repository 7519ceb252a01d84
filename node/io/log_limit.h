/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which lines of the log are left out (log.h has the rule). Pure: the time is given. */
#pragma once

#include "node/base/effect.h"

enum { LOG_CLASSES_MAX = 64, LOG_WINDOW_MS = 10000, LOG_LINES_MAX = 200 };

struct log_class {
    uint64_t name; /* hash of the event's name and code; 0: unused */
    uint64_t since_ms;
    uint32_t lines;      /* in this window */
    uint32_t suppressed; /* since the last line that was written */
};

/* All zeroes is a valid start. Past LOG_CLASSES_MAX classes the oldest is forgotten. */
struct log_limit {
    struct log_class classes[LOG_CLASSES_MAX];
};

/* True: write the line; *ret_suppressed is how many of its class were left out before it. */
MUST_CHECK bool log_limit_pass(struct log_limit *limit, enum log_level level, struct bytes text,
                               uint64_t now_ms, uint32_t *ret_suppressed);
