/* SPDX-License-Identifier: Apache-2.0
 *
 * The planner's part that concerns disk space. Private to plan.c. */
#pragma once

#include "ring/plan/plan.h"

/* Sets `from` and `to` for the plan's changes, and the room of each member. Adds the changes that
 * mark members as full. Writes to `ret_risk` if the command makes a move too large, and to the
 * plan's refusal if a new node cannot take part. */
void plan_place(struct plan *plan, const struct plan_input *input,
                const struct plan_command *command, char ret_risk[static PLAN_TEXT_SIZE]);
