/* SPDX-License-Identifier: Apache-2.0
 *
 * Fair shares: slots (a slot is one copy of one partition) in proportion to weight, but no node
 * more than one copy of a partition and no zone more than its limit; what is cut off goes to the
 * others, again in proportion to weight. */
#pragma once

#include "ring/placement/placement.h"

__extension__ typedef unsigned __int128 uint128; /* for intermediate products */

enum { SHARE_BITS = 20 }; /* shares are fixed-point: slots << SHARE_BITS */

/* The least limit of owners per zone with which every partition finds its owners. */
unsigned water_fill_zone_limit(const struct placement_input *input);

/* `ret_shares`: a share per node, rounded down. */
void water_fill_shares(const struct placement_input *input, unsigned zone_limit,
                       uint64_t *ret_shares);

/* `ret_targets`: whole slots per node, whose sum is exactly what is to be placed and which pass
 * neither limit. That such a placement exists is what makes the matching always succeed. */
void water_fill_targets(const struct placement_input *input, unsigned zone_limit,
                        const uint64_t *shares, uint32_t *ret_targets);
