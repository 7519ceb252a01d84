/* SPDX-License-Identifier: Apache-2.0
 *
 * Versions without epochs announce nothing. A node that has no layout fetches the first one from
 * such a peer, and hands it to the control. */
#include "node/machine.h"

enum { LAYOUT_ASK_MS = 500 };

/* Asks the peers in turn, because one of them may serve in a cluster that leaves this node out. */
static void ask_for_layout(struct node *node)
{
    struct message ask = {.kind = MESSAGE_LAYOUT_GET};

    assert(!node->cluster.layout);
    if (node->env.now_ms < node->layout_fetch.asked_ms + LAYOUT_ASK_MS)
        return;
    for (unsigned i = 0; i < node->cluster.member_count; i++) {
        const struct cluster_member *member =
            &node->cluster.members[node->layout_fetch.turn++ % node->cluster.member_count];
        struct peer *peer = peer_of(&node->peers, member->id);

        if (!(member->meta.flags & MEMBER_SERVING) || member->meta.flags & MEMBER_EPOCHS ||
            !member->meta.layout_digest || !peer_usable(peer))
            continue;
        node->layout_fetch.asked_ms = node->env.now_ms;
        (void)peers_call(&node->peers, peer, (struct call_for){.kind = CALL_PLAIN}, &ask,
                         (struct after){0});
        return;
    }
}

void layout_fetch_tick(struct node *node)
{
    if (node->env.phase == NODE_JOINING && !node->cluster.layout && !node->cluster.is_out &&
        node->env.config.loop == 0)
        ask_for_layout(node);
}

void layout_fetch_learned(struct node *node, struct bytes encoded)
{
    if (!node->cluster.layout && encoded.size > 0)
        note_tell(node->env.effects, MACHINE_CONTROL, &(struct note){.kind = NOTE_LEARNED},
                  encoded);
}

void layout_fetch_answer(struct node *node, uint64_t link, const struct message *question)
{
    struct message reply = {.kind = MESSAGE_LAYOUT, .id = question->id};

    assert(question->kind == MESSAGE_LAYOUT_GET);
    buffer_clear(&node->env.scratch);
    if (node->cluster.layout)
        layout_encode(node->cluster.layout, &node->env.scratch);
    reply.payload = buffer_bytes(&node->env.scratch);
    peers_send(&node->peers, link, &reply, (struct after){0});
}
