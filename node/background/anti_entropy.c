/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives repair/repair.h: tells it which partners can be reached, sends its questions, merges the
 * records that come back, and answers the questions of other owners. */
#include "node/machine.h"
#include "proto/memory.h"

enum {
    SILENCE_MS = 5000, /* without a byte of the answer */
    AWAY_MS = 1000,    /* after such a stall peers have routed around this node */
    ANSWER_SIZE_MAX =
        FRAME_SIZE_MAX - (32 << 10), /* the largest object fits; the rest is for heads */
};

/* Records that are read for one answer, or merged from one. */
struct repair_batch {
    struct repair_batch *next;
    struct buffer bytes; /* the answer */
    uint64_t charged;    /* in node->peer_bytes */
    uint64_t link, call; /* reading: of the question */
    unsigned pause_ms, waiting, changed;
    struct repair_op {
        struct replica_op op;
        struct repair_batch *batch;
        struct bytes object;
    } ops[];
};

static void step(struct node *node, struct repair_event event);

static struct repair_batch *batch_new(struct node *node, unsigned count, uint64_t bytes)
{
    const size_t size = sizeof(struct repair_batch) + count * sizeof(struct repair_op);
    struct repair_batch *batch = mem_alloc(size);

    batch->next = node->repair_batches;
    node->repair_batches = batch;
    batch->charged = size + bytes;
    node->peer_bytes += batch->charged;
    return batch;
}

/* Its `run` is called later, never from here. */
static void batch_add(struct node *node, struct repair_batch *batch, struct replica_op op,
                      struct bytes object)
{
    struct repair_op *added = &batch->ops[batch->waiting++];

    op.key.partition = layout_partition(node->layout, op.key.position);
    *added = (struct repair_op){op, batch, object};
    replica_begin(node, &added->op);
}

static void batch_free(struct node *node, struct repair_batch *batch)
{
    struct repair_batch **at = &node->repair_batches;

    while (*at != batch)
        at = &(*at)->next;
    *at = batch->next;
    node->peer_bytes -= batch->charged;
    buffer_fini(&batch->bytes);
    mem_free(batch);
}

static bool is_working(const struct node *node)
{
    return node->phase == NODE_SERVING && !node->disk_failed && !node->disk_stalled;
}

static struct tree_owner self_of(const struct node *node)
{
    return (struct tree_owner){(unsigned)node->self_member, node->config.loop, node->config.loops};
}

/* --- answering --- */

static void reply(struct node *node, uint64_t link, struct message message)
{
    message.kind = MESSAGE_EXCHANGED;
    message.flags = !node->repair || repair_any_behind(node->repair) ? MESSAGE_BEHIND : 0;
    link_send(node, link, &message, node_after(node, false));
}

static void end_answer(struct node *node, struct repair_batch *batch)
{
    const struct message message = {
        .id = batch->call, .timeout_ms = batch->pause_ms, .payload = buffer_bytes(&batch->bytes)};

    if (!node->disk_failed) /* else the link is closed, and the records may not be written */
        reply(node, batch->link, message);
    batch_free(node, batch);
}

/* A damaged record is lost, and is left out. One that the disk refuses to read may be whole: the
 * asker must not count this comparison. */
static void read_run(struct node *node, struct replica_op *op, int outcome,
                     const struct store_record *found)
{
    struct repair_batch *batch = CONTAINER_OF(op, struct repair_op, op)->batch;
    struct exchange_record record = {.position = op->key.position};

    if (found && batch->bytes.size + found->object.size < ANSWER_SIZE_MAX)
        record = (struct exchange_record){0, found->key.bucket, found->key.key, found->object};
    if (outcome != STORE_E_ABSENT && outcome != STORE_E_UNREADABLE)
        exchange_record_append(&batch->bytes, &record);
    if (--batch->waiting == 0)
        end_answer(node, batch);
}

static void begin_answer(struct node *node, uint64_t link, uint64_t call,
                         struct exchange_answer *answer)
{
    const struct tree_item *items = (const struct tree_item *)answer->reads.data;
    const unsigned count = (unsigned)(answer->reads.size / sizeof(*items));
    struct repair_batch *batch = batch_new(node, count, answer->work.bytes);

    batch->link = link;
    batch->call = call;
    batch->pause_ms =
        budget_spend(&node->budget, node->now_ms, answer->work.records, answer->work.bytes);
    buffer_reserve(&batch->bytes, answer->bytes.size + answer->work.bytes);
    buffer_append(&batch->bytes, answer->bytes.data, answer->bytes.size);
    for (unsigned i = 0; i < count; i++) {
        const struct store_key key = {
            .position = items[i].position, .fingerprint = items[i].fingerprint, .nameless = true};

        batch_add(node, batch, (struct replica_op){.key = key, .run = read_run}, bytes_of(NULL, 0));
    }
    if (count == 0)
        end_answer(node, batch);
}

void repair_driver_question(struct node *node, const struct link *link,
                            const struct message *message)
{
    struct exchange_answer answer = {0};

    if (node->repair && is_working(node) && message->layout == node->layout->digest &&
        node->peer_bytes <= node->config.inflight_bytes_max / 2 &&
        repair_answer(node->repair, message->payload, &answer) == 0)
        begin_answer(node, link->id, message->id, &answer);
    else
        reply(node, link->id, (struct message){.id = message->id, .outcome = MESSAGE_NOT_READY});
    buffer_fini(&answer.bytes);
    buffer_fini(&answer.reads);
}

/* --- merging --- */

static bool all_owners_answer(const struct node *node, unsigned partition)
{
    struct preflist list;

    layout_preflist(node->layout, partition, &list);
    for (unsigned i = 0; i < list.owner_count; i++) {
        const struct member_peers *peers = &node->member_peers[list.member[i]];

        if (list.member[i] != node->self_member && !peers->repair_links[partition % peers->loops])
            return false;
    }
    return true;
}

/* One owner's copy may lack writes that the damaged record had, so the partition gives up its vote
 * until it was compared with all. While an owner is away it is better that only this key has none.
 */
static int replace_damaged(struct node *node, struct replica_merge *merge)
{
    if (!all_owners_answer(node, merge->key->partition))
        return 0;
    if (store_floor(node->store) == STORE_FLOOR_RESERVE)
        return STORE_E_FULL;
    votes_lose(node, merge->key->partition);
    recent_forget(node->recent, merge->key->position, node->now_ms);
    return replica_merge(node, merge, NULL);
}

static void not_merged(struct node *node, unsigned partition)
{
    repair_driver_note(node,
                       (struct repair_event){.kind = REPAIR_NOT_MERGED, .partition = partition});
}

static void end_merge(struct node *node, struct repair_batch *batch)
{
    const unsigned changed = batch->changed;

    node->counters.repair_records += changed;
    batch_free(node, batch);
    step(node, (struct repair_event){.kind = REPAIR_MERGED, .changed = changed});
}

static void merge_run(struct node *node, struct replica_op *op, int outcome,
                      const struct store_record *found)
{
    struct repair_op *own = CONTAINER_OF(op, struct repair_op, op);
    struct replica_merge merge = {.key = &op->key, .object = own->object};

    if (!is_working(node))
        outcome = STORE_E_FAILED;
    else if (outcome == STORE_E_ABSENT && store_floor(node->store) >= STORE_FLOOR_REPLICA)
        outcome = STORE_E_FULL;
    else if (outcome == STORE_E_UNREADABLE)
        outcome = replace_damaged(node, &merge);
    else if (outcome == 0 || outcome == STORE_E_ABSENT)
        outcome = replica_merge(node, &merge, found);
    if (outcome != 0) {
        node->counters.repair_failures++;
        not_merged(node, op->key.partition);
    }
    if (merge.changed) /* older ids would only push out those that a retry may ask for */
        replica_remember_news(node, &op->key, node->wall_ms - RECENT_MS);
    own->batch->changed += merge.changed;
    if (--own->batch->waiting == 0)
        end_merge(node, own->batch);
}

/* False: there is nothing to wait for. */
static bool begin_merge(struct node *node, struct bytes records)
{
    struct reader reader = {.rest = records};
    struct exchange_record record;
    struct repair_batch *batch;
    unsigned count = 0;

    while (exchange_record_next(&reader, &record))
        count++;
    batch = batch_new(node, count, records.size);
    buffer_append(&batch->bytes, records.data, records.size);
    reader = (struct reader){.rest = buffer_bytes(&batch->bytes)};
    while (exchange_record_next(&reader, &record)) {
        struct store_key key = {
            .position = record.position, .bucket = record.bucket, .key = record.key};

        if (record.object.size > 0)
            key.position = ring_position(node->layout->parameters.ring_seed, key.bucket, key.key);
        key.partition = layout_partition(node->layout, key.position);
        if (record.object.size == 0 || tree_place(node->layout, self_of(node), key.partition) < 0) {
            not_merged(node, key.partition);
            continue;
        }
        batch_add(node, batch, (struct replica_op){.key = key, .exclusive = true, .run = merge_run},
                  record.object);
    }
    if (batch->waiting > 0)
        return true;
    batch_free(node, batch);
    return false;
}

/* --- asking --- */

/* The link on which the peer can be asked; 0: none. */
static uint64_t link_of(const struct peer *peer)
{
    return peer_usable(peer) && peer->bulk.greeted && (peer->features & MESSAGE_FEATURE_EXCHANGE)
               ? peer->bulk.link
               : 0;
}

static bool ask(struct node *node, struct tree_owner partner, struct bytes question)
{
    struct peer *peer = node->member_peers[partner.member].at[partner.loop];
    struct message message = {
        .kind = MESSAGE_EXCHANGE, .layout = node->layout->digest, .payload = question};

    assert(!node->repair_call);
    if (!is_working(node) || !link_of(peer) || peer->loops != partner.loops)
        return false;
    node->counters.repair_tree_bytes += question.size;
    node->repair_call = peer_call(node, peer, (struct call_for){CALL_EXCHANGE, peer, 0}, &message,
                                  (struct after){0});
    return node->repair_call != NULL;
}

static void step(struct node *node, struct repair_event event)
{
    while (event.kind) {
        struct repair_effects effects;

        event.now_ms = node->now_ms;
        repair_step(node->repair, &event, &effects);
        node->counters.repair_tree_bytes += event.bytes.size - effects.records.size;
        event = (struct repair_event){0};
        if (effects.records.size > 0 && !begin_merge(node, effects.records))
            event.kind = REPAIR_MERGED;
        else if (effects.question.size > 0 && !ask(node, effects.partner, effects.question))
            event.kind = REPAIR_NO_ANSWER;
    }
}

void repair_driver_note(struct node *node, struct repair_event event)
{
    struct repair_effects none;

    assert(event.kind > REPAIR_MERGED);
    event.now_ms = node->now_ms;
    if (node->repair)
        repair_step(node->repair, &event, &none);
}

void repair_driver_answer(struct node *node, const struct message *message)
{
    struct peer *peer = node->repair_call->owner;

    call_end(node, TAKE(node->repair_call));
    if (message)
        peer->behind = message->flags & MESSAGE_BEHIND;
    if (!message || message->outcome != MESSAGE_DONE) {
        step(node, (struct repair_event){.kind = REPAIR_NO_ANSWER});
        return;
    }
    step(node, (struct repair_event){.kind = REPAIR_ANSWER,
                                     .bytes = message->payload,
                                     .pause_ms = message->timeout_ms});
}

/* --- time --- */

static void start(struct node *node)
{
    const struct repair_config config = {.layout = node->layout,
                                         .self = self_of(node),
                                         .source = store_tree_source(node->store),
                                         .budget = &node->budget,
                                         .seed = prng_next(&node->prng)};

    node->repair = repair_new(&config, node->now_ms);
    if (node->catching_up)
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_LOST_ALL});
    else if (node->has_state)
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_AWAY});
}

static void follow_partner(struct node *node, struct tree_owner partner)
{
    struct member_peers *peers = &node->member_peers[partner.member];
    struct peer *peer = peers->at[partner.loop];
    const uint64_t former = peers->repair_links[partner.loop], link = link_of(peer);

    if (link == former)
        return;
    peers->repair_links[partner.loop] = link;
    if (former && peer)
        peer->behind = true; /* until it says otherwise */
    if (former)
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_DOWN, .partner = partner});
    if (link)
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_UP, .partner = partner});
}

void repair_driver_tick(struct node *node, uint64_t gap_ms)
{
    const struct call *call = node->repair_call;

    if (!is_working(node) || node->self_member < 0)
        return;
    if (!node->repair)
        start(node);
    else if (gap_ms >= AWAY_MS)
        repair_driver_note(node, (struct repair_event){.kind = REPAIR_AWAY});
    for (unsigned member = 0; member < node->layout->member_count; member++) {
        for (unsigned loop = 0; loop < LOOPS_MAX; loop++)
            follow_partner(node,
                           (struct tree_owner){member, loop, node->member_peers[member].loops});
    }
    if (call &&
        (!link_of(call->owner) ||
         node->awake_ms >= MAX(call->sent_awake_ms, call->lane->heard_awake_ms) + SILENCE_MS)) {
        call_abandon(TAKE(node->repair_call));
        step(node, (struct repair_event){.kind = REPAIR_NO_ANSWER});
    }
    votes_tick(node);
}

uint64_t repair_driver_wake_ms(const struct node *node)
{
    return node->repair && is_working(node) ? repair_wake_ms(node->repair) : UINT64_MAX;
}

void repair_driver_wake(struct node *node)
{
    if (node->now_ms >= repair_driver_wake_ms(node))
        step(node, (struct repair_event){.kind = REPAIR_TICK});
}

void repair_driver_fini(struct node *node)
{
    while (node->repair_batches)
        batch_free(node, node->repair_batches);
    repair_free(node->repair);
}
