/* SPDX-License-Identifier: Apache-2.0
 *
 * Clients and the life of their requests: limits, answers, timers, the end. Every request is
 * answered exactly once, whatever happens (R-deadline). */
#include "node/requests/request.h"
#include "proto/memory.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum {
    EXPECTED_BYTES = 1 << 20, /* by a new client: so it begins with few requests under way, ... */
    EXPECTED_BLIND_BYTES = 2 << 10, /* ... but for writes, whose bytes are there already */
    FAILED_BYTES = 64 << 10,
    HEDGE_MS_MIN = 2,
    LATE_MS = 100, /* past its deadline a request is looked at this often */
    REFUSED_LOG_MS = 1000,
    SPARE_MAX = 2048,        /* requests kept for reuse, with some of their memory: */
    SPARE_BUFFER_MAX = 2048, /* of each buffer */
    ANSWER_KEPT_MAX = 64 << 10,
    ANSWER_SIZE_MAX = FRAME_SIZE_MAX - 1024, /* so that any node may hand it on */
};

struct after node_after(const struct node *node, bool synced)
{
    uint64_t done = synced ? node->synced : node->written;

    if (node->disk_failed)
        return (struct after){0}; /* what is not written never will be, and nobody was shown it */
    if (node->disk_stalled && !synced)
        return (struct after){0}; /* the store shows only what is written */
    return (struct after){.write = node->appended > done ? node->appended : 0, .synced = synced};
}

void client_check_limits(struct node *node, struct client *client)
{
    bool full = client->requests >= node->config.client_requests_max ||
                client->bytes >= node->config.client_bytes_max;
    enum effect_kind kind = full ? EFFECT_CLIENT_PAUSE : EFFECT_CLIENT_RESUME;

    if (full == client->paused)
        return;
    client->paused = full;
    effects_add(node->effects, &(struct effect){.kind = kind, .to = client->id}, bytes_of(NULL, 0));
}

static void close_if_finished(struct node *node, const struct client *client)
{
    if (client->finished && client->requests == 0)
        effects_add(node->effects, &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = client->id},
                    bytes_of(NULL, 0));
}

void client_answered(struct node *node, struct client *client)
{
    assert(client->requests > 0);
    client->requests--;
    client_check_limits(node, client);
    close_if_finished(node, client);
}

void client_send(struct node *node, uint64_t client, const struct buffer *buffer,
                 struct after after)
{
    const struct client *to = map_get(&node->clients, client);
    CLEANUP(buffer_fini) struct buffer scratch = {0};
    struct bytes answer = buffer_bytes(buffer);

    if (!to)
        return;
    if (to->string_errors)
        answer = rpc_with_string_error(answer, &scratch);
    effects_add(node->effects,
                &(struct effect){.kind = EFFECT_CLIENT_SEND, .to = client, .after = after}, answer);
}

void request_charge(struct node *node, struct request *request, uint64_t bytes)
{
    node->inflight_bytes += bytes;
    request->held += bytes;
}

/* A request of a few bytes may take megabytes until it is answered, so what one took the client's
 * next ones must be expected to take; that falls again by half with each that takes less. One that
 * failed may have been spared the most of it, so it does not pass for a very small one. */
static uint64_t expect(uint64_t expected, uint64_t taken, bool done)
{
    if (!done)
        taken = MAX(taken, MIN(expected, (uint64_t)FAILED_BYTES));
    return MAX(taken, expected / 2);
}

/* Takes the request out of its client's budget. The node's counts it until it is freed. */
static void discharge(struct node *node, struct request *request, size_t answer_size, bool done)
{
    struct client *client = map_get(&node->clients, request->client);
    uint64_t taken = request->held - request->charged + answer_size;

    if (client) {
        client->known = true;
        assert(client->bytes >= request->charged + request->expected);
        client->bytes -= request->charged + request->expected;
        client->expected[request->blind] = expect(client->expected[request->blind], taken, done);
        client_answered(node, client);
    }
    overload_answered(&node->overload, done, node->now_us);
    assert(!request->begun || node->expected_bytes >= request->expected);
    node->expected_bytes -= request->begun ? request->expected : 0;
    request->charged = request->expected = 0;
}

struct buffer *answer_buffer(struct node *node)
{
    if (node->answer.capacity > ANSWER_KEPT_MAX)
        buffer_fini(&node->answer);
    buffer_clear(&node->answer);
    return &node->answer;
}

struct buffer *request_answer_begin(struct node *node, const struct request *request)
{
    struct buffer *answer = answer_buffer(node);

    rpc_answer_begin(answer, request->id);
    return answer;
}

static void send_answer(struct node *node, struct request *request, const struct buffer *buffer,
                        bool done, struct after after)
{
    struct message reply = {
        .kind = MESSAGE_FORWARDED, .id = request->link_call, .payload = buffer_bytes(buffer)};

    assert(!request->answered);
    request->answered = true;
    if (request->link)
        link_send(node, request->link, &reply, after);
    else
        client_send(node, request->client, buffer, after);
    discharge(node, request, buffer->size, done);
}

/* A write was done, and only what it would show does not fit. */
static void fail_oversized(struct node *node, struct request *request)
{
    const struct rpc_details details = {-1, -1, 1, -1};

    request_fail(node, request, RPC_TOO_LARGE, &details,
                 "the values of this key are together larger than an answer may be; a get with "
                 "`head` gives the context with which one value replaces them all");
}

/* What the coordinator, another node or loop, said to this node's client. */
static enum rpc_error note_answer(struct node *node, const struct request *request,
                                  struct bytes answer)
{
    enum rpc_error error = rpc_answer_code(answer);
    char message[RPC_MESSAGE_SIZE_MAX];
    struct rpc_response response;

    if (error != RPC_OK && rpc_response_decode(answer, &response) == 0) {
        (void)snprintf(message, sizeof(message), "%.*s", (int)response.message.size,
                       (const char *)response.message.data);
        client_note_error(node, error, message, request->client);
    }
    return error;
}

void request_answer(struct node *node, struct request *request, const struct buffer *buffer)
{
    enum rpc_error error = RPC_OK;

    if (buffer->size > ANSWER_SIZE_MAX) {
        fail_oversized(node, request);
        return;
    }
    if (request->stage == REQUEST_FORWARDED)
        error = note_answer(node, request, buffer_bytes(buffer));
    request_note_end(node, request, error);
    send_answer(node, request, buffer, true, node_after(node, false));
}

/* The line of the log is written where the client is, for only there its address is known. */
void client_note_error(struct node *node, enum rpc_error error, const char *message,
                       uint64_t client)
{
    const struct client *from = map_get(&node->clients, client);
    char address[ADDRESS_TEXT_SIZE];

    if (!from)
        return;
    node->counters.errors++;
    if (error == RPC_OVERLOADED)
        overload_refused(&node->overload, node->now_us);
    if (node->now_ms < node->refused_log_ms[error])
        return;
    node->refused_log_ms[error] = node->now_ms + REFUSED_LOG_MS;
    address_text(&from->address, address);
    effects_log(node->effects, LOG_INFO, "request-refused code=%s client=%s reason=\"%s\"",
                rpc_error_text(error), address, effects_quote(message).text);
}

/* Whatever is wrong with this attempt, an earlier one may have been carried out, or will be. */
static struct rpc_details tell_of_attempts(const struct request *request,
                                           const struct rpc_details *details)
{
    struct rpc_details told = *details;

    if (request->method == RPC_GET)
        told.may_apply = -1;
    else if (request->forward_lost || request->options.retry)
        told.may_apply = 1;
    assert(request->method == RPC_GET || told.may_apply >= 0);
    return told;
}

void request_fail(struct node *node, struct request *request, enum rpc_error error,
                  const struct rpc_details *details, const char *format, ...)
{
    struct rpc_details told = tell_of_attempts(request, details);
    CLEANUP(buffer_fini) struct buffer answer = {0};
    char message[RPC_MESSAGE_SIZE_MAX];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (error == RPC_UNAVAILABLE && node->alone)
        (void)snprintf(message + strlen(message), sizeof(message) - strlen(message),
                       "; this node is probably cut off from all others: use another");
    rpc_error_encode(&answer, request->id, error, message, &told);
    client_note_error(node, error, message, request->client);
    request_note_end(node, request, error);
    send_answer(node, request, &answer, false, (struct after){0}); /* no state: waits for no disk */
}

void request_refuse(struct node *node, struct request *request, enum message_outcome outcome)
{
    struct message reply = {
        .kind = MESSAGE_FORWARDED, .id = request->link_call, .outcome = outcome};

    assert(request->forwarded_here && !request->answered);
    request->answered = true;
    node->counters.operations[METRICS_FORWARD][outcome]++;
    link_send(node, request->link, &reply, (struct after){0});
    discharge(node, request, 0, false);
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

static void memory_free(struct request *request)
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
    timers_cancel(&node->timers, &request->timer);
    request_unqueue(node, request);
    request_put_wait_end(node, request);
    abandon_calls(request);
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
        memory_free(request);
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
    request->done = true;
    if (request->busy == 0)
        request_free(node, request);
    else if (request->forward_call) /* it is answered, and only the own disk still has it */
        call_abandon(TAKE(request->forward_call));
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

void requests_client_open(struct node *node, const struct event *event)
{
    struct client *client = mem_alloc(sizeof(*client));

    client->id = event->from;
    client->address = event->address;
    client->expected[false] = EXPECTED_BYTES;
    client->expected[true] = EXPECTED_BLIND_BYTES;
    client->token = -1;
    map_set(&node->clients, client->id, client);
    authorize_tell(node, client);
}

void requests_client_finished(struct node *node, const struct event *event)
{
    struct client *client = map_get(&node->clients, event->from);

    if (!client)
        return;
    client->finished = true;
    close_if_finished(node, client);
}

void requests_client_closed(struct node *node, const struct event *event)
{
    mem_free(map_remove(&node->clients, event->from));
}

void requests_close_clients(struct node *node)
{
    struct map_entry entry;
    unsigned cursor = 0;

    while (map_next(&node->clients, &cursor, &entry))
        effects_add(node->effects, &(struct effect){.kind = EFFECT_CLIENT_CLOSE, .to = entry.key},
                    bytes_of(NULL, 0));
}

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
        memory_free(spare);
    }
    while (map_next(&node->clients, &cursor, &entry))
        mem_free(entry.value);
    map_fini(&node->clients);
}
