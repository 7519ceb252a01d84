/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves the READ and APPLY requests of peers. */
#include "node/machine.h"
#include "proto/memory.h"

#include <inttypes.h>

enum {
    SPARE_MAX = 4096,             /* operations of peers kept for reuse, */
    SPARE_BLOCK_SIZE = 512,       /* with this room for bucket, key and object */
    DIGEST_NOT_WORTH_SIZE = 1024, /* smaller objects are sent even where a digest would do */
};

/* An APPLY or READ of a peer, while it is under way. */
struct peer_op {
    struct replica_op op;
    uint64_t link, id;
    uint32_t flags;
    size_t size; /* of this, with the block */
    uint64_t begun_us;
    uint64_t target;
    struct bytes object;
    struct request_id request_id;
    bool took_before; /* that request, before the read began: else the record read may lack it */
    uint8_t block[];
};

/* With a block of `size` bytes; nothing is set. */
static struct peer_op *peer_op_new(struct node *node, size_t size)
{
    struct replica_op *spare = node->spare_op;

    if (size > SPARE_BLOCK_SIZE)
        return mem_resize(NULL, 1, sizeof(struct peer_op) + size);
    if (!spare)
        return mem_resize(NULL, 1, sizeof(struct peer_op) + SPARE_BLOCK_SIZE);
    node->spare_op = spare->next;
    node->spare_op_count--;
    return CONTAINER_OF(spare, struct peer_op, op);
}

static void peer_op_free(struct node *node, struct peer_op *op)
{
    assert(node->peer_bytes >= op->size);
    node->peer_bytes -= op->size;
    if (op->size > sizeof(*op) + SPARE_BLOCK_SIZE || node->spare_op_count == SPARE_MAX) {
        mem_free(op);
        return;
    }
    op->op.next = node->spare_op;
    node->spare_op = &op->op;
    node->spare_op_count++;
}

/* This node's own repairs come without a link: nobody asked for them. */
static void note_operation(struct node *node, const struct peer_op *op,
                           enum metrics_operation operation, uint32_t outcome)
{
    if (!op->link)
        return;
    node->counters.operations[operation][outcome]++;
    histogram_add(&node->counters.operation_us[operation], &histogram_time,
                  node->now_us - op->begun_us);
}

/* Also when its time is over (R-deadline): the peer waits no more, but perhaps nobody sends it
 * again. */
static void apply_run(struct node *node, struct replica_op *op, int outcome,
                      const struct store_record *record)
{
    struct peer_op *apply = CONTAINER_OF(op, struct peer_op, op);
    struct message reply = {.kind = MESSAGE_APPLIED, .id = apply->id, .store_id = node->store_id};
    /* What is kept for others has no vote: any whole object may replace what is lost of it. What
     * the disk refuses to read (STORE_E_REFUSED) is not lost. */
    bool replace = outcome == STORE_E_UNREADABLE &&
                   ((apply->flags & MESSAGE_REPAIR) || op->key.space == STORE_HINT);
    struct replica_merge merge = {
        .key = &op->key, .object = apply->object, .target = apply->target};
    int r = outcome;

    if (node->disk_failed || node->disk_stalled) /* even an unchanged copy may not be written */
        r = node->disk_failed ? STORE_E_FAILED : STORE_E_FULL;
    else if (outcome == 0 || outcome == STORE_E_ABSENT || replace)
        r = replica_merge(node, &merge, record);
    if (merge.changed)
        replica_remember_news(node, &op->key, 0);
    if (replace && r == 0) /* it may lack what the damaged one took */
        recent_forget(node->recent, op->key.position, node->now_ms);
    reply.outcome = replica_outcome(node, r);
    if (apply->target == 0)
        reply.flags |= MESSAGE_OWNER;
    if (r == 0)
        reply.flags |= apply->flags & MESSAGE_SYNC;
    if (apply->target != 0)
        handoff_count_hint(node, reply.outcome);
    if (apply->flags & MESSAGE_HANDOFF)
        handoff_give_credit(node, apply->link, apply->object, &reply);
    note_operation(node, apply, METRICS_APPLY, reply.outcome);
    if (apply->id)
        link_send(node, apply->link, &reply,
                  node_after(node, r == 0 && (apply->flags & MESSAGE_SYNC)));
    if (r == STORE_E_UNREADABLE)
        requests_repair(node, &op->key, 0);
    peer_op_free(node, apply);
}

static void read_run(struct node *node, struct replica_op *op, int outcome,
                     const struct store_record *record)
{
    struct peer_op *read = CONTAINER_OF(op, struct peer_op, op);
    struct message reply = {.kind = MESSAGE_READ_REPLY, .id = read->id, .store_id = node->store_id};
    struct object *object = &node->local;
    bool ask_request = read->flags & MESSAGE_REQUEST_ID;
    bool digest =
        (read->flags & MESSAGE_DIGEST) && record && record->object.size > DIGEST_NOT_WORTH_SIZE;

    if (node->disk_failed || node->now_ms >= op->deadline_ms) {
        record = NULL; /* it may not be written; or nobody waits for it (R-deadline) */
        outcome = node->disk_failed ? STORE_E_FAILED : REPLICA_E_OVERLOADED;
    }
    object_clear(object);
    reply.outcome = replica_outcome(node, outcome);
    reply.flags |= read->op.key.space == STORE_OWN ? MESSAGE_OWNER : 0;
    reply.flags |= replica_votes(node, &op->key) ? MESSAGE_CAUGHT_UP : 0;
    if (record && (digest || ask_request) && !object_decode(object, record->object))
        reply.outcome = MESSAGE_UNREADABLE;
    if (ask_request && (object_has_request(object, &read->request_id, NULL) ||
                        (read->took_before && replica_took(node, &op->key, &read->request_id))))
        reply.flags |= MESSAGE_REQUEST_ID;
    if (ask_request && recent_forgot(node->recent, &read->request_id, node->now_ms, node->wall_ms))
        reply.flags |= MESSAGE_FORGOTTEN;
    if (digest && reply.outcome == MESSAGE_DONE) {
        reply.flags |= MESSAGE_DIGEST;
        reply.digest =
            object_digest(object, node->layout->parameters.tree_key, op->key.bucket, op->key.key);
    } else if (record && reply.outcome == MESSAGE_DONE) {
        reply.object = record->object;
    }
    note_operation(node, read, METRICS_READ, reply.outcome);
    link_send(node, read->link, &reply, node_after(node, false))->size = op->large;
    peer_op_free(node, read);
}

/* Whether this node is an owner of the partition; a peer that believes otherwise has another
 * layout. */
static bool owns(const struct node *node, const struct preflist *list)
{
    for (unsigned i = 0; i < list->owner_count; i++)
        if ((int)list->member[i] == node->self_member)
            return true;
    return false;
}

static bool is_owner_id(const struct node *node, const struct preflist *list, uint64_t id)
{
    for (unsigned i = 0; i < list->owner_count; i++)
        if (node->layout->members[list->member[i]].id == id)
            return true;
    return false;
}

static enum message_outcome refusal(const struct node *node, const struct message *message,
                                    const struct preflist *list, bool mine)
{
    if (message->layout != node->layout->digest)
        return MESSAGE_STALE;
    if (node->peer_bytes > node->config.inflight_bytes_max)
        return MESSAGE_OVERLOADED;
    if (node->disk_failed)
        return MESSAGE_DISK_FAILED;
    if (message->kind == MESSAGE_APPLY && message->target != 0 &&
        store_floor(node->store) >= STORE_FLOOR_REPLICA)
        return MESSAGE_DISK_FULL;
    if (message->kind == MESSAGE_APPLY && message->target == 0 && !mine)
        return MESSAGE_STALE;
    if (message->kind == MESSAGE_APPLY && message->target != 0 &&
        (mine || !is_owner_id(node, list, message->target)))
        return MESSAGE_STALE;
    return MESSAGE_DONE;
}

/* This node's own repairs come without a link. */
static void refuse(struct node *node, const struct link *link, const struct message *reply)
{
    bool apply = reply->kind == MESSAGE_APPLIED;

    if (!link->id)
        return;
    node->counters.operations[apply ? METRICS_APPLY : METRICS_READ][reply->outcome]++;
    link_send(node, link->id, reply, (struct after){0});
}

/* The message as an operation that outlives it. */
static struct peer_op *keep_message(struct node *node, const struct link *link,
                                    const struct message *message, const struct store_key *key)
{
    size_t size = message->bucket.size + message->key.size + message->object.size;
    bool apply = message->kind == MESSAGE_APPLY;
    struct peer_op *op = peer_op_new(node, size);
    uint8_t *at = op->block;

    *op = (struct peer_op){
        .op = {.key = *key, .exclusive = apply, .run = apply ? apply_run : read_run},
        .link = link->id,
        .id = message->id,
        .flags = message->flags,
        .size = sizeof(*op) + size,
        .begun_us = node->now_us,
        .target = message->target,
        .request_id = message->request_id,
    };
    if (!apply) {
        op->op.deadline_ms =
            node->now_ms + (message->timeout_ms ? message->timeout_ms : TIMEOUT_MS_MAX);
        op->took_before =
            (message->flags & MESSAGE_REQUEST_ID) && replica_took(node, key, &message->request_id);
        op->op.link = message->flags & MESSAGE_DIGEST ? 0 : link->id;
    }
    op->op.key.bucket = bytes_place(&at, message->bucket);
    op->op.key.key = bytes_place(&at, message->key);
    op->object = bytes_place(&at, message->object);
    return op;
}

void replica_on_message(struct node *node, struct link *link, const struct message *message)
{
    struct message reply = {.kind = message->kind == MESSAGE_APPLY ? MESSAGE_APPLIED
                                                                   : MESSAGE_READ_REPLY,
                            .id = message->id,
                            .outcome = MESSAGE_NOT_READY,
                            .store_id = node->store_id};
    struct store_key key = {0};
    struct preflist list;
    struct peer_op *op;
    bool mine;

    if (!node->layout || node->stop_when_open ||
        (node->phase != NODE_SERVING && node->phase != NODE_STOPPING)) {
        refuse(node, link, &reply);
        return;
    }
    key.position = ring_position(node->layout->parameters.ring_seed, message->bucket, message->key);
    key.partition = layout_partition(node->layout, key.position);
    layout_preflist(node->layout, key.partition, &list);
    mine = owns(node, &list);
    key.space = mine ? STORE_OWN : STORE_HINT;
    if (!sibling_for(node, key.partition)) /* else it is for another loop */
        reply.outcome = refusal(node, message, &list, mine);
    if (reply.outcome != MESSAGE_DONE) {
        if (message->target != 0)
            handoff_count_hint(node, reply.outcome);
        reply.layout = node->layout->digest;
        refuse(node, link, &reply);
        return;
    }
    op = keep_message(node, link, message, &key);
    node->peer_requests += link->id && !(message->flags & (MESSAGE_HANDOFF | MESSAGE_REPAIR));
    node->peer_bytes += op->size;
    replica_begin(node, &op->op);
}

void serve_free_ops(struct replica_op *op)
{
    while (op) {
        struct replica_op *next = op->next;

        if (op->run == apply_run || op->run == read_run)
            mem_free(CONTAINER_OF(op, struct peer_op, op));
        op = next;
    }
}
