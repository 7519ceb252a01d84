/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes what the control and the other loops tell this loop (node/base/loop_message.h). */
#include "node/machine.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    LAYOUT_ASK_MS = 500,
};

void membership_adopt(struct node *node, struct bytes encoded)
{
    if (node->layout)
        return;
    if (layout_decode(encoded, &node->layout) != 0) {
        assert(false); /* the control has decoded the same bytes */
        return;
    }
    membership_map_peers(node);
    votes_check(node);
    if (node->store)
        membership_tell(node);
}

void membership_learned(struct node *node, struct bytes encoded)
{
    if (!node->layout && encoded.size > 0)
        note_tell(node->effects, MACHINE_CONTROL, &(struct note){.kind = NOTE_LEARNED}, encoded,
                  (struct after){0});
}

/* Each in turn: the first may serve in a cluster that leaves this node out. */
static void ask_for_layout(struct node *node)
{
    struct message ask = {.kind = MESSAGE_LAYOUT_GET};

    if (node->now_ms < node->layout_asked_ms + LAYOUT_ASK_MS)
        return;
    for (unsigned i = 0; i < node->known_count; i++) {
        const struct known *known = &node->known[node->layout_turn++ % node->known_count];
        struct peer *peer = peer_of(node, known->id);

        if (!(known->meta.flags & MEMBER_SERVING) || !known->meta.layout_digest ||
            !peer_usable(peer))
            continue;
        node->layout_asked_ms = node->now_ms;
        (void)peer_call(node, peer, (struct call_for){.kind = CALL_LAYOUT}, &ask,
                        (struct after){0});
        return;
    }
}

void membership_tick(struct node *node)
{
    if (node->phase == NODE_JOINING && !node->layout && !node->has_twin && node->config.loop == 0)
        ask_for_layout(node);
    siblings_tick(node);
}

void membership_member(struct node *node, const struct note *note, struct bytes payload)
{
    struct known *known = cluster_member_add(node, note->id);
    struct member_meta meta;

    known->address = note->address;
    known->state = note->state;
    known->incarnation = note->incarnation;
    if (payload.size && member_meta_decode(payload, &meta)) {
        known->meta = meta;
        known->has_meta = true;
    }
    peers_member(node, known);
    membership_map_peers(node);
}

void membership_forget(struct node *node, uint64_t id)
{
    struct known *known = cluster_member_add(node, id);

    assert(membership_is_stray(node, id));
    node->known_count--;
    memmove(known, known + 1, (size_t)(node->known + node->known_count - known) * sizeof(*known));
    peers_forget(node, id);
}

void membership_state(struct node *node, const struct note *note, struct bytes forming)
{
    (void)snprintf(node->forming, sizeof(node->forming), "%.*s", (int)forming.size,
                   (const char *)forming.data);
    if (note->flags & NOTE_SERVING && node->phase == NODE_JOINING) {
        assert(node->layout);
        node->phase = NODE_SERVING;
        if (!node->has_served) { /* first: what it takes from now on is found under this layout */
            node->has_served = true;
            membership_persist_state(node, false);
        }
        if (node->catching_up) {
            effects_log(node->effects, LOG_WARNING,
                        "catching-up reason=\"%s\" loop=%u hint=\"it takes writes, and each "
                        "partition counts again once it was compared with its other owners\"",
                        node->catching_up_why, node->config.loop);
        }
    }
    if (!(note->flags & NOTE_TWIN) || node->has_twin)
        return;
    node->has_twin = true;
    if (node->phase == NODE_SERVING)
        node->phase = NODE_JOINING;
    peers_close(node);
}

void receive_control(struct node *node, const struct event *event)
{
    struct bytes bytes;
    struct note note;

    note_read(event->bytes, &note, &bytes);
    switch (note.kind) {
    case NOTE_BEGIN:
        if (!node->store && node->phase == NODE_OPENING)
            node_open_store(node, &note);
        break;
    case NOTE_FORGET:
        membership_forget(node, note.id);
        break;
    case NOTE_MEMBER:
        membership_member(node, &note, bytes);
        break;
    case NOTE_LAYOUT:
        membership_adopt(node, bytes);
        break;
    case NOTE_STATE:
        membership_state(node, &note, bytes);
        break;
    case NOTE_REFUSED:
        membership_refused(node, &note, bytes);
        break;
    case NOTE_DRAIN:
        node_drain(node);
        break;
    case NOTE_END:
        node_close_store(node);
        break;
    case NOTE_FRAME:
        siblings_frame(node, (unsigned)event->from - MACHINE_LOOP, bytes);
        break;
    case NOTE_SHARE:
        siblings_share(node, (unsigned)event->from - MACHINE_LOOP, bytes);
        break;
    case NOTE_HELLO:
    case NOTE_FACTS:
    case NOTE_LEARNED:
        assert(false);
        break;
    }
}
