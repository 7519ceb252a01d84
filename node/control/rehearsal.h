/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks in advance that the other members have room for a lost one. */
#pragma once

#include "node/control/control.h"
#include "ring/progress.h"

struct rehearsal {
    struct shortfall shortfall;
    bool is_news;    /* `shortfall` has changed since the loops were last told */
    unsigned next;   /* the index of the member whose loss is planned next */
    uint64_t due_ms; /* the earliest time for that plan */
};

/* Returns the time for the next step, or UINT64_MAX if there is nothing to plan. */
uint64_t rehearsal_step(struct rehearsal *state, const struct control *control);
