/* SPDX-License-Identifier: Apache-2.0
 *
 * The other loops of this node: peers without links, which never fail. A request for a sibling's
 * partition hops to it as a message. */
#include "node/peers/private.h"
#include "proto/base/memory.h"

void siblings_init(struct peers *peers)
{
    assert(peers->links.count == 0);
    for (unsigned i = 0; i < peers->env->config.loops; i++) {
        struct peer *sibling = &peers->siblings[i];
        struct link *link;

        *sibling = (struct peer){
            .id = peers->env->config.node_id,
            .loop = i,
            .loops = peers->env->config.loops,
            .sibling = true,
            .interactive = {.peer = sibling, .link = SIBLING_LINK | i, .greeted = true}};
        link = mem_alloc(sizeof(*link));
        *link = (struct link){.id = sibling->interactive.link,
                              .lane = &sibling->interactive,
                              .of_member = true,
                              .node_id = sibling->id,
                              .greeted = true};
        map_set(&peers->links, link->id, link);
    }
}

struct peer *loop_for(struct peers *peers, unsigned partition)
{
    return &peers->siblings[partition % peers->env->config.loops];
}

struct peer *sibling_for(struct peers *peers, unsigned partition)
{
    unsigned loop = partition % peers->env->config.loops;

    return loop == peers->env->config.loop ? NULL : &peers->siblings[loop];
}
