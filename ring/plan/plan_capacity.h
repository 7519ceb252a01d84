/* SPDX-License-Identifier: Apache-2.0
 *
 * The planner's part that concerns disk space. Private to plan.c. */
#pragma once

#include "ring/plan/plan.h"

/* Computes the plan's layouts and each member's room, and adds changes that mark members as full.
 * Writes to `ret_risk` if the data would not fit. Refuses the plan if a new node is too old. */
void plan_place(struct plan *plan, const struct plan_input *input,
                const struct plan_command *command, char ret_risk[static PLAN_TEXT_SIZE]);
