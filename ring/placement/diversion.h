/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps new partitions away from members whose disks are full. Placement counts weights and zones
 * only. Afterwards, each copy that a full member would have to fetch stays with its old owner, or
 * goes to the member of its region that has the fewest partitions for its weight. */
#pragma once

#include "ring/layout.h"

/* Returns a new reference to `to`, or a copy in which full members get no new partitions unless the
 * zones force it. Both layouts and `full` use the same member indexes. */
struct layout *diversion_layout(const struct layout *from, struct layout *to, const bool *full);
