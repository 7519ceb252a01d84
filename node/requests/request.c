/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/request.h"

#include "proto/memory.h"

enum {
    HEDGE_MS_MIN = 2,
    LATE_MS = 100,           /* past its deadline a request is looked at this often */
    SPARE_MAX = 2048,        /* requests kept for reuse, with some of their memory: */
    SPARE_BUFFER_MAX = 2048, /* of each buffer */
};

/* The same view, in a copy of the bytes that it looks into. */
static struct bytes move_view(struct bytes view, struct bytes from, const struct buffer *to)
{
    if (!view.data)
        return view;
    assert(view.data >= from.data && view.data + view.size <= from.data + from.size);
    return bytes_of(to->data + (view.data - from.data), view.size);
}

static void own_message(struct request *request, const struct rpc_request *decoded,
                        struct bytes message)
{
    struct buffer *block = &request->block;

    buffer_append(block, message.data, message.size);
    request->bucket = move_view(decoded->bucket, message, block);
    request->key = move_view(decoded->key, message, block);
    request->value = move_view(decoded->value, message, block);
    request->options.context = move_view(decoded->options.context, message, block);
}

/* `message` is what the request was decoded from. */
struct request *request_new(struct node *node, const struct rpc_request *decoded,
                            struct bytes message, uint64_t charge)
{
    struct request *request = node->spare_request;

    if (request) {
        node->spare_request = request->next;
        node->spare_count--;
        memset(request, 0, offsetof(struct request, context));
    } else {
        request = mem_alloc(sizeof(*request));
    }
    request->id = decoded->id;
    request->method = decoded->method;
    request->options = decoded->options;
    own_message(request, decoded, message);
    request->self = -1;
    request->charged = charge;
    request->begun_us = node->now_us;
    request_charge(node, request, charge);
    request->next = node->first_request;
    if (node->first_request)
        node->first_request->previous = request;
    node->first_request = request;
    node->request_count++;
    overload_began(&node->overload);
    options_apply_defaults(node, request);
    return request;
}

void request_unqueue(struct node *node, struct request *request)
{
    if (!request->queued)
        return;
    request->queued = false;
    node->queued_count--;
    if (request->queue_previous)
        request->queue_previous->queue_next = request->queue_next;
    else
        node->first_queued = request->queue_next;
    if (request->queue_next)
        request->queue_next->queue_previous = request->queue_previous;
    else
        node->last_queued = request->queue_previous;
}

void request_wait_for_disk(struct node *node, struct request *request, bool synced)
{
    struct request **first = synced ? &node->first_synced : &node->first_written;
    struct request **last = synced ? &node->last_synced : &node->last_written;

    if (synced) {
        effects_add(node->effects,
                    &(struct effect){.kind = EFFECT_DISK_SYNC,
                                     .after = {.write = request->written, .synced = true}},
                    bytes_of(NULL, 0));
    }
    request->waits_synced = synced;
    request->waits_written = !synced;
    request->wait_next = NULL;
    request->wait_previous = *last;
    if (*last)
        (*last)->wait_next = request;
    else
        *first = request;
    *last = request;
}

void request_put_wait_end(struct node *node, struct request *request)
{
    struct request **first = request->waits_synced ? &node->first_synced : &node->first_written;
    struct request **last = request->waits_synced ? &node->last_synced : &node->last_written;

    if (!request->waits_synced && !request->waits_written)
        return;
    if (request->wait_previous)
        request->wait_previous->wait_next = request->wait_next;
    else
        *first = request->wait_next;
    if (request->wait_next)
        request->wait_next->wait_previous = request->wait_previous;
    else
        *last = request->wait_previous;
    request->waits_written = request->waits_synced = false;
}

void request_charge(struct node *node, struct request *request, uint64_t bytes)
{
    node->inflight_bytes += bytes;
    request->held += bytes;
}

static void abandon_calls(struct request *request)
{
    for (unsigned i = 0; i < request->list.count; i++) {
        if (request->get_calls[i])
            call_abandon(TAKE(request->get_calls[i]));
        if (request->put_calls[i])
            call_abandon(TAKE(request->put_calls[i]));
    }
    if (request->forward_call)
        call_abandon(TAKE(request->forward_call));
}

/* Keeps the buffer for the next request, unless it is large. */
static void spare_buffer(struct buffer *buffer)
{
    if (buffer->capacity > SPARE_BUFFER_MAX)
        buffer_fini(buffer);
    buffer_clear(buffer);
}

void request_memory_free(struct request *request)
{
    get_coordinator_fini(&request->get);
    context_fini(&request->context);
    buffer_fini(&request->block);
    buffer_fini(&request->object);
    buffer_fini(&request->body);
    mem_free(request);
}

static void request_free(struct node *node, struct request *request)
{
    assert(request->answered && request->busy == 0);
    if (request->previous)
        request->previous->next = request->next;
    else
        node->first_request = request->next;
    if (request->next)
        request->next->previous = request->previous;
    node->request_count--;
    assert(node->inflight_bytes >= request->held);
    node->inflight_bytes -= request->held;
    if (node->spare_count == SPARE_MAX) {
        request_memory_free(request);
        return;
    }
    get_coordinator_clear(&request->get);
    context_clear(&request->context);
    spare_buffer(&request->block);
    spare_buffer(&request->object);
    spare_buffer(&request->body);
    request->next = node->spare_request;
    node->spare_request = request;
    node->spare_count++;
}

void request_release(struct node *node, struct request *request)
{
    assert(request->answered);
    request->done = true;
    timers_cancel(&node->timers, &request->timer);
    request_unqueue(node, request);
    request_put_wait_end(node, request);
    abandon_calls(request);
    if (request->busy == 0)
        request_free(node, request);
}

uint32_t request_remaining_ms(const struct node *node, const struct request *request)
{
    uint64_t deadline = request->deadline_ms;

    return deadline > node->now_ms ? (uint32_t)(deadline - node->now_ms) : 1;
}

struct peer *request_peer(const struct node *node, const struct request *request, unsigned target)
{
    const struct member_peers *peers = &node->member_peers[request->list.member[target]];

    assert(target < request->list.count);
    return peers->at[request->partition % peers->loops];
}

bool request_target_down(const struct node *node, const struct request *request, unsigned target)
{
    return (int)target != request->self && !peer_usable(request_peer(node, request, target));
}

/* When the request must be looked at next: to hedge, at half of its time, at its deadline. */
void request_arm(struct node *node, struct request *request)
{
    uint64_t at_ms = request->half_told ? request->deadline_ms : request->half_ms;

    if (request->stage == REQUEST_READING && !request->hedged) {
        uint64_t p95_us = 0;

        for (unsigned i = 0; i < request->list.count; i++)
            if (request->get_calls[i])
                p95_us = MAX(p95_us, request->get_calls[i]->lane->peer->latency.p95_us);
        at_ms = MIN(at_ms, node->now_ms + MAX((uint64_t)HEDGE_MS_MIN, p95_us / 1000 + 1));
    }
    if (at_ms <= node->now_ms)
        at_ms = node->now_ms + LATE_MS;
    timers_set(&node->timers, &request->timer, at_ms);
}

void request_draw_id(struct node *node, struct request *request)
{
    const uint64_t drawn[] = {prng_next(&node->prng), prng_next(&node->prng)};

    static_assert(sizeof(drawn) == REQUEST_ID_SIZE, "two draws make an id");
    memcpy(request->options.request_id.bytes, drawn, sizeof(drawn));
    request_id_stamp(&request->options.request_id, node->wall_ms);
}

bool request_mints(const struct request *request)
{
    return request->method == RPC_PUT || request->options.lww;
}

bool request_repeatable(const struct request *request)
{
    return request_mints(request) || request->options.context.data;
}
