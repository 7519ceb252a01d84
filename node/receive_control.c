/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes what the control and the other loops tell this loop (node/base/loop_message.h). */
#include "node/machine.h"
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>

static void take_layout(struct node *node, struct bytes encoded)
{
    if (node->cluster.layout)
        return;
    cluster_adopt(&node->cluster, encoded);
    (void)snprintf(node->env.cluster_id, sizeof(node->env.cluster_id), "%016" PRIx64,
                   node->cluster.layout->digest);
    peers_follow_layout(&node->peers);
    votes_check(&node->replica);
    node->env.facts_changed = true;
}

static void take_state(struct node *node, const struct note *note, struct bytes forming)
{
    (void)snprintf(node->cluster.forming, sizeof(node->cluster.forming), "%.*s", (int)forming.size,
                   (const char *)forming.data);
    if (note->flags & NOTE_SERVING && node->env.phase == NODE_JOINING) {
        assert(node->cluster.layout);
        node->env.phase = NODE_SERVING;
        replica_start_serving(&node->replica);
    }
    if (!(note->flags & (NOTE_TWIN | NOTE_OUT)) || node->cluster.is_out)
        return;
    node->cluster.is_out = true;
    node->cluster.has_twin = note->flags & NOTE_TWIN;
    if (node->env.phase == NODE_SERVING)
        node->env.phase = NODE_JOINING;
    peers_close(&node->peers);
}

void receive_control(struct node *node, const struct event *event)
{
    struct bytes bytes;
    struct note note;

    note_read(event->bytes, &note, &bytes);
    switch (note.kind) {
    case NOTE_BEGIN:
        if (!node->replica.store && node->env.phase == NODE_OPENING)
            node_open_store(node, &note);
        break;
    case NOTE_FORGET:
        cluster_forget(&node->cluster, note.id);
        peers_forget(&node->peers, note.id);
        break;
    case NOTE_MEMBER:
        peers_member(&node->peers, cluster_update(&node->cluster, &note, bytes));
        peers_follow_layout(&node->peers);
        break;
    case NOTE_LAYOUT:
        take_layout(node, bytes);
        break;
    case NOTE_STATE:
        take_state(node, &note, bytes);
        break;
    case NOTE_REFUSED:
        cluster_note_refusal(&node->cluster, &note, bytes);
        break;
    case NOTE_PROGRESS:
        assert(bytes.size <= sizeof(node->progress));
        memcpy(&node->progress, bytes.data, bytes.size);
        break;
    case NOTE_ANSWER:
        receive_answer(node, &note, bytes);
        break;
    case NOTE_DRAIN:
        node_drain(node);
        break;
    case NOTE_END:
        node_close_store(node);
        break;
    case NOTE_FRAME:
        peers_link_bytes(&node->peers, SIBLING_LINK | (event->from - MACHINE_LOOP), bytes);
        break;
    case NOTE_SHARE:
        loops_take_status(node, (unsigned)event->from - MACHINE_LOOP, bytes);
        break;
    case NOTE_HELLO:
    case NOTE_FACTS:
    case NOTE_LEARNED:
        assert(false);
        break;
    }
}
