/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes fair shares by water-filling. A slot is one copy of one partition. Nodes get slots in
 * proportion to their weights, but no node gets two copies of a partition, and no zone more than
 * its limit. The excess goes to the others, again by weight. */
#pragma once

#include "ring/placement/placement.h"

__extension__ typedef unsigned __int128 uint128; /* for intermediate products */

enum { SHARE_BITS = 20 }; /* shares are fixed-point: slots << SHARE_BITS */

/* The least limit of owners per zone with which every partition finds its owners. */
unsigned water_fill_zone_limit(const struct placement_input *input);

/* `ret_shares`: a share per node, rounded down. */
void water_fill_shares(const struct placement_input *input, unsigned zone_limit,
                       uint64_t *ret_shares);

/* Rounds the shares to whole slots, which add up to the total and respect both limits. A placement
 * with these loads exists, so the matching always succeeds. */
void water_fill_targets(const struct placement_input *input, unsigned zone_limit,
                        const uint64_t *shares, uint32_t *ret_targets);
