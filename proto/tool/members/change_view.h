/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include "proto/tool/cli/json.h"

void change_print_plan(const json_t *plan);
/* Prints the lines of `shoal status` that concern a change of members. The members are shown in the
 * order that `members` has. */
void change_print_status(const json_t *status, const json_t *members, bool verbose);

/* Returns a new map of what holds up the epoch and needs an operator, such as {"node3": "is away:
 * start it"}. */
json_t *change_obstacles(const json_t *status);
