/* SPDX-License-Identifier: Apache-2.0
 *
 * The result of a policy that may want a change of members. epochs.c carries it out. */
#pragma once

#include "proto/base/memory.h"
#include "ring/plan/plan.h"

/* A command that an operator could give too, and its plan. */
struct proposal {
    const char *method; /* for the log */
    struct plan_command command;
    struct plan plan;
};

struct decision {
    struct proposal *proposal; /* NULL: no change is wanted. The caller frees it. */
    uint64_t wake_ms;          /* the time for the next step; UINT64_MAX: only news matters */
};

static inline void proposal_freep(struct proposal **proposal)
{
    if (*proposal)
        plan_fini(&(*proposal)->plan);
    mem_free(*proposal);
}
