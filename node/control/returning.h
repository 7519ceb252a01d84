/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes back a member that was given up. */
#pragma once

#include "node/control/control.h"
#include "ring/plan/plan.h"

/* Whether this node was removed, and the members have announced that it may return. */
bool control_told_to_return(const struct control *control);
void control_begin_return(struct control *control);
void control_admit_returned(struct control *control);
/* `command` and `plan` give up the member at index `absent`. If a member that was given up earlier
 * runs again, and the removal needs its room, this adds its return to both. */
void control_plan_with_returned(const struct control *control, unsigned absent,
                                struct plan_command *command, struct plan *plan);
