/* SPDX-License-Identifier: Apache-2.0
 *
 * For tests of whole nodes that look inside a node. */
#pragma once

#include "node/machine.h"
#include "tests/unit/support/node_fixture.h"

static inline struct node *node_of(struct fixture *f, unsigned machine)
{
    return f->rig.machines[machine].node;
}

static inline struct merkle_sum root_of(struct fixture *f, unsigned machine)
{
    const struct merkle_source source = store_merkle_source(node_of(f, machine)->replica.store);

    return source.sum(source.context, (struct merkle_range){0});
}
