/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills the tables of a layout. Placement runs once for each region, and gives that region's
 * columns. Called by layout.c. */
#pragma once

#include "ring/layout.h"

/* Sets the numbers of columns, of the layout and of each region, from these members. */
void tables_measure(struct layout *layout, const struct layout_member *members);

/* Takes the encoded `owners`, if there are any. Otherwise a region keeps its columns of a known
 * layout in which placement had the same input, or stays close to those of `known.at[0]`. */
void tables_fill(struct layout *layout, struct layouts_known known, struct bytes owners);
