/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes each request from stage to stage. Replies, the disk and timers wake it here. */
#include "node/requests/request.h"
#include "proto/memory.h"

static void advance(struct node *node, struct request *request, enum request_next next)
{
    for (;;) {
        switch (next) {
        case REQUEST_WAITS:
            return;
        case REQUEST_READS:
            next = request_get_start(node, request);
            break;
        case REQUEST_HAS_READ:
            next = request_put_read(node, request);
            break;
        case REQUEST_WRITES:
            next = request_put_start(node, request);
            break;
        case REQUEST_FORWARDS:
            next = request_forward(node, request);
            break;
        case REQUEST_DECLINES:
            next = request_forward_on(node, request);
            break;
        case REQUEST_ENDS:
            request_release(node, request);
            return;
        }
    }
}

/* --- the own store --- */

static void own_read_run(struct node *node, struct replica_op *op, int outcome,
                         const struct store_record *record)
{
    struct request *request = CONTAINER_OF(op, struct request, read.op);

    assert(request->busy > 0);
    request->busy--;
    advance(node, request,
            request->done ? REQUEST_ENDS : reading_own_copy(node, request, outcome, record));
}

static void own_write_run(struct node *node, struct replica_op *op, int outcome,
                          const struct store_record *record)
{
    struct request *request = CONTAINER_OF(op, struct request, write_op);

    assert(request->busy > 0);
    request->busy--;
    advance(node, request,
            request->done ? REQUEST_ENDS : writing_own_copy(node, request, outcome, record));
}

static void own_copy_is_there(struct node *node, struct request *request, bool failed)
{
    struct put_event event = {.kind = failed ? PUT_FAILED : PUT_ACK,
                              .target = (unsigned)request->self,
                              .durable = request->waits_synced,
                              .outcome = MESSAGE_DISK_FAILED};

    request_put_wait_end(node, request);
    advance(node, request, request_put_event(node, request, &event));
}

void requests_durable(struct node *node)
{
    bool failed = node->disk_failed;

    while (node->first_written && (failed || node->first_written->written <= node->written))
        own_copy_is_there(node, node->first_written, failed);
    while (node->first_synced && (failed || node->first_synced->written <= node->synced))
        own_copy_is_there(node, node->first_synced, failed);
}

/* --- the beginning --- */

/* R-coordinator: a get is coordinated where it arrives, a write at an owner. */
static enum request_next route(struct node *node, struct request *request)
{
    request->position =
        ring_position(node->layout->parameters.ring_seed, request->bucket, request->key);
    request->partition = layout_partition(node->layout, request->position);
    layout_preflist(node->layout, request->partition, &request->list);
    for (unsigned i = 0; i < request->list.count; i++) {
        if ((int)request->list.member[i] == node->self_member)
            request->self = (int)i;
        request->get_calls[i] = request->put_calls[i] = NULL;
    }
    if (!options_resolve(node, request))
        return REQUEST_ENDS;
    if (request->method == RPC_GET)
        return request_open_context(node, request) ? REQUEST_READS : REQUEST_ENDS;
    request_arm(node, request);
    if (request->self >= 0 && request->self < (int)request->list.owner_count)
        return REQUEST_WRITES;
    if (!request->options.overwrite || request->options.lww)
        return REQUEST_FORWARDS;
    request->reads_for_owner = true;
    request_name(node, request);
    return REQUEST_READS;
}

void request_begin(struct node *node, struct request *request)
{
    assert(!request->begun && !request->queued);
    request->begun = true;
    node->expected_bytes += request->expected;
    if (request->hop) {
        advance(node, request, request_hop(node, request));
        return;
    }
    if (request->method == RPC_GET)
        node->counters.gets++;
    else if (request->method == RPC_PUT)
        node->counters.puts++;
    else
        node->counters.deletes++;
    request->read.op.run = own_read_run;
    request->write_op.run = own_write_run;
    advance(node, request, route(node, request));
}

/* --- peers --- */

void requests_reply(struct node *node, const struct call_for *call, const struct message *message)
{
    struct request *request = call->owner;
    enum request_next next;

    assert(!request->done);
    if (call->kind == CALL_FORWARD) {
        request->forward_call = NULL;
        next = request_forward_reply(node, request, message);
    } else if (call->kind == CALL_GET) {
        request->get_calls[call->target] = NULL;
        next = request_get_reply(node, request, call->target, message);
    } else {
        struct put_event event = {.kind = message->outcome == MESSAGE_DONE ? PUT_ACK : PUT_FAILED,
                                  .target = call->target,
                                  .durable = message->flags & MESSAGE_SYNC,
                                  .outcome = message->outcome};

        request->put_calls[call->target] = NULL;
        next = request_put_event(node, request, &event);
    }
    advance(node, request, next);
}

/* For a read or a copy that is the same as a refusal. A lost coordinator may have done the write.
 */
void requests_failed(struct node *node, const struct call_for *call, unsigned outcome)
{
    struct request *request = call->owner;

    assert(outcome != MESSAGE_DONE);
    if (call->kind != CALL_FORWARD) {
        requests_reply(node, call, &(struct message){.outcome = outcome});
        return;
    }
    request->forward_call = NULL;
    advance(node, request, request_forward_lost(node, request));
}

void requests_down(struct node *node, const struct call_for *call)
{
    struct request *request = call->owner;
    enum request_next next = REQUEST_WAITS;

    assert(!request->done);
    if (call->kind == CALL_GET) {
        next = request_get_event(node, request,
                                 &(struct get_event){.kind = GET_DOWN, .target = call->target});
    } else if (call->kind == CALL_PUT) {
        next = request_put_event(node, request,
                                 &(struct put_event){.kind = PUT_DOWN, .target = call->target});
    } else if (request_repeatable(request)) {
        call_abandon(TAKE(request->forward_call));
        next = request_forward_lost(node, request);
    }
    advance(node, request, next);
}

/* --- time (R-deadline) --- */

/* For a request that no coordinator machine watches. */
static enum request_next fail_late(struct node *node, struct request *request)
{
    struct rpc_details details = {-1, -1, 0, -1};

    if (request->queued) {
        details.retry_after_ms = RETRY_SOON_MS;
        return request_fail(node, request, RPC_OVERLOADED, &details,
                            "this node has too much under way to begin this in its time; try again "
                            "later or use another");
    }
    if (request->stage != REQUEST_FORWARDED) {
        return request_fail(node, request, RPC_TIMEOUT, &details,
                            "this node's disk did not answer in time");
    }
    if (request->method == RPC_GET) {
        return request_fail(node, request, RPC_TIMEOUT, &details,
                            "the loop that has this key did not answer in time");
    }
    details.may_apply = 1;
    return request_fail(
        node, request, RPC_UNKNOWN, &details,
        "the owner that coordinates this request did not answer in time; it may have been done");
}

static enum request_next get_timer(struct node *node, struct request *request, bool over, bool half)
{
    struct get_event event = {.kind = over ? GET_DEADLINE : half ? GET_HALF : GET_HEDGE};
    bool before_write = request->method != RPC_GET; /* must leave time for the write */

    request->hedged |= event.kind == GET_HEDGE;
    if (event.kind == GET_HALF && before_write)
        event.kind = GET_DEADLINE;
    request_arm(node, request);
    return request_get_event(node, request, &event);
}

static enum request_next on_timer(struct node *node, struct request *request)
{
    bool over = node->now_ms >= request->deadline_ms;
    bool half = node->now_ms >= request->half_ms && !request->half_told;

    assert(!request->done);
    request->half_told |= half;
    if (request->stage == REQUEST_READING)
        return get_timer(node, request, over, half);
    request_arm(node, request);
    if (request->put_started) {
        return request_put_event(node, request,
                                 &(struct put_event){.kind = over ? PUT_DEADLINE : PUT_HALF});
    }
    if (over)
        return fail_late(node, request);
    if (!half || request->stage != REQUEST_WRITING || !forwarding_finds_owner(node, request))
        return REQUEST_WAITS;
    request->refusal = MESSAGE_OVERLOADED; /* R-slow: the own disk has not read the record yet */
    return REQUEST_DECLINES;
}

void requests_wake(struct node *node)
{
    struct timer *timer;

    while ((timer = timers_pop(&node->timers, node->now_ms))) {
        struct request *request = CONTAINER_OF(timer, struct request, timer);

        advance(node, request, on_timer(node, request));
    }
}

void requests_fini(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (node->first_request) {
        node->first_request->answered = true;
        node->first_request->busy = 0;
        request_release(node, node->first_request);
    }
    while (node->spare_request) {
        struct request *spare = node->spare_request;

        node->spare_request = spare->next;
        request_memory_free(spare);
    }
    while (map_next(&node->clients, &cursor, &entry))
        mem_free(entry.value);
    map_fini(&node->clients);
}
