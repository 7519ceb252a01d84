/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the owners after a change of members, so that little data moves. A fresh matching ignores
 * who has the data now, and moves up to twice the minimum with many nodes or uneven zones.
 * Rebalancing begins with the present owners, and moves a copy only if its owner is gone, its zone
 * is too full, its owner is above its cap, or a new or changed node is below its share. */
#pragma once

#include "ring/placement/matching.h"

/* Replaces the owners in `matching` by ones close to the previous owners, `input->before`. Where
 * zones leave little choice, a node may stay slightly above its cap. */
void rebalance(struct matching *matching, const uint64_t *shares);
