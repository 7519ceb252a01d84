/* SPDX-License-Identifier: Apache-2.0
 *
 * Hinted handoff: sends the copies that this node keeps for an owner to that owner once it is
 * alive, and removes each after the owner's durable ack (R-hint). How many are under way and which
 * is next is repair/handoff.h's business; this file moves the bytes. */
#include "repair/handoff.h"

#include "node/core.h"
#include "proto/memory.h"

/* One copy on its way to one owner. */
struct handoff_item {
    struct replica_op op;
    struct peer *peer;
    uint64_t size; /* of its record: what it counts for in the pace */
    uint8_t *sent; /* the encoded object that was sent */
    size_t sent_size;
    struct call *call;
    struct handoff_item *next;
    uint8_t block[];
};

struct handoff {
    struct handoff_pace pace;
    uint64_t cursor;
    struct handoff_item *first;
};

static void item_free(struct handoff_item *item)
{
    struct handoff_item **link = &item->peer->handoff->first;

    while (*link != item)
        link = &(*link)->next;
    *link = item->next;
    mem_free(item->sent);
    mem_free(item);
}

static void item_end(struct node *node, struct handoff_item *item, bool delivered)
{
    struct handoff *handoff = item->peer->handoff;

    node->counters.handed_off += delivered;
    handoff_pace_done(&handoff->pace, item->size, delivered, node->now_ms);
    item_free(item);
}

static void drop_target(struct store_record *record, uint64_t target)
{
    unsigned kept = 0;

    for (unsigned i = 0; i < record->target_count; i++)
        if (record->targets[i] != target)
            record->targets[kept++] = record->targets[i];
    record->target_count = kept;
}

/* The owner has what was sent, durably. The copy goes unless it has grown since. */
static void delivered_run(struct node *node, struct replica_op *op, int outcome,
                          const struct store_record *found)
{
    struct handoff_item *item = CONTAINER_OF(op, struct handoff_item, op);
    bool same = outcome == 0 && bytes_equal(found->object, bytes_of(item->sent, item->sent_size));
    struct store_record record;
    uint64_t write = 0;
    int r = 0;

    if (same) {
        record = *found;
        record.key = op->key;
        record.essential = true; /* it takes the place of a larger one */
        drop_target(&record, item->peer->id);
        record.object = bytes_of(item->sent, item->sent_size);
        r = record.target_count ? store_put(node->store, &record, &write)
                                : store_erase(node->store, &op->key, &write);
    }
    if (r == 0 && write)
        node->appended = write;
    item_end(node, item, same && r == 0);
}

void handoff_reply(struct node *node, struct call *call, const struct message *message)
{
    struct handoff_item *item = call->owner;

    call_end(node, call);
    item->call = NULL;
    if (message->outcome != MESSAGE_DONE || !(message->flags & MESSAGE_SYNC)) {
        item_end(node, item, false);
        return;
    }
    item->op.exclusive = true;
    item->op.run = delivered_run;
    replica_begin(node, &item->op);
}

void handoff_failed(struct node *node, struct call *call)
{
    struct handoff_item *item = call->owner;

    call_end(node, call);
    item->call = NULL;
    item_end(node, item, false);
}

static void send_run(struct node *node, struct replica_op *op, int outcome,
                     const struct store_record *record)
{
    struct handoff_item *item = CONTAINER_OF(op, struct handoff_item, op);
    struct message message = {.kind = MESSAGE_APPLY,
                              .flags = MESSAGE_HANDOFF | MESSAGE_SYNC,
                              .layout = node->layout->digest,
                              .bucket = op->key.bucket,
                              .key = op->key.key,
                              .timeout_ms = HANDOFF_TIMEOUT_MS};
    struct after after = {0};

    if (outcome == STORE_E_UNREADABLE)
        requests_repair(node, &op->key, item->peer->id); /* then it is delivered like any other */
    if (outcome == STORE_E_ABSENT || outcome == STORE_E_UNREADABLE) { /* no reason to pause */
        handoff_pace_done(&item->peer->handoff->pace, item->size, true, node->now_ms);
        item_free(item);
        return;
    }
    if (outcome != 0) {
        item_end(node, item, false);
        return;
    }
    item->sent = mem_copy(record->object.data, record->object.size);
    item->sent_size = record->object.size;
    message.object = bytes_of(item->sent, item->sent_size);
    after.write = node->appended > node->written ? node->appended : 0;
    item->call =
        peer_call(node, item->peer, (struct call_for){CALL_HANDOFF, item, 0}, &message, after);
    if (!item->call)
        item_end(node, item, false);
}

static void send_item(struct node *node, struct peer *peer, const struct store_record *record)
{
    const struct store_key *key = &record->key;
    struct handoff_item *item = mem_alloc(sizeof(*item) + key->bucket.size + key->key.size);
    uint8_t *at = item->block;

    item->peer = peer;
    item->size = record->object.size;
    handoff_pace_sent(&peer->handoff->pace, item->size);
    item->op.key = *key;
    item->op.key.bucket = bytes_place(&at, key->bucket);
    item->op.key.key = bytes_place(&at, key->key);
    item->op.run = send_run;
    item->next = peer->handoff->first;
    peer->handoff->first = item;
    replica_begin(node, &item->op);
}

static bool under_way(const struct handoff *handoff, const struct store_key *key)
{
    for (const struct handoff_item *item = handoff->first; item; item = item->next) {
        if (item->op.key.position == key->position && bytes_equal(item->op.key.key, key->key) &&
            bytes_equal(item->op.key.bucket, key->bucket))
            return true;
    }
    return false;
}

static void hand_off(struct node *node, struct peer *peer)
{
    const struct store_target target = {peer->id, peer->loop, peer->loops};
    struct store_record record;

    if (store_kept_count(node->store, peer->id) == 0)
        return;
    if (!peer->handoff)
        peer->handoff = mem_alloc(sizeof(*peer->handoff));
    while (handoff_pace_may_send(&peer->handoff->pace, node->layout->member_count, node->now_ms)) {
        if (!store_kept_next(node->store, &target, &peer->handoff->cursor, &record)) {
            if (peer->handoff->cursor == 0)
                handoff_pace_pass_over(&peer->handoff->pace, node->now_ms);
            return;
        }
        if (!under_way(peer->handoff, &record.key))
            send_item(node, peer, &record);
    }
}

/* An answer that does not come must not hold a place for ever. */
static void check_time(struct node *node, struct peer *peer)
{
    struct handoff_item *next;

    for (struct handoff_item *item = peer->handoff->first; item; item = next) {
        next = item->next;
        if (!item->call || node->awake_ms < item->call->late_awake_ms)
            continue;
        call_abandon(TAKE(item->call));
        item_end(node, item, false);
    }
}

void handoff_tick(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->peers, &cursor, &entry))
        if (((struct peer *)entry.value)->handoff)
            check_time(node, entry.value);
    cursor = 0;
    if (node->phase != NODE_SERVING || node->disk_failed || node->disk_stalled ||
        store_kept_count(node->store, 0) == 0)
        return;
    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        if (peer_usable(peer) && peer->bulk->greeted)
            hand_off(node, peer);
    }
}

void handoff_fini(struct peer *peer)
{
    while (peer->handoff && peer->handoff->first)
        item_free(peer->handoff->first);
    mem_free(TAKE(peer->handoff));
}
