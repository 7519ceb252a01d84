/* SPDX-License-Identifier: Apache-2.0
 *
 * Hinted handoff: sends each hint to its owner once that is alive, and removes each after the
 * owner's durable ack. repair/hinted_handoff.h decides how many are sent, and when. The hints of a
 * portion share one socket write, one disk write and one sync. */
#include "node/background/private.h"
#include "proto/base/memory.h"
#include "repair/hinted_handoff.h"

/* One hint on its way to one owner. */
struct handoff_item {
    struct replica_op op;
    struct handoff *handoff;
    struct epoch *epoch; /* the epoch in which the hint was read */
    uint64_t size;       /* the size of its object, which counts toward the rate limit */
    struct hash128 sent; /* digest of the object that was sent */
    /* A rate limit has risen since the hint was sent, so the pause that its ack asks for is
     * ignored. */
    bool skips_pause;
    uint8_t block[];
};

/* The hints on their way to one loop of one owner. */
struct handoff {
    struct store_target target;
    struct handoff_sender sender;
    uint64_t cursor;
    struct map items; /* under way, by item_key */
};

/* Returns the hint's key in `items`. If two hints collide, the second waits for the next pass. */
static uint64_t item_key(const struct store_key *key)
{
    return key->position | 1;
}

static struct hash128 digest_of(const struct background *background, struct bytes object)
{
    return hash128(background->cluster->layout->parameters.tree_key, object);
}

static struct peer *peer_for(const struct background *background, const struct handoff *handoff)
{
    if (handoff->target.id == background->env->config.node_id)
        return &background->peers->local_loops[handoff->target.loop];
    if (cluster_is_stray(background->cluster, handoff->target.id))
        return NULL;
    return peer_find(background->peers, handoff->target.id, handoff->target.loop);
}

static struct handoff *handoff_for(struct background *background, const struct peer *peer)
{
    struct handoff *handoff = map_get(&background->handoffs, peer_key(peer->id, peer->loop));

    assert(peer->loops > 0);
    if (!handoff) {
        handoff = mem_alloc(sizeof(*handoff));
        map_set(&background->handoffs, peer_key(peer->id, peer->loop), handoff);
    }
    handoff->target = (struct store_target){peer->id, peer->loop, peer->loops};
    return handoff;
}

static void wake_for(struct background *background, const struct handoff *handoff)
{
    uint64_t at_ms = MAX(handoff->sender.not_before_ms, background->env->now_ms + 1);

    background->hints_wake_ms = MIN(hint_delivery_wake_ms(background), at_ms);
}

static void item_end(struct background *background, struct handoff_item *item, bool failed)
{
    struct handoff *handoff = item->handoff;

    assert(handoff->items.count == handoff->sender.under_way);
    handoff_done(&handoff->sender, item->size, failed, background->env->now_ms);
    wake_for(background, handoff);
    epoch_free(item->epoch);
    mem_free(map_remove(&handoff->items, item_key(&item->op.key)));
}

static void drop_target(struct store_record *record, uint64_t target)
{
    unsigned kept = 0;

    assert(record->key.space == STORE_HINT);
    for (unsigned i = 0; i < record->target_count; i++)
        if (record->targets[i] != target)
            record->targets[kept++] = record->targets[i];
    record->target_count = kept;
}

/* The owner has synced the hint. Removes that target, unless the hint has changed since. */
static void remove_delivered(void *owner, struct replica_op *op, int outcome,
                             const struct store_record *found)
{
    struct background *background = owner;
    struct handoff_item *item = CONTAINER_OF(op, struct handoff_item, op);
    const struct hash128 now = found ? digest_of(background, found->object) : (struct hash128){0};
    bool same = outcome == 0 && found && now.low == item->sent.low && now.high == item->sent.high;
    struct store_record record;
    int r = 0;

    assert(op->exclusive);
    if (same) {
        record = *found;
        record.key = op->key;
        /* The write is essential, which means that even a nearly full disk takes it, because it
         * replaces a larger record. */
        record.essential = store_may_rewrite(background->replica->store);
        drop_target(&record, item->handoff->target.id);
        /* `found` points into the store, which the write changes. */
        buffer_clear(&background->env->scratch);
        if (record.target_count > 0)
            buffer_append(&background->env->scratch, found->object.data, found->object.size);
        record.object = buffer_bytes(&background->env->scratch);
        r = replica_write(background->replica, &record);
    }
    background->env->counters.handed_off += same && r == 0;
    item_end(background, item, r != 0);
}

/* The owner cannot take this hint, because its record is damaged and only another owner's copy can
 * replace that. The hint may be the last copy, so it goes to the other owners. */
static void give_to_other_owners(struct background *background, const struct store_key *key)
{
    const struct cluster *cluster = background->cluster;
    struct store_record hint = {.key = *key};

    if (background_works(background) && cluster->epoch->stage == EPOCH_STABLE &&
        store_hints_targets(background->replica->store, &hint) &&
        hint.target_count < cluster->layout->regions[cluster->region].owner_count)
        hint_redirect(background, key);
}

void hint_delivery_reply(struct background *background, struct handoff_item *item,
                         const struct message *message)
{
    assert(!item->op.exclusive);
    if (message && message->outcome == MESSAGE_UNREADABLE)
        give_to_other_owners(background, &item->op.key);
    if (!message || message->outcome != MESSAGE_DONE || !(message->flags & MESSAGE_SYNC)) {
        item_end(background, item, true);
        return;
    }
    handoff_acked(
        &item->handoff->sender,
        (struct handoff_credit){message->credit, item->skips_pause ? 0 : message->pause_ms},
        background->env->now_ms);
    item->op.exclusive = true;
    item->op.run = remove_delivered;
    replica_begin(background->replica, &item->op);
}

static void send_hint(void *owner, struct replica_op *op, int outcome,
                      const struct store_record *record)
{
    struct background *background = owner;
    struct handoff_item *item = CONTAINER_OF(op, struct handoff_item, op);
    struct message message = {.kind = MESSAGE_APPLY,
                              .flags = MESSAGE_HANDOFF | MESSAGE_SYNC,
                              .bucket = op->key.bucket,
                              .key = op->key.key,
                              .timeout_ms = CALL_TIMEOUT_MS};
    struct after after = {0};

    assert(op->key.space == STORE_HINT);
    if (outcome == STORE_E_UNREADABLE)
        replica_report_damaged(background->replica, &op->key, item->handoff->target.id);
    if (outcome != 0) {
        item_end(background, item, outcome != STORE_E_ABSENT && outcome != STORE_E_UNREADABLE);
        return;
    }
    item->sent = digest_of(background, record->object);
    message.object = record->object;
    message.flags |= background->replica->lag.hints_unrelayed ? MESSAGE_UNRELAYED : 0;
    cluster_stamp(item->epoch, &message);
    after.write = background->replica->appended > background->replica->written
                      ? background->replica->appended
                      : 0;
    if (!peers_call(background->peers, peer_for(background, item->handoff),
                    (struct call_for){CALL_HANDOFF, item, 0}, &message, after))
        item_end(background, item, true);
}

static void send_item(struct background *background, struct handoff *handoff,
                      const struct store_record *record)
{
    const struct store_key *key = &record->key;
    struct handoff_item *item = mem_alloc(sizeof(*item) + key->bucket.size + key->key.size);
    uint8_t *at = item->block;

    assert(key->space == STORE_HINT);
    item->handoff = handoff;
    item->epoch = epoch_ref(background->cluster->epoch);
    item->size = record->object.size;
    handoff_sent(&handoff->sender, item->size);
    item->op.key = *key;
    item->op.key.bucket = bytes_copy_to(&at, key->bucket);
    item->op.key.key = bytes_copy_to(&at, key->key);
    item->op.run = send_hint;
    item->op.owner = background;
    map_set(&handoff->items, item_key(key), item);
    replica_begin(background->replica, &item->op);
}

static bool still_owns(const struct background *background, const struct peer *peer,
                       unsigned partition)
{
    const struct epoch *epoch = background->cluster->epoch;
    const int member = layout_find(epoch->from, peer->id);

    return member >= 0 && epoch_owns(epoch, partition, (unsigned)member);
}

static void send_portion(struct background *background, struct peer *peer)
{
    struct handoff *handoff = handoff_for(background, peer);
    struct store_record record;
    unsigned skipped = 0;
    bool more = true;

    assert(handoff->sender.portion == 0);
    while (more &&
           handoff_may_send(&handoff->sender, &background->env->budget,
                            background->cluster->layout->member_count, background->env->now_ms)) {
        more = store_hints_next(background->replica->store, &handoff->target, &handoff->cursor,
                                &record);
        if (more && !still_owns(background, peer, record.key.partition))
            more = ++skipped < BUDGET_RECORDS_MAX; /* hint_redirect.c will come to it */
        else if (more && !map_get(&handoff->items, item_key(&record.key)))
            send_item(background, handoff, &record);
    }
    handoff_portion_end(&handoff->sender, &background->env->budget, !more && handoff->cursor == 0,
                        background->env->now_ms);
    /* Without a pause, the next ack or tick continues. */
    if (handoff->sender.not_before_ms > background->env->now_ms)
        wake_for(background, handoff);
}

void hint_delivery_end_pauses(struct background *background)
{
    MAP_FOR_EACH (struct handoff, handoff, &background->handoffs) {
        MAP_FOR_EACH (struct handoff_item, item, &handoff->items)
            item->skips_pause = true;
        handoff->sender.not_before_ms = 0;
        background->hints_wake_ms = background->env->now_ms + 1;
    }
}

uint64_t hint_delivery_wake_ms(const struct background *background)
{
    return background->hints_wake_ms ? background->hints_wake_ms : UINT64_MAX;
}

void hint_delivery_wake(struct background *background)
{
    background->hints_wake_ms = 0;
    if (!background_works(background) || store_hints_count(background->replica->store, 0) == 0)
        return;
    if (store_hints_count(background->replica->store, background->env->config.node_id) > 0)
        send_portion(background, &background->peers->local_loops[background->env->config.loop]);
    MAP_FOR_EACH (struct peer, peer, &background->peers->table) {
        if (peer_usable(peer) && peer->bulk.greeted &&
            store_hints_count(background->replica->store, peer->id) > 0)
            send_portion(background, peer);
    }
}

/* A lost ack must not block the sender's window for ever. */
static void time_out_hints(struct background *background, struct peer *peer)
{
    for (struct call *call = TAILQ_FIRST(&peer->bulk.calls); call;
         call = TAILQ_NEXT(call, in_lane)) {
        if (background->peers->awake_ms < call->late_awake_ms)
            return; /* the others were sent behind it */
        if (call->kind != CALL_HANDOFF)
            continue;
        assert(call->owner);
        item_end(background, call->owner, true);
        call_abandon(call);
    }
}

static void note_ages(struct background *background)
{
    for (unsigned i = 0;
         background->cluster->layout && i < background->cluster->layout->member_count; i++) {
        if (store_hints_count(background->replica->store,
                              background->cluster->layout->members[i].id) == 0)
            background->partners[i].hints_since_ms = 0;
        else if (background->partners[i].hints_since_ms == 0)
            background->partners[i].hints_since_ms = background->env->now_ms;
    }
}

void hint_delivery_tick(struct background *background)
{
    /* A removal may hide another entry from this loop until the next tick. */
    MAP_FOR_EACH (struct handoff, handoff, &background->handoffs) {
        struct peer *peer = peer_for(background, handoff);

        if (handoff->items.count == 0 &&
            store_hints_count(background->replica->store, handoff->target.id) == 0) {
            map_fini(&handoff->items);
            mem_free(map_remove(&background->handoffs,
                                peer_key(handoff->target.id, handoff->target.loop)));
        } else if (peer) {
            time_out_hints(background, peer);
        }
    }
    note_ages(background);
    hint_delivery_wake(background);
}

void hint_delivery_fini(struct background *background)
{
    MAP_FOR_EACH (struct handoff, handoff, &background->handoffs) {
        MAP_FOR_EACH (struct handoff_item, item, &handoff->items)
            epoch_free(item->epoch);
        map_free_values(&handoff->items);
    }
    map_free_values(&background->handoffs);
}
