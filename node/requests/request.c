/* SPDX-License-Identifier: Apache-2.0 */
#include "node/requests/regions/regions.h"
#include "proto/base/memory.h"

enum {
    FREE_REQUESTS_MAX = 2048, /* requests kept for reuse */
    FREE_BUFFER_MAX = 2048,   /* bytes that each of their buffers may keep */
};

/* Turns a view into `from` into the same view into its copy `to`. */
static struct bytes move_view(struct bytes view, struct bytes from, const struct buffer *to)
{
    if (!view.data)
        return view;
    assert(view.data >= from.data && view.data + view.size <= from.data + from.size);
    return bytes_of(to->data + (view.data - from.data), view.size);
}

void request_prefetch(const struct request *request, bool writes)
{
    enum { TARGETS = 3 };

    if (!request)
        return;
    mem_prefetch(request, offsetof(struct request, read_quorum.replies[1]));
    if (!writes)
        mem_prefetch(request->read_quorum.targets, TARGETS * sizeof(struct read_target));
    else
        mem_prefetch(&request->write_quorum, offsetof(struct write_quorum, targets[TARGETS]));
    __builtin_prefetch(request->read_calls);
    __builtin_prefetch(request->write_calls);
}

/* Creates a request, with a copy of the `message` that it was decoded from. */
struct request *request_new(struct requests *requests, const struct rpc_request *decoded,
                            struct bytes message, uint64_t charge)
{
    const bool writes = rpc_method_is(decoded->method, RPC_WRITES_KEY);
    struct request *request = requests->free_request;

    if (request) {
        requests->free_request = TAILQ_NEXT(request, in_all);
        requests->free_count--;
        mem_prefetch(request->block.data, MIN(message.size, request->block.capacity));
        request_prefetch(requests->free_request, writes);
        memset(request, 0, offsetof(struct request, context));
    } else {
        request = mem_alloc(sizeof(*request));
    }
    request->answer.id = decoded->id;
    request->operation = operation_of(decoded);
    request->method = decoded->method;
    request->writes = writes;
    request->options = decoded->options;
    request->amount = decoded->amount;
    request->change = decoded->change;
    buffer_append(&request->block, message.data, message.size);
    request->bucket = move_view(decoded->bucket, message, &request->block);
    request->key = move_view(decoded->key, message, &request->block);
    request->value = move_view(decoded->value, message, &request->block);
    request->options.context = move_view(decoded->options.context, message, &request->block);
    request->preflist.self = -1;
    request->admission.charged = charge;
    request->begun_us = requests->env->now_us;
    request_charge(requests, request, charge);
    TAILQ_INSERT_TAIL(&requests->all, request, in_all);
    requests->count++;
    options_apply_defaults(requests, request);
    return request;
}

void request_wait_for_disk(struct requests *requests, struct request *request, bool synced)
{
    struct request_queue *queue = synced ? &requests->unsynced : &requests->unwritten;

    assert(!request->writing.waits_written && !request->writing.waits_synced);
    if (synced) {
        effects_add(requests->env->effects,
                    &(struct effect){.kind = EFFECT_DISK_SYNC,
                                     .after = {.write = request->writing.written, .synced = true}},
                    bytes_of(NULL, 0));
    }
    request->writing.waits_synced = synced;
    request->writing.waits_written = !synced;
    TAILQ_INSERT_TAIL(queue, request, writing.in_queue);
}

enum rpc_reason request_syncs_reason(const struct requests *requests)
{
    return window_sees_queue(requests->env, TRACK_BYPASS) ? REASON_NONE : REASON_SYNCS;
}

void request_stop_waiting(struct requests *requests, struct request *request)
{
    if (request->writing.waits_synced)
        TAILQ_REMOVE(&requests->unsynced, request, writing.in_queue);
    else if (request->writing.waits_written)
        TAILQ_REMOVE(&requests->unwritten, request, writing.in_queue);
    request->writing.waits_written = request->writing.waits_synced = false;
}

void request_charge(struct requests *requests, struct request *request, uint64_t bytes)
{
    requests->env->request_bytes += bytes;
    request->held += bytes;
}

void request_stop_asking(struct request *request)
{
    if (read_quorum_was_unanimous(&request->read_quorum))
        return; /* All nodes that were asked have replied. */
    regions_end(request);
    for (unsigned i = 0; i < request->preflist.list.count; i++) {
        if (request->read_calls[i])
            call_abandon(TAKE(request->read_calls[i]));
        if (request->write_calls[i])
            call_abandon(TAKE(request->write_calls[i]));
    }
    if (request->forwarding.call)
        call_abandon(TAKE(request->forwarding.call));
}

/* Keeps the buffer for the next request, unless it is large. */
static void recycle_buffer(struct buffer *buffer)
{
    if (buffer->capacity > FREE_BUFFER_MAX)
        buffer_fini(buffer);
    buffer_clear(buffer);
}

void request_memory_free(struct request *request)
{
    assert(request->timer.position == 0);
    read_quorum_fini(&request->read_quorum);
    context_fini(&request->context);
    buffer_fini(&request->block);
    buffer_fini(&request->object);
    buffer_fini(&request->body);
    mem_free(request);
}

void request_free(struct requests *requests, struct request *request)
{
    assert(request->answered && request->busy == 0);
    TAILQ_REMOVE(&requests->all, request, in_all);
    requests->count--;
    epoch_free(request->preflist.epoch);
    if (request->regions.late_in) {
        epoch_free(request->regions.late_in);
        replica_end_late_op(requests->replica);
    }
    assert(requests->env->request_bytes >= request->held);
    requests->env->request_bytes -= request->held;
    if (requests->free_count >=
        MIN(FREE_REQUESTS_MAX, requests->env->limits.spare / FREE_BUFFER_MAX)) {
        request_memory_free(request);
        return;
    }
    read_quorum_clear(&request->read_quorum);
    context_clear(&request->context);
    recycle_buffer(&request->block);
    recycle_buffer(&request->object);
    recycle_buffer(&request->body);
    TAILQ_NEXT(request, in_all) = requests->free_request;
    requests->free_request = request;
    requests->free_count++;
}

uint32_t request_remaining_ms(const struct requests *requests, const struct request *request)
{
    uint64_t deadline = request->deadline_ms;

    return deadline > requests->env->now_ms ? (uint32_t)(deadline - requests->env->now_ms) : 1;
}

struct peer *requests_member_peer(const struct requests *requests,
                                  const struct key_preflist *preflist, int member)
{
    if (preflist->epoch != requests->cluster->epoch) /* the members may have other indexes now */
        member = layout_find(requests->cluster->layout, preflist->epoch->from->members[member].id);
    return member < 0 ? NULL
                      : peer_for_partition(requests->peers, (unsigned)member, preflist->partition);
}

struct peer *requests_peer(const struct requests *requests, const struct key_preflist *preflist,
                           unsigned target)
{
    assert(target < preflist->list.count);
    return requests_member_peer(requests, preflist, preflist->list.member[target]);
}

bool request_target_down(const struct requests *requests, const struct request *request,
                         unsigned target)
{
    return (int)target != request->preflist.self &&
           !peer_usable(request_peer(requests, request, target));
}

enum request_next request_pause(struct requests *requests, struct request *request, uint64_t at_ms)
{
    request->paused = true;
    timers_set(&requests->timers, &request->timer, at_ms);
    return REQUEST_WAITS;
}

void request_draw_id(struct requests *requests, struct request *request)
{
    const uint64_t drawn[] = {prng_next(&requests->env->prng), prng_next(&requests->env->prng)};

    static_assert(sizeof(drawn) == REQUEST_ID_SIZE, "two draws make an id");
    memcpy(request->options.request_id.bytes, drawn, sizeof(drawn));
    request_id_stamp(&request->options.request_id, requests->env->wall_ms);
}

void requests_draw_next_id(struct requests *requests, struct request_id *id, uint64_t after_ms)
{
    const uint64_t id_ms = MAX(requests->env->wall_ms, after_ms + 1);
    uint64_t last = bytes_load_big64(id->bytes);

    if (last == 0 || last >> 16 > id_ms) {
        bytes_store64(id->bytes + 8, prng_next(&requests->env->prng));
        last = 0;
    }
    bytes_store_big64(id->bytes, MAX(id_ms << 16, last + 1));
}
