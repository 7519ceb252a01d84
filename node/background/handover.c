/* SPDX-License-Identifier: Apache-2.0
 *
 * Empties the partitions that this loop no longer owns. A record is erased only when all
 * owners have synced it, or a newer version.
 *
 * The first pass over the ring only compares hashes (repair/offer.h), because each later write
 * makes another record differ. Of most records that are left, all owners have the same newer
 * version. So the second pass sends each to one owner, and offers the hash of the merged object to
 * all. Further passes send the rest to all owners.
 *
 * Several batches are under way, because each waits for a sync at the owners. A batch stays within
 * one partition, so far more are needed if each also takes a round trip to another region.
 *
 * Nothing is stored about the progress: after a restart the index shows what remains. */
#include "node/background/private.h"
#include "proto/base/memory.h"
#include "repair/offer.h"

enum {
    RETRY_MS = 500,
    COMPARED_PER_RECORD = 32, /* comparing and erasing so many costs as much as moving a record */
    FAR_BYTES = 256 << 10,    /* under way, up to which more batches go to another region */
};

/* One range that is offered or sent. */
struct handover_batch {
    struct background *background;
    struct epoch *epoch;
    uint64_t first, last; /* positions of the range */
    uint64_t bytes;       /* of its offer or its records */
    unsigned number, waiting;
    enum handover_pass pass;
    bool failed, offered;
    struct offer offer;
    struct replica_op reads[];
};

static uint64_t keys_left_in(const struct background *background, unsigned partition)
{
    const struct tree_source source = store_tree_source(background->replica->store);

    assert(background->cluster->self_member >= 0);
    if (epoch_owns(background->cluster->epoch, partition,
                   (unsigned)background->cluster->self_member))
        return 0;
    return source.sum(source.context, tree_partition(background->cluster->layout, partition)).count;
}

uint64_t handover_keys(const struct background *background)
{
    uint64_t keys = 0;

    if (!background->replica->repair || background->cluster->epoch->changed == 1)
        return 0;
    for (unsigned p = 0; p < background->cluster->layout->parameters.partitions; p++)
        keys += keys_left_in(background, p);
    return keys;
}

static bool handover_is_outdated(const struct background *background,
                                 const struct handover_batch *batch)
{
    return batch->epoch->changed != background->cluster->epoch->changed;
}

/* An older version would close the link at the name of a register. */
static bool can_take(const struct peer *peer, const struct message *message)
{
    return peer_usable(peer) && (message->kind != MESSAGE_APPLY || message->bucket.size > 0 ||
                                 (peer->features & MESSAGE_FEATURE_REGISTERS));
}

/* Calls each owner of one region that reads ask, and each that they will ask. The second pass
 * sends records only to the first owner. */
static void call_owners(struct background *background, struct call_for call,
                        struct message *message)
{
    struct handover_batch *batch = call.owner;
    const struct epoch *epoch = batch->epoch;
    const unsigned partition = layout_partition(epoch->from, batch->last);
    const bool to_all = call.kind == CALL_OFFER || batch->pass == HANDOVER_SEND_TO_ALL;
    struct preflist owners;
    unsigned first;

    assert(call.kind == CALL_OFFER || call.kind == CALL_HANDOVER);
    cluster_home_owners(background->cluster, epoch, partition, &owners);
    first = owners.member[0];
    batch->failed |= handover_is_outdated(background, batch);
    cluster_stamp(epoch, message);
    for (unsigned member = 0; member < epoch->from->member_count && !batch->failed; member++) {
        struct peer *peer = peer_for_partition(background->peers, member, partition);

        if (to_all ? !epoch_owns(epoch, partition, member) : member != first)
            continue;
        if (epoch->from->members[member].region != epoch->from->members[first].region)
            continue;
        if (epoch->from->members[member].removed && !layout_owns(epoch->to, partition, member))
            continue; /* it never answers, and a new owner takes its place */
        if (can_take(peer, message) && peers_call(background->peers, peer, call, message,
                                                  replica_after(background->replica, false)))
            batch->waiting++;
        else
            batch->failed = true;
    }
}

static void send_offer(struct background *background, struct handover_batch *batch)
{
    struct buffer *question = &background->env->scratch;
    struct message message = {.kind = MESSAGE_EXCHANGE};

    assert(batch->waiting == 0);
    buffer_clear(question);
    offer_ask(&batch->offer, question);
    message.payload = buffer_bytes(question);
    batch->offered = true;
    call_owners(background, (struct call_for){.kind = CALL_OFFER, .owner = batch}, &message);
    background->env->counters.repair_tree_bytes += question->size * batch->waiting;
}

static void free_handover_batch(struct handover *handover, unsigned number)
{
    if (handover->batches[number])
        epoch_free(handover->batches[number]->epoch);
    mem_free(TAKE(handover->batches[number]));
}

void handover_fini(struct background *background)
{
    for (unsigned i = 0; i < HANDOVER_BATCHES; i++)
        free_handover_batch(&background->handover, i);
}

static void move_on(struct handover *handover, uint64_t last)
{
    assert(last >= handover->position);
    handover->position = last + 1;
    handover->pass_ends = handover->position == 0;
}

/* Comparing is repeated until it works, because the next pass would send all those records. */
static void move_back(struct handover *handover, uint64_t first)
{
    handover->position = handover->pass_ends ? first : MIN(handover->position, first);
    handover->pass_ends = false;
}

/* Once nothing of the batch is outstanding. */
static void continue_handover(struct background *background, struct handover_batch *batch)
{
    struct handover *handover = &background->handover;
    const bool sending = batch->pass != HANDOVER_COMPARE;
    const bool singly = sending || batch->offer.bits == 64;
    struct tree_item items[OFFER_ITEMS_MAX];

    if (batch->waiting == 0 && batch->offer.count > 0 && !batch->offered &&
        batch->pass != HANDOVER_SEND_TO_ALL)
        send_offer(background, batch);
    if (batch->waiting > 0)
        return;
    if (!batch->failed && !handover_is_outdated(background, batch)) {
        batch->failed =
            replica_erase(background->replica, items, offer_sort_out(&batch->offer, items)) != 0;
    }
    if (!batch->failed && !singly && batch->offer.count > 0)
        send_offer(background, batch);
    if (batch->waiting > 0)
        return;
    if (batch->failed)
        handover->wake_ms = background->env->now_ms + RETRY_MS;
    if (batch->failed && !sending && !handover_is_outdated(background, batch))
        move_back(handover, batch->first);
    free_handover_batch(handover, batch->number);
}

void handover_reply(struct background *background, const struct call_for *call,
                    const struct message *reply)
{
    struct handover_batch *batch = call->owner;

    assert(batch && batch->waiting > 0);
    batch->waiting--;
    if (!reply || reply->outcome != MESSAGE_DONE)
        batch->failed = true;
    else if (call->kind == CALL_OFFER)
        batch->failed |= !offer_take(&batch->offer, reply->payload);
    else if (reply->digest.low != 0)
        offer_merged(&batch->offer, call->target, reply->digest.low);
    continue_handover(background, batch);
}

/* A damaged record has nothing to show. One that the disk refuses to read may be whole. */
static void hand_record_over(void *owner, struct replica_op *op, int outcome,
                             const struct store_record *found)
{
    struct handover_batch *batch = owner;
    struct background *background = batch->background;
    const unsigned index = (unsigned)(op - batch->reads);

    assert(batch->waiting > 0);
    batch->waiting--;
    if (found) {
        struct message message = {.kind = MESSAGE_APPLY,
                                  .flags = MESSAGE_HANDOFF | MESSAGE_SYNC,
                                  .bucket = found->key.bucket,
                                  .key = found->key.key,
                                  .object = found->object,
                                  .timeout_ms = CALL_TIMEOUT_MS};
        const unsigned waiting = batch->waiting;

        if (batch->pass == HANDOVER_SEND_TO_ONE) /* the offer waits for the sync */
            message.flags = MESSAGE_HANDOFF | MESSAGE_ITEM_HASH;
        message.flags |= MESSAGE_UNRELAYED;
        call_owners(background,
                    (struct call_for){.kind = CALL_HANDOVER, .owner = batch, .target = index},
                    &message);
        background->env->counters.repair_record_bytes +=
            (batch->waiting - waiting) *
            (message.bucket.size + message.key.size + message.object.size);
        background->env->counters.handover_records++;
    } else if (outcome != STORE_E_UNREADABLE) {
        batch->offer.lacking[index] = true;
        /* An unconfirmed record is refused at once, so passes would follow without a pause. */
        background->handover.wake_ms = background->env->now_ms + RETRY_MS;
    }
    continue_handover(background, batch);
}

/* Returns their size. */
static uint64_t send_records(struct background *background, struct handover_batch *batch,
                             unsigned partition)
{
    uint64_t bytes = 0;

    assert(batch->waiting == 0);
    while (batch->waiting < batch->offer.count && bytes < budget_bytes(&background->env->budget)) {
        const struct tree_item *item = &batch->offer.items[batch->waiting];
        struct replica_op *op = &batch->reads[batch->waiting++];

        *op = (struct replica_op){.key = {.partition = partition,
                                          .position = item->position,
                                          .fingerprint = item->fingerprint,
                                          .nameless = true},
                                  .run = hand_record_over,
                                  .owner = batch};
        replica_begin(background->replica, op);
        bytes += item->size;
    }
    batch->offer.count = batch->waiting; /* the rest waits for the next pass */
    return bytes;
}

/* HANDOVER_BATCHES: no batch may begin. The next pass waits for all batches of this one. */
static unsigned free_number(const struct background *background)
{
    const struct cluster *cluster = background->cluster;
    const struct handover *handover = &background->handover;
    const bool far = cluster_home_region(cluster, cluster->epoch) != cluster->region;
    unsigned number = HANDOVER_BATCHES, under_way = 0;
    uint64_t bytes = 0;

    for (unsigned i = 0; i < HANDOVER_BATCHES; i++) {
        if (handover->batches[i]) {
            under_way++;
            bytes += handover->batches[i]->bytes;
        } else {
            number = i;
        }
    }
    if (under_way > 0 && handover->pass_ends)
        return HANDOVER_BATCHES;
    return under_way < HANDOVER_BATCHES_NEAR || (far && bytes < FAR_BYTES) ? number
                                                                           : HANDOVER_BATCHES;
}

static void begin_handover_batch(struct background *background, unsigned partition)
{
    const struct tree_view view = {.source = store_tree_source(background->replica->store),
                                   .layout = background->cluster->layout};
    struct handover *handover = &background->handover;
    struct env *env = background->env;
    const unsigned reads = handover->pass == HANDOVER_COMPARE ? 0 : budget_records(&env->budget);
    struct handover_batch *batch = mem_alloc(sizeof(*batch) + reads * sizeof(*batch->reads));
    uint64_t bytes = 0;

    assert(cluster_settled(background->cluster)); /* else an older write could still arrive */
    batch->number = free_number(background);
    assert(batch->number < HANDOVER_BATCHES);
    handover->batches[batch->number] = batch;
    batch->background = background;
    batch->first = handover->position;
    batch->pass = handover->pass;
    batch->epoch = epoch_ref(background->cluster->epoch);
    batch->last =
        offer_begin(&batch->offer, &view, handover->position, reads ? reads : OFFER_ITEMS_MAX);
    move_on(handover, batch->last);
    if (reads > 0)
        bytes = send_records(background, batch, partition);
    batch->bytes = bytes + batch->offer.count * UINT64_C(16);
    handover->wake_ms =
        env->now_ms + budget_spend(&env->budget, env->now_ms,
                                   1 + batch->offer.count / (reads ? 1 : COMPARED_PER_RECORD),
                                   bytes);
    continue_handover(background, batch);
}

uint64_t handover_wake_ms(const struct background *background)
{
    const struct handover *handover = &background->handover;

    if (handover->done || !background_works(background) || !cluster_settled(background->cluster) ||
        free_number(background) == HANDOVER_BATCHES)
        return UINT64_MAX;
    return MAX(handover->wake_ms, background->env->now_ms);
}

void handover_wake(struct background *background)
{
    const struct layout *layout = background->cluster->layout;
    struct handover *handover = &background->handover;
    const uint64_t began_at = handover->position;

    if (background->env->now_ms < handover_wake_ms(background))
        return;
    if (handover->pass_ends && handover->pass != HANDOVER_SEND_TO_ALL)
        handover->pass++;
    handover->pass_ends = false;
    while (!handover->pass_ends) {
        const unsigned partition = layout_partition(layout, handover->position);

        if (keys_left_in(background, partition) > 0) {
            begin_handover_batch(background, partition);
            return;
        }
        move_on(handover, tree_last(tree_partition(layout, partition)));
    }
    if (began_at != 0)
        return;
    /* A write of the epoch before may still wait for the disk here. */
    handover->done = background->replica->late_ops == 0;
    handover->wake_ms = background->env->now_ms + RETRY_MS;
}

void handover_restart(struct background *background)
{
    struct handover fresh = {0};

    memcpy(fresh.batches, background->handover.batches, sizeof(fresh.batches));
    background->handover = fresh;
}
