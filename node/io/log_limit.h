/* SPDX-License-Identifier: Apache-2.0
 *
 * The rate limit of the log, which log.h describes. This file does no I/O and reads no clock. */
#pragma once

#include "node/base/effect.h"

enum { LOG_CLASSES_MAX = 64, LOG_WINDOW_MS = 10000, LOG_LINES_MAX = 200 };

struct log_class {
    uint64_t name; /* hash of the event's name and code; 0: unused */
    /* `since_ms` is the time at which the class's current window of LOG_WINDOW_MS began. */
    uint64_t since_ms;
    uint32_t lines;      /* lines written in the current window */
    uint32_t suppressed; /* lines dropped since the last one that was written */
};

/* A zeroed struct is ready for use. When the table is full, a new class replaces the oldest. */
struct log_limit {
    struct log_class classes[LOG_CLASSES_MAX];
};

/* Returns true if the line may be written. In that case, *ret_suppressed is the number of lines of
 * its class that were dropped just before it. */
MUST_CHECK bool log_limit_pass(struct log_limit *limit, enum log_level level, struct bytes text,
                               uint64_t now_ms, uint32_t *ret_suppressed);
