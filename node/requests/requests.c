/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients and the life of their requests: limits, answers, timers, the end. Every request is
 * answered exactly once, whatever happens (R-deadline). */
#include "node/requests/request.h"
#include "proto/memory.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

/* Takes the request out of its client's budget. The node's counts it until it is freed. */
void requests_reply(struct node *node, struct call *call, const struct message *message)
{
    struct request *request = call->owner;
    unsigned target = call->target;
    enum call_kind kind = call->kind;

    call_end(node, call);
    if (kind == CALL_FORWARD) {
        request->forward_call = NULL;
        request_forward_reply(node, request, message);
    } else if (kind == CALL_GET) {
        request->get_calls[target] = NULL;
        request_get_reply(node, request, target, message);
    } else {
        struct put_event event = {.kind = message->outcome == MESSAGE_DONE ? PUT_ACK : PUT_FAILED,
                                  .target = target,
                                  .durable = message->flags & MESSAGE_SYNC,
                                  .outcome = message->outcome};

        request->put_calls[target] = NULL;
        request_put_event(node, request, &event);
    }
}

void requests_failed(struct node *node, struct call *call, unsigned outcome)
{
    struct request *request = call->owner;
    unsigned target = call->target;
    enum call_kind kind = call->kind;

    call_end(node, call);
    if (kind == CALL_FORWARD) {
        request->forward_call = NULL;
        request_forward_lost(node, request);
    } else if (kind == CALL_GET) {
        struct get_event event = {.kind = GET_FAILED, .target = target, .outcome = outcome};

        request->get_calls[target] = NULL;
        request_get_event(node, request, &event);
    } else {
        struct put_event event = {.kind = PUT_FAILED, .target = target, .outcome = outcome};

        request->put_calls[target] = NULL;
        request_put_event(node, request, &event);
    }
}

void requests_down(struct node *node, struct call *call)
{
    struct request *request = call->owner;

    if (call->kind == CALL_GET) {
        struct get_event event = {.kind = GET_DOWN, .target = call->target};

        request_get_event(node, request, &event);
    } else if (call->kind == CALL_PUT) {
        struct put_event event = {.kind = PUT_DOWN, .target = call->target};

        request_put_event(node, request, &event);
    } else if (call->kind == CALL_FORWARD && request_repeatable(request)) {
        call_abandon(TAKE(request->forward_call));
        request_forward_lost(node, request);
    }
}

static void fail_late(struct node *node, struct request *request, enum rpc_error error,
                      const char *why)
{
    struct rpc_details details = {-1, -1, error == RPC_UNKNOWN, -1};

    request_fail(node, request, error, &details, "%s", why);
    request_release(node, request);
}

static void get_timer(struct node *node, struct request *request, bool over, bool half)
{
    struct get_event event = {.kind = over ? GET_DEADLINE : half ? GET_HALF : GET_HEDGE};
    bool before_write = request->method != RPC_GET; /* must leave time for the write */

    request->hedged |= event.kind == GET_HEDGE;
    if (event.kind == GET_HALF && before_write)
        event.kind = GET_DEADLINE;
    request_arm(node, request);
    request_get_event(node, request, &event);
}

static void queue_timer(struct node *node, struct request *request, bool over)
{
    struct rpc_details details = {-1, -1, request->options.retry, RETRY_SOON_MS};

    if (!over) {
        request_arm(node, request);
        return;
    }
    request_fail(node, request, RPC_OVERLOADED, &details,
                 "this node has too much under way to begin this in its time; try again later or "
                 "use another");
    request_release(node, request);
}

void requests_timer(struct node *node, struct timer *timer)
{
    struct request *request = CONTAINER_OF(timer, struct request, timer);
    bool over = node->now_ms >= request->deadline_ms;
    bool half = node->now_ms >= request->half_ms && !request->half_told;

    request->half_told |= half;
    if (request->done)
        return;
    if (request->queued) {
        queue_timer(node, request, over);
    } else if (request->stage == REQUEST_READING) {
        get_timer(node, request, over, half);
    } else if (half && !over && request_forward_slow(node, request)) {
        ; /* it is another owner's now */
    } else if (request->stage == REQUEST_WRITING && request->put_started) {
        struct put_event event = {.kind = over ? PUT_DEADLINE : PUT_HALF};

        request_arm(node, request);
        request_put_event(node, request, &event);
    } else if (over && request->stage == REQUEST_FORWARDED && request->method == RPC_GET) {
        fail_late(node, request, RPC_TIMEOUT, "the loop that has this key did not answer in time");
    } else if (over && request->stage == REQUEST_FORWARDED) {
        fail_late(node, request, RPC_UNKNOWN,
                  "the owner that coordinates this request did not answer in time; it may have "
                  "been done");
    } else if (over) {
        fail_late(node, request, RPC_TIMEOUT, "this node's disk did not answer in time");
    } else {
        request_arm(node, request);
    }
}

void requests_fini(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (node->first_request) {
        node->first_request->answered = true;
        node->first_request->busy = 0;
        request_free(node, node->first_request);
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

static void own_copy_is_there(struct node *node, struct request *request, bool failed)
{
    struct put_event event = {.kind = failed ? PUT_FAILED : PUT_ACK,
                              .target = (unsigned)request->self,
                              .durable = request->waits_synced,
                              .outcome = MESSAGE_DISK_FAILED};

    request_put_wait_end(node, request);
    request_put_event(node, request, &event);
}

void requests_durable(struct node *node)
{
    bool failed = node->disk_failed;

    while (node->first_written && (failed || node->first_written->written <= node->written))
        own_copy_is_there(node, node->first_written, failed);
    while (node->first_synced && (failed || node->first_synced->written <= node->synced))
        own_copy_is_there(node, node->first_synced, failed);
}

void request_route(struct node *node, struct request *request)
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
    if (!options_resolve(node, request)) {
        request_release(node, request);
        return;
    }
    if (request->method == RPC_GET) {
        if (request_open_context(node, request))
            request_get_start(node, request); /* which arms it */
        return;
    }
    request_arm(node, request);
    if (request->self >= 0 && request->self < (int)request->list.owner_count) {
        request_put_start(node, request);
    } else if (request->options.overwrite && !request->options.lww) {
        request->reads_for_owner = true;
        request_name(node, request);
        request_get_start(node, request);
    } else {
        request_forward(node, request);
    }
}
