/* SPDX-License-Identifier: Apache-2.0
 *
 * The cost of giving a partition to a node, by order sampling (Rosen 1997): with u a uniform hash
 * of the pair, p the share of all partitions that the node should own and F rising, the cost is
 * F(u) / F(p). The cheapest N nodes of a partition then contain each node with a probability
 * close to its p, whatever the weights; weighted rendezvous gives heavy nodes too little as soon
 * as N > 1, and what it misses the caps must mend by moving data. A node that should own
 * everything costs nothing.
 *
 * F(u) = u / (2 - u). Odds, u / (1 - u), hit the shares best, but change the order of nodes most
 * when shares change unevenly: a node leaving six of weights 1:2:4 moved 1.23 times the optimum,
 * against 1.08. u alone moves least, but strays from shares near one. */
#pragma once

#include "ring/placement/water_fill.h"

enum { COST_BITS = 27 }; /* costs are fixed-point: 1 << COST_BITS is the cost where u equals p */

struct cost {
    uint64_t *nodes;      /* a key per node */
    uint64_t *partitions; /* a key per partition */
    uint64_t *ratios;     /* 1 / F(p) per node; 0: it owns everything */
};

void cost_init(struct cost *cost, const struct placement_input *input, const uint64_t *shares);
void cost_fini(struct cost *cost);

uint64_t cost_of(const struct cost *cost, unsigned partition, unsigned node);

/* A uniform 20-bit number that only the node and the seed decide. */
uint64_t cost_dither(const struct cost *cost, unsigned node);
