/* SPDX-License-Identifier: Apache-2.0
 *
 * Represents this node's event loops as peers that need no connection and are never down. A request
 * for another loop's partition is sent to that loop as a message. */
#include "node/peers/private.h"
#include "proto/base/memory.h"

void local_loops_init(struct peers *peers)
{
    assert(peers->links.count == 0);
    for (unsigned i = 0; i < peers->env->config.loops; i++) {
        struct peer *local = &peers->local_loops[i];
        struct link *link;

        *local =
            (struct peer){.id = peers->env->config.node_id,
                          .loop = i,
                          .loops = peers->env->config.loops,
                          .local = true,
                          .interactive = {.peer = local, .link = LOCAL_LINK | i, .greeted = true}};
        TAILQ_INIT(&local->interactive.calls);
        link = mem_alloc(sizeof(*link));
        *link = (struct link){.id = local->interactive.link,
                              .lane = &local->interactive,
                              .of_member = true,
                              .node_id = local->id,
                              .greeted = true};
        map_set(&peers->links, link->id, link);
    }
}

struct peer *loop_for(struct peers *peers, unsigned partition)
{
    return &peers->local_loops[partition % peers->env->config.loops];
}

struct peer *other_loop_for(struct peers *peers, unsigned partition)
{
    unsigned loop = partition % peers->env->config.loops;

    return loop == peers->env->config.loop ? NULL : &peers->local_loops[loop];
}
