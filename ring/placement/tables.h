/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills the tables of a layout. Placement runs once for each region, and gives that region's
 * columns. Called by layout.c. */
#pragma once

#include "ring/layout.h"

/* Sets the numbers of columns, of the layout and of each region, from these members. */
void tables_measure(struct layout *layout, const struct layout_member *members);

/* Uses the encoded `owners`, if given. Otherwise each region reuses its columns from a known layout
 * with the same placement input, or else stays close to `known.at[0]`. */
void tables_fill(struct layout *layout, struct layouts_known known, struct bytes owners);
