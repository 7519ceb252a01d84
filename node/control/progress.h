/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how far a change of members has come. */
#pragma once

#include "node/control/announcements.h"
#include "node/control/control.h"
#include "ring/progress.h"

struct progress_report {
    struct epoch_progress content;
    uint64_t wanted_digest; /* of the changes that `content` describes */
    bool is_news;           /* `content` has changed since the loops were last told */
    uint64_t check_ms;      /* the awaited members are not checked again before this time */
};

/* Fills in only the declarations of indexes that wait. A node knows those from its disk, long
 * before its first step. Returns whether any declaration or drop waits. */
bool progress_begin(struct progress_report *state, const struct control *control);
/* Returns the time for the next step, or UINT64_MAX if the report is up to date. */
uint64_t progress_step(struct progress_report *state, const struct control *control,
                       const struct announcement *own);
