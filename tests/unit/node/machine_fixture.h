/* SPDX-License-Identifier: Apache-2.0
 *
 * For tests of whole nodes that look inside a node. */
#pragma once

#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

/* The node refuses what peers forward or relay to it, as if they had overloaded it. */
static inline void overload_for_peers(struct node *node)
{
    env_note_queue(&node->env);
    node->requests.peers_window.size = 0;
    node->requests.peers_window.latency_us = TIMEOUT_MS_MAX * UINT64_C(1000);
}

static inline struct node *node_of(struct fixture *f, unsigned machine)
{
    return f->rig.machines[machine].node;
}

static inline struct merkle_sum root_of(struct fixture *f, unsigned machine)
{
    const struct merkle_source source = store_merkle_source(node_of(f, machine)->replica.store);

    return source.sum(source.context, (struct merkle_range){0});
}
