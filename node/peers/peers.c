/* SPDX-License-Identifier: Apache-2.0
 *
 * Peers: the links to them, and the first of the three verdicts (DESIGN: data path, gossip,
 * operator): believed down, by this node alone, within a second (R-slow). */
#include "node/machine.h"
#include "node/peers/hello.h"
#include "proto/memory.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

/* The driver hands this number back with the outcome of a dial. */
bool peer_usable(const struct peer *peer)
{
    return peer && peer->interactive.greeted && !peer->interactive.down;
}

struct effect *link_send(struct node *node, uint64_t link, const struct message *message,
                         struct after after)
{
    size_t at = node->effects->bytes.size;
    struct effect effect = {.kind = EFFECT_LINK_SEND, .to = link, .after = after};
    unsigned loop;

    if (sibling_link(link, &loop)) {
        const struct note note = {.kind = NOTE_FRAME};

        effect.kind = EFFECT_TELL;
        effect.to = MACHINE_LOOP + loop;
        buffer_append(&node->effects->bytes, &note, sizeof(note));
    }
    message_encode(message, &node->effects->bytes);
    return effects_add_appended(node->effects, &effect, at);
}

void peers_fini(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->peers, &cursor, &entry))
        peer_free(entry.value);
    cursor = 0;
    while (map_next(&node->links, &cursor, &entry))
        mem_free(entry.value);
    for (unsigned i = 0; i < node->call_count; i++)
        mem_free(node->calls[i]);
    mem_free(node->calls);
    map_fini(&node->peers);
    map_fini(&node->links);
}
