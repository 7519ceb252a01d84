/* SPDX-License-Identifier: Apache-2.0
 *
 * Fills a layout's tables `owners` and `order`, by running placement once for each region. */
#pragma once

#include "ring/layout.h"

/* Computes the width of both tables, and each region's columns in them. */
void tables_measure(struct layout *layout, const struct layout_member *members);

/* Fills both tables, with `owners` if given. Otherwise a region copies its owners from a known
 * layout with the same members, weights and zones, or else rebalances those of `known.at[0]`. */
void tables_fill(struct layout *layout, struct layouts_known known, struct bytes owners);
