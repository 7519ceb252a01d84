/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries out a write or a read for a coordinator in another region. It is a request like any
 * other, but it never leaves this region, and its answer is a struct relay_result. */
#include "node/requests/regions/regions.h"
#include "node/requests/write_back.h"
#include "proto/msgpack/read.h"

enum { HEAD_SIZE = 4 };

enum rpc_method relayed_method(bool writes)
{
    return writes ? RPC_PUT : RPC_GET;
}

bool relayed_fits(const struct rpc_request *decoded, const struct message *message)
{
    return decoded->method == relayed_method(message->object.size > 0);
}

static void relayed_answer(struct requests *requests, struct request *request,
                           const struct relay_result *result)
{
    const uint8_t head[HEAD_SIZE] = {result->flags, result->owners, result->fallbacks,
                                     result->durable};
    const bool has_object = result->object.size > 0;
    struct buffer *answer = answer_begin(requests, request);

    pack_bin_head(answer,
                  HEAD_SIZE + (has_object ? sizeof(result->date) : 0) + result->object.size);
    buffer_append(answer, head, sizeof(head));
    if (has_object) {
        buffer_append_u64(answer, result->date);
        buffer_append(answer, result->object.data, result->object.size);
    }
    request_answer(requests, request, answer);
}

bool relay_result_decode(struct bytes packed, struct relay_result *ret_result)
{
    struct reader outer = {.rest = packed}, reader = {0};

    if (!packed_bytes(&outer, &reader.rest))
        return false;
    *ret_result = (struct relay_result){.flags = reader_u8(&reader)};
    ret_result->owners = reader_u8(&reader);
    ret_result->fallbacks = reader_u8(&reader);
    ret_result->durable = reader_u8(&reader);
    if (reader.rest.size > 0)
        ret_result->date = reader_u64(&reader);
    ret_result->object = reader.rest;
    return !reader.failed;
}

/* A relayed request runs in its coordinator's epoch, because the coordinator counts that epoch's
 * owners. In the next epoch, this region may have no owners. */
static struct epoch *relayed_epoch(const struct requests *requests, const struct request *request)
{
    struct epoch *present = requests->cluster->epoch;
    const struct message stamped = {.cluster_id = present->cluster,
                                    .epoch = request->regions.stamp};
    struct epoch *epoch = cluster_epoch_for(requests->cluster, &stamped);

    return epoch ? epoch : present;
}

/* --- writes --- */

static void relayed_answer_write(struct requests *requests, struct request *request)
{
    const struct write_quorum *write = &request->write_quorum;

    if (write->outcome != WRITE_OK) {
        writing_answer(requests, request, request);
        return;
    }
    relayed_answer(requests, request,
                   &(struct relay_result){.flags = RELAY_MET,
                                          .owners = (uint8_t)write->acks.owners,
                                          .fallbacks = (uint8_t)write->acks.fallbacks,
                                          .durable = (uint8_t)write->acks.durable});
}

static bool replaces_unread(void *owner, struct replica_op *op)
{
    const struct requests *requests = owner;
    const struct request *request = CONTAINER_OF(op, struct request, writing.op);

    return op->item_hash == request->writing.predecessor &&
           replica_may_replace(requests->replica, buffer_bytes(&request->object));
}

/* Merges the relayed object into this node's copy, and then sends it to the other owners. In that
 * order, an owner that acknowledges the write and then loses its disk can get it back from here. */
static enum request_next merge_and_spread(struct requests *requests, struct request *request,
                                          int outcome, const struct store_record *record)
{
    struct replica *replica = requests->replica;
    const struct replica_copy copy = {.object = buffer_bytes(&request->object)};
    const int r = replica_apply(replica, &request->writing.op, &copy, outcome, record);

    if (r == STORE_E_UNREADABLE)
        replica_report_damaged(replica, &request->writing.op.key, 0);
    if (r != 0)
        return request_refuse(requests, request, replica_outcome(replica, r));
    request->writing.written = replica->appended;
    writing_plan(requests, request);
    return writing_spread(requests, request);
}

static void own_merge_run(void *owner, struct replica_op *op, int outcome,
                          const struct store_record *record)
{
    struct request *request = CONTAINER_OF(op, struct request, writing.op);

    assert(request->busy > 0);
    request->busy--;
    request_advance(owner, request,
                    request->done ? REQUEST_ENDS
                                  : merge_and_spread(owner, request, outcome, record));
}

/* Prepares a relayed write or write-back. Returns false after refusing it, if this node is not an
 * owner. */
static bool admit_relayed_write(struct requests *requests, struct request *request)
{
    if (!preflist_is_own(&request->preflist)) {
        (void)request_refuse(requests, request, MESSAGE_STALE);
        return false;
    }
    /* Handover and purging must wait for this write from an earlier epoch. */
    if (request->preflist.epoch != requests->cluster->epoch) {
        request->regions.late_in = epoch_ref(requests->cluster->epoch);
        replica_begin_late_op(requests->replica);
    }
    return true;
}

static enum request_next relayed_write_start(struct requests *requests, struct request *request)
{
    if (!admit_relayed_write(requests, request))
        return REQUEST_ENDS;
    request->writing.op.run = own_merge_run;
    request->writing.op.skips_read = request->writing.predecessor ? replaces_unread : NULL;
    request_arm(requests, request);
    return writing_lock(requests, request);
}

static const struct operation relayed_write_operation = {
    .counter = offsetof(struct counters, relays_served),
    .preflist = cluster_preflist,
    .epoch = relayed_epoch,
    .start = relayed_write_start,
    .answer_write = relayed_answer_write,
};

/* The answer has no counts, because the coordinator reports those of its read. */
static void relayed_answer_write_back(struct requests *requests, struct request *request)
{
    relayed_answer(requests, request, &(struct relay_result){.flags = RELAY_MET});
}

static enum request_next relayed_write_back_start(struct requests *requests,
                                                  struct request *request)
{
    return admit_relayed_write(requests, request) ? REQUEST_WRITES_BACK : REQUEST_ENDS;
}

static const struct operation relayed_write_back_operation = {
    .counter = offsetof(struct counters, relays_served),
    .preflist = cluster_preflist,
    .epoch = relayed_epoch,
    .start = relayed_write_back_start,
    .answer_read = relayed_answer_write_back,
};

/* --- reads --- */

static enum request_next relayed_read_start(struct requests *requests, struct request *request)
{
    if (!preflist_is_own(&request->preflist))
        return request_refuse(requests, request, MESSAGE_STALE);
    return get_operation.start(requests, request);
}

static void relayed_plan_read(struct requests *requests, struct request *request,
                              struct read_options *options)
{
    get_operation.plan_read(requests, request, options);
    if (request->reading.seeks_copy) {
        options->want_full = options->ask_all = true;
        options->n = request->preflist.list.owner_count;
    }
}

static void relayed_answer_read(struct requests *requests, struct request *request)
{
    const struct read_quorum *read = &request->read_quorum;
    const bool met = read->outcome == READ_OK || read->outcome == READ_E_STALE;
    CLEANUP(buffer_fini) struct buffer encoded = {0};
    struct relay_result result = {.owners = (uint8_t)read->answers.owners,
                                  .fallbacks = (uint8_t)read->answers.fallbacks,
                                  .date = read->date};

    if (!met && read->outcome != READ_E_DAMAGED && !read_quorum_lost_here(read)) {
        get_operation.answer_read(requests, request);
        return;
    }
    result.flags = (met ? RELAY_MET : 0) | (read_quorum_searched(read) ? RELAY_SEARCHED : 0) |
                   (read_quorum_had_context(read) ? RELAY_HAD_CONTEXT : 0);
    if (read->has_merged)
        result.object = read_quorum_bytes(read, &encoded);
    if (read->has_merged && !write_back_is_settled(request, result.object))
        result.flags |= RELAY_UNSETTLED;
    relayed_answer(requests, request, &result);
}

static const struct operation relayed_read_operation = {
    .counter = offsetof(struct counters, relays_served),
    .preflist = cluster_preflist,
    .epoch = relayed_epoch,
    .start = relayed_read_start,
    .plan_read = relayed_plan_read,
    .answer_read = relayed_answer_read,
};

/* Takes the coordinator's options, which include the bucket's defaults. They are marked as unset,
 * so that a quorum above this region's number of replicas is lowered and not refused. */
void relayed_init(struct requests *requests, struct request *request,
                  const struct rpc_options *options, const struct message *message)
{
    const struct bytes context = request->options.context;

    request->relayed = true;
    request->regions.stamp = message->epoch;
    request->operation = request->writes ? &relayed_write_operation : &relayed_read_operation;
    if (request->writes && message->flags & MESSAGE_REPAIR)
        request->operation = &relayed_write_back_operation;
    request->options = *options;
    request->options.context = context;
    request->options.set = 0;
    if (message->flags & MESSAGE_SYNC)
        request->options.dw = 1;
    request->reading.seeks_copy = message->flags & MESSAGE_DAMAGED;
    request->writing.predecessor = message->predecessor;
    buffer_append(&request->object, message->object.data, message->object.size);
    replica_count_peer_request(requests->replica);
}
