/* SPDX-License-Identifier: Apache-2.0
 *
 * Chooses the owners of every partition: a greedy matching by cost, which is completed along
 * augmenting paths where it gets stuck. */
#pragma once

#include "ring/placement/cost.h"

struct matching {
    const struct placement_input *input;
    unsigned owner_count;
    unsigned zone_limit;
    uint16_t *owners; /* [partitions][owner_count], indexes into nodes; cheapest first */
    uint8_t *counts;  /* owners found so far, per partition */
    uint32_t *loads;  /* partitions owned, per node */
    uint32_t *caps;   /* the most partitions that each node may own */
};

/* Afterwards every partition has owner_count distinct owners, at most zone_limit of them in one
 * zone, and no load is above its cap. */
void matching_init(struct matching *matching, const struct placement_input *input,
                   unsigned zone_limit, const struct cost *cost, const uint64_t *shares);
void matching_fini(struct matching *matching);
