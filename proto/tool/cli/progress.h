/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a long job is, on standard error: a bar that is redrawn on a terminal, one line at the
 * end otherwise. */
#pragma once

#include "proto/base/base.h"

struct progress {
    const char *what; /* the label of the bar, such as "loading" */
    uint64_t total;   /* the amount of work at which the bar is full, or 0 if unknown */
    uint64_t begun_us, shown_us;
    /* The amount of work done and the time when the bar was first shown. */
    uint64_t first_done, first_us;
    bool terminal, quiet;
};

enum { DURATION_SIZE = 48 };
/* Formats a duration, such as "3 min 5 s". */
const char *tool_duration(long long ms, char text[static DURATION_SIZE]);

void progress_begin(struct progress *progress, const char *what, uint64_t total, uint64_t now_us);
/* Redraws the bar to show that `done` of the total is finished. `count` is the number shown beside
 * the bar. */
void progress_show(struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us);
void progress_end(struct progress *progress, uint64_t count, uint64_t now_us);
