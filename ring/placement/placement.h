/* SPDX-License-Identifier: Apache-2.0
 *
 * Placement: which nodes own which partition, and who stands in for them. A deterministic
 * function of the nodes, in integers only, so that every node of every build computes the same.
 *
 * Each (partition, node) pair has a cost, a hash scaled by the node's fair share (cost.h). Pairs
 * are accepted from the cheapest up while the partition still wants an owner, the node is below
 * its cap (its fair share and a little more) and the zone is not full for this partition. Both
 * sides see the same cost, so this is the one stable matching: it depends on no history. Later
 * layouts keep its caps, but begin with the owners before them (rebalance.h). Called by tables.c; a
 * change of anything here is a new LAYOUT_PLACEMENT_VERSION. */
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
    const uint16_t *owners; /* they are decided: only the fallbacks are wanted */
};

/* The caller owns the tables and frees them with placement_fini. */
struct placement {
    unsigned owner_count; /* min(n_max, node_count) */
    unsigned order_count; /* min(PREFLIST_MAX, node_count) */
    unsigned zone_limit;  /* owners a partition may have in one zone: as few as can be */
    uint16_t *order;      /* [partitions][order_count]: owners first; indexes into nodes */
};

void placement_init(struct placement *placement, const struct placement_input *input);
void placement_fini(struct placement *placement);
