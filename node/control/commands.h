/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans and begins changes of members, for operators and for nodes that join or return. */
#pragma once

#include "node/base/loop_message.h"
#include "node/control/control.h"
#include "ring/plan/plan.h"

/* A member waits this long before it adds a joining node, so that nodes that start together join in
 * one change. */
enum { JOINERS_MS = 1000 };

struct command_times {
    /* After a cancel, the times of the next and of the last check for new nodes that have died. */
    uint64_t cancel_ms, cancel_until_ms;
    uint64_t join_log_ms; /* no further refused join is logged until then */
    uint64_t joiners_ms;  /* when to add the nodes that ask to join; 0: none does */
    uint64_t admit_ms;    /* the earliest time at which the next returning node is added */
};

void control_command(struct control *control, unsigned machine, const struct note *note,
                     struct bytes bytes);

void control_want_plan(struct control *control, const char *method,
                       const struct plan_command *command, const struct plan *plan);
void control_add_joiners(struct control *control);
void control_admit_returned(struct control *control);
void control_finish_cancel(struct control *control);
