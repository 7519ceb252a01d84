/* SPDX-License-Identifier: Apache-2.0
 *
 * Placement: the owners and the fallbacks of each partition. It is a deterministic function of the
 * nodes, and uses only integers, so that every build computes the same result.
 *
 * Each (partition, node) pair has a cost, a hash scaled by the node's fair share (cost.h). Pairs
 * are tried from the cheapest up. One is accepted if the partition lacks an owner, the node is
 * below its cap (slightly above its fair share), and its zone may have another replica. The result
 * is the unique stable matching, and so does not depend on history. Later layouts use the same
 * caps, but start from the previous owners (rebalance.h). Any change to the results needs a new
 * LAYOUT_PLACEMENT_VERSION. */
#pragma once

#include "proto/base/hash.h"

enum { PLACEMENT_NOBODY = UINT16_MAX };

struct placement_node {
    uint64_t id;
    uint32_t weight; /* above 0 */
    unsigned zone;   /* below zone_count */
    bool changed;    /* since `before`: it is new, or has another weight or zone */
};

struct placement_input {
    const uint8_t *seed; /* HASH_KEY_SIZE bytes */
    unsigned partitions;
    unsigned n_max;
    const struct placement_node *nodes; /* sorted by id, at least one */
    unsigned node_count;
    unsigned zone_count; /* no zone is empty */
    /* At most one of these tables is given. Both have a row of indexes into nodes per partition. */
    const uint16_t *before; /* the owners so far; PLACEMENT_NOBODY for those that are gone */
    unsigned before_count;
    const uint16_t *owners; /* fixed owners, if only the fallbacks are to be chosen */
};

struct placement {
    unsigned owner_count; /* min(n_max, node_count) */
    unsigned order_count; /* min(PREFLIST_MAX, node_count) */
    unsigned zone_limit;  /* the most owners of one partition in a zone; as low as possible */
    uint16_t *order;      /* [partitions][order_count]: owners first; indexes into nodes */
};

void placement_init(struct placement *placement, const struct placement_input *input);
void placement_fini(struct placement *placement);
