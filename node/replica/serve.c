/* SPDX-License-Identifier: Apache-2.0
 *
 * Serves the READ, APPLY and JOIN requests of peers. */
#include "node/replica/private.h"
#include "proto/base/memory.h"

enum {
    FREE_OPS_MAX = 4096,          /* peers' operations that are kept for reuse */
    OP_BLOCK_SIZE = 512,          /* the room in each of them for bucket, key and object */
    DIGEST_NOT_WORTH_SIZE = 1024, /* smaller objects are sent even where a digest would do */
};

/* A request of a peer, while it is under way. */
struct peer_op {
    struct replica_op op;
    /* The operation holds a reference, so that the next epoch is not announced before it ends. */
    struct epoch *epoch;
    bool late, partial;
    uint64_t link, id;
    uint32_t flags;
    size_t size; /* of this struct and its block */
    uint64_t begun_us;
    uint64_t target, predecessor;
    uint64_t asked_in; /* the epoch in which the request began */
    uint64_t horizon;  /* horizon.epoch before the read began, if the peer asks for it */
    struct bytes object;
    struct request_id request_id;
    /* `request_id` was applied to the key before the read began. A later attempt does not count,
     * because the record that was read may lack it. */
    bool took_before;
    uint8_t block[];
};

/* Returns an uninitialised operation with a block of `size` bytes. */
static struct peer_op *peer_op_new(struct replica *replica, size_t size)
{
    struct replica_op *reused = replica->free_op;

    if (size > OP_BLOCK_SIZE)
        return mem_resize(NULL, 1, sizeof(struct peer_op) + size);
    if (!reused)
        return mem_resize(NULL, 1, sizeof(struct peer_op) + OP_BLOCK_SIZE);
    replica->free_op = reused->next;
    mem_prefetch(replica->free_op, sizeof(struct peer_op) + size);
    assert(replica->free_op_count > 0);
    replica->free_op_count--;
    return CONTAINER_OF(reused, struct peer_op, op);
}

static void peer_op_free(struct replica *replica, struct peer_op *op)
{
    assert(replica->late_ops >= op->late);
    assert(replica->env->peer_bytes >= op->size);
    replica->env->peer_bytes -= op->size;
    epoch_free(TAKE(op->epoch));
    replica->late_ops -= op->late;
    if (op->size > sizeof(*op) + OP_BLOCK_SIZE ||
        replica->free_op_count >= MIN(FREE_OPS_MAX, replica->env->limits.spare / OP_BLOCK_SIZE)) {
        mem_free(op);
        return;
    }
    op->op.next = replica->free_op;
    replica->free_op = &op->op;
    replica->free_op_count++;
}

/* This node's own repairs have no link, and are not counted. */
static void note_operation(struct replica *replica, const struct peer_op *op,
                           enum metrics_operation operation, uint32_t outcome)
{
    if (!op->link)
        return;
    replica->env->counters.operations[operation][outcome]++;
    histogram_add(&replica->env->counters.operation_us[operation], &histogram_time,
                  replica->env->now_us - op->begun_us);
}

/* True if the hash in the index answers the peer, so that the record need not be read. */
static bool hash_is_enough(void *owner, struct replica_op *op)
{
    const struct peer_op *asked = CONTAINER_OF(op, struct peer_op, op);

    if (!op->exclusive)
        return (asked->flags & (MESSAGE_DIGEST | MESSAGE_REQUEST_ID)) == MESSAGE_DIGEST &&
               (asked->predecessor == 0 || op->item_hash == asked->predecessor);
    return op->item_hash == asked->predecessor && replica_may_replace(owner, asked->object);
}

/* Whether the peer's object may replace a record that is damaged here.
 *
 * An ordinary write may not: the damaged record could have held a sibling that the write lacks, and
 * this owner would then vote without it. A repair may, because it was merged from the other owners.
 * So may a hint, which has no vote, and a damage marker, which changes no record. Only anti-entropy
 * replaces a damaged register, because it first takes the partition's vote away. */
static bool replaces_damaged(const struct replica_op *op, const struct replica_copy *copy,
                             int outcome)
{
    /* A record that the disk refuses to read (STORE_E_REFUSED) is not damaged. */
    return outcome == STORE_E_UNREADABLE && !store_key_is_register(&op->key) &&
           ((copy->flags & MESSAGE_REPAIR) || op->key.space == STORE_HINT ||
            replica_is_marker(copy->object));
}

/* After a damaged record is replaced, forgets its request ids and resets the horizon
 * (retries/horizon.h), because the new record may lack some of its writes. */
static void forget_damaged(struct replica *replica, const struct store_key *key)
{
    recent_forget(replica->recent, key->position, replica->env->now_ms);
    horizon_forget(replica);
}

int replica_apply(struct replica *replica, const struct replica_op *op,
                  const struct replica_copy *copy, int outcome, const struct store_record *record)
{
    const bool was_read = outcome == 0 || outcome == STORE_E_ABSENT;
    const bool replace = replaces_damaged(op, copy, outcome);
    struct replica_merge merge = {.key = &op->key,
                                  .object = copy->object,
                                  .target = copy->target,
                                  .replaces = outcome == REPLICA_UNREAD,
                                  .is_handoff = copy->flags & MESSAGE_HANDOFF};
    int r;

    /* Even a record that needs no change may not have reached the disk. */
    if (replica->disk_failed || replica->disk_stalled)
        return replica->disk_failed ? STORE_E_FAILED : STORE_E_FULL;
    if (!was_read && !merge.replaces && !replace)
        return outcome;
    if (merge.is_handoff && was_read && !replica_may_fetch(replica, &merge, record))
        return STORE_E_FULL;
    r = replica_merge(replica, &merge, record);
    if (merge.changed)
        replica_remember_news(replica, merge.key, 0);
    if (replace && r == 0)
        forget_damaged(replica, merge.key);
    return r;
}

/* Returns the condition that holds back the acknowledgement of a copy. If the copy has changed
 * nothing, as with a get's write-back, its sync need not wait for later writes of other keys. */
static struct after after_apply(const struct replica *replica, const struct peer_op *apply,
                                bool synced)
{
    struct after after = replica_after(replica, synced);

    if (synced && after.write != 0 && !(apply->flags & MESSAGE_HANDOFF))
        after.write = store_unsynced_write(replica->store, &apply->op.key);
    return after;
}

/* A copy is applied even after its timeout, because it may never be sent again. */
static void serve_apply(void *owner, struct replica_op *op, int outcome,
                        const struct store_record *record)
{
    struct replica *replica = owner;
    struct peer_op *apply = CONTAINER_OF(op, struct peer_op, op);
    const struct replica_copy copy = {apply->object, apply->target, apply->flags};
    const int r = replica_apply(replica, op, &copy, outcome, record);
    struct message reply = {.kind = MESSAGE_APPLIED,
                            .id = apply->id,
                            .store_id = replica->env->store_id,
                            .outcome = replica_outcome(replica, r)};

    assert(op->exclusive);
    if (r == 0) {
        reply.flags |= apply->flags & MESSAGE_SYNC;
        if (apply->flags & MESSAGE_UNRELAYED)
            lag_inherit(replica);
        if (apply->flags & MESSAGE_ITEM_HASH)
            reply.digest.low = store_item_hash(replica->store, &op->key);
    }
    if (apply->target == 0)
        reply.flags |= MESSAGE_OWNER;
    else
        hint_intake_count(replica, reply.outcome);
    if (apply->flags & MESSAGE_HANDOFF)
        hint_intake_credit(replica, apply->link, apply->object, &reply);
    note_operation(replica, apply, METRICS_APPLY, reply.outcome);
    if (apply->id) {
        peers_send(replica->peers, apply->link, &reply,
                   after_apply(replica, apply, r == 0 && (apply->flags & MESSAGE_SYNC)));
    }
    if (r == STORE_E_UNREADABLE && !store_key_is_register(&op->key))
        replica_report_damaged(replica, &op->key, 0);
    peer_op_free(replica, apply);
}

static uint32_t age_flags(const struct replica *replica, const struct peer_op *read,
                          const struct store_record *record)
{
    const uint64_t date = replica_date(replica, record);
    const uint64_t age = date > read->asked_in ? 0 : read->asked_in + 1 - date;

    return (uint32_t)MIN(age, MESSAGE_AGE_MAX) << MESSAGE_AGE_SHIFT;
}

/* Returns flags for a retried write: whether this node has applied it, may have forgotten it, or
 * can rule out that it was applied and purged (node/RETRIES.md). */
static uint32_t retry_flags(struct replica *replica, const struct peer_op *read,
                            const struct object *object)
{
    const struct request_id *id = &read->request_id;
    const struct store_key *key = &read->op.key;
    uint32_t flags = 0;

    if (object_has_request(object, id, NULL) ||
        (read->took_before && replica_has_applied(replica, key, id)))
        flags |= MESSAGE_REQUEST_ID;
    if (recent_forgot(replica->recent, id, replica->env->now_ms, replica->env->wall_ms))
        flags |= MESSAGE_FORGOTTEN;
    if (replica_missed_id(replica, key, id))
        flags |= MESSAGE_UNTRACKED;
    if (replica_rules_out_purge(replica, key, id))
        flags |= MESSAGE_UNPURGED;
    return flags;
}

/* Returns flags that say whether this copy is an owner's, votes, awaits its sync, or is damaged. */
static uint32_t standing_flags(const struct replica *replica, const struct peer_op *read,
                               int outcome)
{
    uint32_t flags = read->partial ? MESSAGE_PARTIAL : 0;

    if (read->op.key.space == STORE_OWN)
        flags |= MESSAGE_OWNER;
    if (replica_votes(replica, &read->op.key))
        flags |= MESSAGE_CAUGHT_UP;
    if (read->flags & MESSAGE_SYNC && store_unsynced_write(replica->store, &read->op.key))
        flags |= MESSAGE_UNSYNCED;
    if (outcome == STORE_E_UNREADABLE)
        flags |= read->op.has_damage_marker ? MESSAGE_DAMAGE_MARKER : MESSAGE_DAMAGED;
    return flags;
}

static void serve_read(void *owner, struct replica_op *op, int outcome,
                       const struct store_record *record)
{
    struct replica *replica = owner;
    struct peer_op *read = CONTAINER_OF(op, struct peer_op, op);
    struct message reply = {
        .kind = MESSAGE_READ_REPLY, .id = read->id, .store_id = replica->env->store_id};
    struct object *object = &replica->local;
    bool ask_request = read->flags & MESSAGE_REQUEST_ID;
    bool digest =
        (read->flags & MESSAGE_DIGEST) && record && record->object.size > DIGEST_NOT_WORTH_SIZE &&
        !is_register_bucket(op->key.bucket) &&
        (read->predecessor == 0 || store_record_hash(replica->store, record) == read->predecessor);

    assert(!op->exclusive);
    if (replica->disk_failed || replica->env->now_ms >= op->deadline_ms) {
        record = NULL; /* the record may be unwritten, or the peer has timed out */
        outcome = replica->disk_failed ? (int)STORE_E_FAILED : (int)REPLICA_E_OVERLOADED;
    }
    object_clear(object);
    reply.outcome = outcome == REPLICA_UNREAD ? MESSAGE_DONE : replica_outcome(replica, outcome);
    reply.flags = standing_flags(replica, read, outcome);
    if (record && (digest || ask_request) && !object_decode(object, record->object))
        reply.outcome = MESSAGE_UNREADABLE;
    if (ask_request)
        reply.flags |= retry_flags(replica, read, object);
    if (outcome == REPLICA_UNREAD) {
        reply.flags |= MESSAGE_DIGEST | MESSAGE_ITEM_HASH;
        reply.digest.low = op->item_hash;
    } else if (digest && reply.outcome == MESSAGE_DONE) {
        reply.flags |= MESSAGE_DIGEST;
        reply.digest = object_digest(object, replica->cluster->layout->parameters.tree_key,
                                     op->key.bucket, op->key.key);
    } else if (record && reply.outcome == MESSAGE_DONE) {
        reply.object = record->object;
        reply.flags |= age_flags(replica, read, record);
    }
    reply.epoch = read->horizon;
    note_operation(replica, read, METRICS_READ, reply.outcome);
    peers_send(replica->peers, read->link, &reply, replica_after(replica, false))->size = op->large;
    peer_op_free(replica, read);
}

static bool index_answers_join(void *, struct replica_op *op)
{
    const struct peer_op *join = CONTAINER_OF(op, struct peer_op, op);

    return join_skips_read(op, join->predecessor, join->object);
}

static void serve_join(void *owner, struct replica_op *op, int outcome,
                       const struct store_record *record)
{
    struct replica *replica = owner;
    struct peer_op *join = CONTAINER_OF(op, struct peer_op, op);
    struct message reply = {.kind = MESSAGE_JOINED, .id = join->id};
    const struct after after = join_serve(replica, op, outcome, record,
                                          (struct join_request){join->predecessor, join->object,
                                                                join->flags & MESSAGE_FOR_DELETE,
                                                                join->flags & MESSAGE_FENCES},
                                          &reply);

    note_operation(replica, join, join->object.size > 0 ? METRICS_APPLY : METRICS_READ,
                   reply.outcome);
    peers_send(replica->peers, join->link, &reply, after);
    peer_op_free(replica, join);
}

static enum message_outcome check_request(const struct replica *replica,
                                          const struct message *message,
                                          const struct key_preflist *preflist,
                                          const struct store_key *key)
{
    const bool mine = preflist_is_own(preflist);

    if (replica->env->peer_bytes > replica->env->config.inflight_bytes_max)
        return MESSAGE_OVERLOADED;
    if (replica->disk_failed)
        return MESSAGE_DISK_FAILED;
    /* Without room for hints, accept only one that is no larger than the hint it replaces. */
    if (message->kind == MESSAGE_APPLY && message->target != 0 && !store_may_hint(replica->store) &&
        message->object.size > store_size(replica->store, key))
        return MESSAGE_DISK_FULL;
    if (message->flags & MESSAGE_SPARE && hint_intake_declines(replica, key))
        return MESSAGE_MEMORY_FULL;
    if (message->kind != MESSAGE_READ && message->target == 0 && !mine)
        return MESSAGE_STALE;
    if (message->kind == MESSAGE_APPLY && message->target != 0 &&
        !preflist_has_owner(preflist, message->target))
        return MESSAGE_STALE;
    return MESSAGE_DONE;
}

/* Without a link, the request is this node's own repair, and gets no reply. */
static void send_refusal(struct replica *replica, uint64_t link, const struct message *request,
                         enum message_outcome outcome, uint64_t cluster_id)
{
    const struct message reply = {.kind = message_rules[request->kind].reply,
                                  .id = request->id,
                                  .outcome = outcome,
                                  .cluster_id = cluster_id,
                                  .store_id = replica->env->store_id};
    const bool apply = reply.kind != MESSAGE_READ_REPLY;

    assert(outcome != MESSAGE_DONE);
    if (!link)
        return;
    replica->env->counters.operations[apply ? METRICS_APPLY : METRICS_READ][outcome]++;
    peers_send(replica->peers, link, &reply, (struct after){0});
}

/* Copies the message into an operation that outlives it. */
static struct peer_op *keep_message(struct replica *replica, uint64_t link,
                                    const struct message *message, const struct store_key *key)
{
    size_t size = message->bucket.size + message->key.size + message->object.size;
    bool apply = message->kind == MESSAGE_APPLY;
    struct peer_op *op = peer_op_new(replica, size);
    uint8_t *at = op->block;

    *op = (struct peer_op){
        .op = {.key = *key,
               .exclusive = apply,
               .owner = replica,
               .run = apply ? serve_apply : serve_read},
        .epoch = epoch_ref(replica->cluster->epoch),
        .link = link,
        .id = message->id,
        .flags = message->flags,
        .size = sizeof(*op) + size,
        .begun_us = replica->env->now_us,
        .target = message->target,
        .predecessor = message->predecessor,
        .request_id = message->request_id,
    };
    if ((apply && message->predecessor) || (message->flags & MESSAGE_ITEM_HASH))
        op->op.skips_read = hash_is_enough;
    if (message->kind == MESSAGE_JOIN) {
        op->op.exclusive = true;
        op->op.only_reads = message->object.size == 0;
        op->op.skips_read = index_answers_join;
        op->op.run = serve_join;
    } else if (!apply) {
        op->op.deadline_ms =
            replica->env->now_ms + (message->timeout_ms ? message->timeout_ms : TIMEOUT_MS_MAX);
        op->took_before = (message->flags & MESSAGE_REQUEST_ID) &&
                          replica_has_applied(replica, key, &message->request_id);
        op->asked_in = cluster_stamp_number(message->epoch);
        op->horizon = message->flags & MESSAGE_HORIZON ? replica->horizon.epoch : 0;
        op->op.link = message->flags & MESSAGE_DIGEST && !message->predecessor ? 0 : link;
    }
    op->op.key.bucket = bytes_copy_to(&at, message->bucket);
    op->op.key.key = bytes_copy_to(&at, message->key);
    op->object = bytes_copy_to(&at, message->object);
    return op;
}

bool replica_aim_read(const struct replica *replica, struct store_key *key)
{
    struct store_key other;

    if (key->space == STORE_OWN && store_hints_count(replica->store, 0) == 0)
        return false;
    other = *key;
    other.space = key->space == STORE_OWN ? STORE_HINT : STORE_OWN;
    if (store_size(replica->store, &other) == 0)
        return false;
    if (key->space == STORE_OWN || store_size(replica->store, key) > 0)
        return true;
    *key = other;
    return false;
}

void replica_serve(struct replica *replica, uint64_t link, const struct message *message)
{
    enum message_outcome outcome = MESSAGE_NOT_READY;
    struct epoch *epoch = cluster_epoch_for(replica->cluster, message);
    struct store_key key;
    struct key_preflist preflist;
    struct peer_op *op;

    assert(message->kind == MESSAGE_APPLY || message->kind == MESSAGE_READ ||
           message->kind == MESSAGE_JOIN);
    /* A new node that is stopped before it serves has no layout in its store. */
    if (!replica->cluster->layout || !replica->open || !replica->files.has_served ||
        (replica->env->phase != NODE_SERVING && replica->env->phase != NODE_STOPPING)) {
        send_refusal(replica, link, message, MESSAGE_NOT_READY, 0);
        return;
    }
    if (!epoch) {
        send_refusal(replica, link, message, MESSAGE_STALE, replica->cluster->epoch->cluster);
        return;
    }
    cluster_preflist(replica->cluster, epoch, message->bucket, message->key, &preflist);
    key = replica_key(&preflist, message->bucket, message->key);
    if (message->target != 0) /* even an owner may have hints, from before it became one */
        key.space = STORE_HINT;
    if (!other_loop_for(replica->peers, key.partition)) /* another loop's key is refused */
        outcome = check_request(replica, message, &preflist, &key);
    if (outcome != MESSAGE_DONE) {
        if (message->target != 0)
            hint_intake_count(replica, outcome);
        send_refusal(replica, link, message, outcome, epoch->cluster);
        return;
    }
    op = keep_message(replica, link, message, &key);
    op->partial = message->kind == MESSAGE_READ && replica_aim_read(replica, &op->op.key);
    op->late = epoch != replica->cluster->epoch;
    replica->late_ops += op->late;
    replica->peer_requests += link && !(message->flags & (MESSAGE_HANDOFF | MESSAGE_REPAIR));
    replica->env->peer_bytes += op->size;
    replica_begin(replica, &op->op);
}

void serve_free_ops(struct replica_op *op)
{
    while (op) {
        struct replica_op *next = op->next;

        if (op->run == serve_apply || op->run == serve_read || op->run == serve_join) {
            epoch_free(CONTAINER_OF(op, struct peer_op, op)->epoch);
            mem_free(CONTAINER_OF(op, struct peer_op, op));
        }
        op = next;
    }
}

void replica_count_peer_request(struct replica *replica)
{
    replica->peer_requests++;
}

void replica_begin_late_op(struct replica *replica)
{
    replica->late_ops++;
}

void replica_end_late_op(struct replica *replica)
{
    assert(replica->late_ops > 0);
    replica->late_ops--;
}
