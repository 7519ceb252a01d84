/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes fair shares by water-filling. A slot is one copy of one partition. Nodes get slots in
 * proportion to their weights, but no node gets two copies of a partition, and no zone more than
 * its limit. The excess goes to the others, again by weight. */
#pragma once

#include "ring/placement/placement.h"

enum { SHARE_BITS = 20 }; /* shares are fixed-point: slots << SHARE_BITS */

/* Returns the lowest limit on replicas per zone that still lets each partition have all its
 * owners. */
unsigned water_fill_zone_limit(const struct placement_input *input);

/* Computes each node's share, rounded down. */
void water_fill_shares(const struct placement_input *input, unsigned zone_limit,
                       uint64_t *ret_shares);

/* Rounds the shares to whole slots, which add up to the total and respect the node and zone limits.
 * A placement with these loads exists, so the matching always succeeds. */
void water_fill_targets(const struct placement_input *input, unsigned zone_limit,
                        const uint64_t *shares, uint32_t *ret_targets);
