/* SPDX-License-Identifier: Apache-2.0
 *
 * Regions as text. A cluster that has only the default region shows none of this. */
#pragma once

#include "proto/tool/cli/json.h"

/* Whether regions are worth showing, because one of the members is in another region than the
 * default one. `members` comes from a status or a plan. */
bool region_is_shown(const json_t *members);
/* Returns a new array of the members, sorted by region and then by name. */
json_t *region_sorted(const json_t *members);
/* Prints the member's cell in the column of regions, if that is shown. With NULL for the member, it
 * prints the heading. */
void region_print_cell(bool shown, const json_t *member);
/* Returns the region of the member `name` if no member of that region answers, and otherwise
 * NULL. */
const char *region_away_with(const json_t *status, const char *name);
void region_print_status(const json_t *status);
