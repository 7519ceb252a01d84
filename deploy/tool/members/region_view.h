/* SPDX-License-Identifier: Apache-2.0
 *
 * Regions as text. A cluster that has only the default region shows none of this. */
#pragma once

#include "deploy/tool/cli/json.h"

/* Whether one of these members, of a status or a plan, is in another region than the default one.
 */
bool region_is_shown(const json_t *members);
/* The members by name; if regions are shown, by region first. A new array. */
json_t *region_sorted(const json_t *members);
/* Prints the column of a table, if regions are shown. NULL: its heading. */
void region_print_cell(bool shown, const json_t *member);
/* The region of the member with this name, if no member there answers; else NULL. */
const char *region_away_with(const json_t *status, const char *name);
void region_print_status(const json_t *status);
