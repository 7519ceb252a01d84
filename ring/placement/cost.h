/* SPDX-License-Identifier: Apache-2.0
 *
 * The cost of giving a partition to a node, by order sampling (Rosen 1997). The cost is F(u)/F(p),
 * where u is a uniform hash of the pair, p is the share of all partitions that the node should own,
 * and F is increasing. A node is then among a partition's N cheapest with a probability close to
 * its p, whatever the weights. Weighted rendezvous hashing would give heavy nodes too little when N
 * > 1. A node that should own everything costs nothing.
 *
 * F(u) = u / (2 - u) is a compromise. F(u) = u / (1 - u) matches the shares best, but moves more
 * data when they change: 1.23 times the optimum instead of 1.08, when one of six nodes with weights
 * 1:2:4 leaves. F(u) = u moves least, but is inaccurate for shares near 1. */
#pragma once

#include "ring/placement/water_fill.h"

enum { COST_BITS = 27 }; /* costs are fixed-point: 1 << COST_BITS is the cost where u equals p */

struct cost {
    uint64_t *nodes;      /* a hash of each node */
    uint64_t *partitions; /* a hash of each partition */
    uint64_t *ratios;     /* 1 / F(p) per node; 0: it owns everything */
};

void cost_init(struct cost *cost, const struct placement_input *input, const uint64_t *shares);
void cost_fini(struct cost *cost);

uint64_t cost_of(const struct cost *cost, unsigned partition, unsigned node);

/* A uniform 20-bit number that depends only on the node and the seed. */
uint64_t cost_dither(const struct cost *cost, unsigned node);
