/* SPDX-License-Identifier: Apache-2.0
 *
 * How far a long job is, on standard error: a bar that is redrawn on a terminal, one line at the
 * end otherwise. */
#pragma once

#include "proto/base/base.h"

struct progress {
    const char *what; /* "loading" */
    uint64_t total;   /* of what the bar shows; 0: not known */
    uint64_t begun_us, shown_us;
    uint64_t first_done, first_us; /* when the bar was first shown */
    bool terminal, quiet;
};

enum { DURATION_SIZE = 48 };
const char *tool_duration(long long ms, char text[static DURATION_SIZE]); /* "3 min 5 s" */

void progress_begin(struct progress *progress, const char *what, uint64_t total, uint64_t now_us);
/* `done` of the total; `count` is the number shown beside the bar. */
void progress_show(struct progress *progress, uint64_t done, uint64_t count, uint64_t now_us);
void progress_end(struct progress *progress, uint64_t count, uint64_t now_us);
