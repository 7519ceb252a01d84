/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when a member that was given up returns. */
#pragma once

#include "node/control/control.h"
#include "ring/plan/plan.h"

/* Whether this node was removed, and the members have announced that it may return. */
bool returning_is_invited(const struct control *control);
/* Whether the node at this index of the epoch's `given_up` may be added again now. */
bool returning_may_admit(const struct control *control, unsigned index);
/* `command` and `plan` give up the member at index `absent`. If a member that was given up earlier
 * runs again, and the removal needs its room, this adds its return to both. */
void returning_extend_plan(const struct control *control, unsigned absent,
                           struct plan_command *command, struct plan *plan);
