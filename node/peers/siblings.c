/* SPDX-License-Identifier: Apache-2.0
 *
 * The other loops of this node: peers without links, which never fail. What arrives here for a
 * partition of theirs hops to them as a message; and each tells the others its part of the node's
 * status. */
#include "node/machine.h"
#include "proto/memory.h"

#define SIBLING_LINK (UINT64_C(1) << 63) /* no driver's number: it is never dialled */

bool sibling_link(uint64_t link, unsigned *ret_loop)
{
    *ret_loop = (unsigned)(link & ~SIBLING_LINK);
    return link & SIBLING_LINK;
}

void siblings_init(struct node *node)
{
    for (unsigned i = 0; i < node->config.loops; i++) {
        struct peer *sibling = &node->siblings[i];
        struct link *link;

        if (i == node->config.loop)
            continue;
        *sibling = (struct peer){
            .id = node->config.node_id,
            .loop = i,
            .loops = node->config.loops,
            .sibling = true,
            .interactive = {.peer = sibling, .link = SIBLING_LINK | i, .greeted = true}};
        link = mem_alloc(sizeof(*link));
        *link = (struct link){
            .id = sibling->interactive.link, .lane = &sibling->interactive, .greeted = true};
        map_set(&node->links, link->id, link);
    }
}

struct peer *sibling_for(struct node *node, unsigned partition)
{
    unsigned loop = partition % node->config.loops;

    return loop == node->config.loop ? NULL : &node->siblings[loop];
}

void siblings_frame(struct node *node, unsigned loop, struct bytes frame)
{
    struct link *link = map_get(&node->links, node->siblings[loop].interactive.link);
    struct message message;

    assert(loop < node->config.loops && loop != node->config.loop);
    if (!message_decode(frame, &message)) {
        assert(false); /* this process has encoded it */
        return;
    }
    peers_message(node, link, &message);
}
