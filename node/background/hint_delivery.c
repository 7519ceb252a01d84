/* SPDX-License-Identifier: Apache-2.0
 *
 * Hinted handoff: sends the copies that this node keeps for an owner to that owner once it is
 * alive, and removes each after the owner's durable ack (R-hint). repair/handoff.h decides how many
 * are sent, and when. The hints of a batch share one socket write, one disk write and one sync. */
#include "node/machine.h"
#include "proto/memory.h"
#include "repair/handoff.h"

#include <inttypes.h>

/* One copy on its way to one owner. */
struct handoff_item {
    struct replica_op op;
    struct peer *peer;
    uint64_t size; /* of its record: what it counts for in the pace */
    uint8_t *sent; /* the encoded object that was sent */
    size_t sent_size;
    uint8_t block[];
};

struct handoff {
    struct handoff_sender sender;
    uint64_t cursor;
    struct map items; /* under way, by item_key */
};

/* Of two keys that collide, the second waits for the next pass. */
static uint64_t item_key(const struct store_key *key)
{
    return key->position | 1;
}

static void item_free(struct handoff_item *item)
{
    mem_free(item->sent);
    mem_free(item);
}

static void wake_for(struct node *node, const struct handoff *handoff)
{
    uint64_t at_ms = MAX(handoff->sender.not_before_ms, node->now_ms + 1);

    node->hints.wake_ms = MIN(handoff_wake_ms(node), at_ms);
}

static void item_end(struct node *node, struct handoff_item *item, bool failed)
{
    struct handoff *handoff = item->peer->handoff;

    handoff_done(&handoff->sender, item->size, failed, node->now_ms);
    wake_for(node, handoff);
    item_free(map_remove(&handoff->items, item_key(&item->op.key)));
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
    int r = 0;

    if (same) {
        record = *found;
        record.key = op->key;
        record.essential = true; /* it takes the place of a larger one */
        drop_target(&record, item->peer->id);
        record.object = bytes_of(item->sent, item->sent_size);
        r = replica_write(node, &record);
    }
    node->counters.handed_off += same && r == 0;
    item_end(node, item, r != 0);
}

void handoff_reply(struct node *node, struct call *call, const struct message *message)
{
    struct handoff_item *item = call->owner;

    call_end(node, call);
    if (message->outcome != MESSAGE_DONE || !(message->flags & MESSAGE_SYNC)) {
        item_end(node, item, true);
        return;
    }
    handoff_acked(&item->peer->handoff->sender,
                  (struct handoff_credit){message->credit, message->pause_ms}, node->now_ms);
    item->op.exclusive = true;
    item->op.run = delivered_run;
    replica_begin(node, &item->op);
}

void handoff_failed(struct node *node, struct call *call)
{
    struct handoff_item *item = call->owner;

    call_end(node, call);
    item_end(node, item, true);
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
    if (outcome != 0) {
        item_end(node, item, outcome != STORE_E_ABSENT && outcome != STORE_E_UNREADABLE);
        return;
    }
    item->sent = mem_copy(record->object.data, record->object.size);
    item->sent_size = record->object.size;
    message.object = bytes_of(item->sent, item->sent_size);
    after.write = node->appended > node->written ? node->appended : 0;
    if (!peer_call(node, item->peer, (struct call_for){CALL_HANDOFF, item, 0}, &message, after))
        item_end(node, item, true);
}

static void send_item(struct node *node, struct peer *peer, const struct store_record *record)
{
    const struct store_key *key = &record->key;
    struct handoff_item *item = mem_alloc(sizeof(*item) + key->bucket.size + key->key.size);
    uint8_t *at = item->block;

    item->peer = peer;
    item->size = record->object.size;
    handoff_sent(&peer->handoff->sender, item->size);
    item->op.key = *key;
    item->op.key.bucket = bytes_place(&at, key->bucket);
    item->op.key.key = bytes_place(&at, key->key);
    item->op.run = send_run;
    map_set(&peer->handoff->items, item_key(key), item);
    replica_begin(node, &item->op);
}

static void send_batch(struct node *node, struct peer *peer)
{
    const struct store_target target = {peer->id, peer->loop, peer->loops};
    struct handoff *handoff = peer->handoff;
    struct store_record record;
    bool more = true;

    while (more && handoff_may_send(&handoff->sender, &node->budget, node->layout->member_count,
                                    node->now_ms)) {
        more = store_hints_next(node->store, &target, &handoff->cursor, &record);
        if (more && !map_get(&handoff->items, item_key(&record.key)))
            send_item(node, peer, &record);
    }
    handoff_batch_end(&handoff->sender, &node->budget, !more && handoff->cursor == 0, node->now_ms);
    if (handoff->sender.not_before_ms > node->now_ms) /* else an ack or the next tick goes on */
        wake_for(node, handoff);
}

uint64_t handoff_wake_ms(const struct node *node)
{
    return node->hints.wake_ms ? node->hints.wake_ms : UINT64_MAX;
}

void handoff_wake(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    node->hints.wake_ms = 0;
    if (node->phase != NODE_SERVING || node->disk_failed || node->disk_stalled ||
        store_hints_count(node->store, 0) == 0)
        return;
    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        if (!peer_usable(peer) || !peer->bulk.greeted ||
            store_hints_count(node->store, peer->id) == 0)
            continue;
        if (!peer->handoff)
            peer->handoff = mem_alloc(sizeof(*peer->handoff));
        send_batch(node, peer);
    }
}

/* An answer that does not come must not hold a place for ever. */
static void check_time(struct node *node, struct peer *peer)
{
    for (struct call *call = peer->bulk.first_call; call; call = call->next) {
        if (node->awake_ms < call->late_awake_ms)
            return; /* the others were sent behind it */
        if (call->kind != CALL_HANDOFF)
            continue;
        item_end(node, call->owner, true);
        call_abandon(call);
    }
}

static void note_ages(struct node *node)
{
    for (unsigned i = 0; node->layout && i < node->layout->member_count; i++) {
        if (store_hints_count(node->store, node->layout->members[i].id) == 0)
            node->hints.since_ms[i] = 0;
        else if (node->hints.since_ms[i] == 0)
            node->hints.since_ms[i] = node->now_ms;
    }
}

void handoff_tick(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->peers, &cursor, &entry)) {
        struct peer *peer = entry.value;

        if (peer->handoff && peer->handoff->items.count > 0)
            check_time(node, peer);
        else if (peer->handoff && store_hints_count(node->store, peer->id) == 0)
            handoff_fini(peer);
    }
    note_ages(node);
    handoff_wake(node);
}

void handoff_fini(struct peer *peer)
{
    struct map_entry entry;
    unsigned cursor = 0;

    if (!peer->handoff)
        return;
    while (map_next(&peer->handoff->items, &cursor, &entry))
        item_free(entry.value);
    map_fini(&peer->handoff->items);
    mem_free(TAKE(peer->handoff));
}
