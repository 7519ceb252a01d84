/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds the requests that cannot begin yet, and refuses those that can no longer finish in time
 * (deploy/manual/operate/overload.md). A client's request first waits for room in the window
 * (overload.h), in the order of fair_queue.h. If it is large, it then waits for memory.
 *
 * Requests from peers and from other loops never wait for the window. They already have a share of
 * their sender's, and two nodes whose windows were full of each other's requests would both stop.
 */
#include "node/requests/private.h"

#include <inttypes.h>

enum {
    /* The longest that a request waits for unsent answers to drain. By then the driver has
     * disconnected slow clients. */
    ANSWERS_WAIT_MS = 2000,
    OVERRUN_MS = 1000, /* how long a loop stays cautious once it cannot serve every request */
};

/* --- waiting for memory --- */

static bool waits_for_answers(const struct requests *requests, const struct request *request)
{
    return requests->env->answers_pile_up && !request->admission.blind &&
           requests->env->now_ms <
               MIN(request->half_ms, request->begun_us / 1000 + ANSWERS_WAIT_MS);
}

static bool may_begin_large(const struct requests *requests, const struct request *request)
{
    if (waits_for_answers(requests, request))
        return false;
    return requests->expected_bytes == 0 ||
           requests->env->request_bytes + requests->expected_bytes <
               requests->env->config.inflight_bytes_max;
}

void queueing_await_memory(struct requests *requests, struct request *request)
{
    assert(request->answer.client != 0);
    request->admission.queue = QUEUE_FOR_MEMORY;
    requests->queued_count++;
    TAILQ_INSERT_TAIL(&requests->queued, request, admission.in_queue);
    request_arm(requests, request);
}

static bool needs_memory(const struct requests *requests, const struct request *request)
{
    return request->admission.expected > REQUEST_MODEST_BYTES && !request->admission.first &&
           !(TAILQ_EMPTY(&requests->queued) && may_begin_large(requests, request));
}

enum request_next queueing_fail_late(struct requests *requests, struct request *request)
{
    return request_fail(requests, request, RPC_OVERLOADED, &RPC_RETRY_AFTER(RETRY_SOON_MS, false),
                        "this node has too much under way to begin this in its time "
                        "(inflight_bytes_max allows %" PRIu64
                        " bytes for each loop); try again later or use another",
                        requests->env->config.inflight_bytes_max);
}

/* --- waiting for the window --- */

/* Estimates a request's weight. Only the owners know a record's size, so the estimate uses the size
 * of the client's last request. */
static uint32_t weight_of(const struct request *request, const struct client *client)
{
    return window_weight(MAX(client->taken[request->admission.blind], request->block.size));
}

void queueing_weigh_record(struct requests *requests, struct request *request)
{
    const uint64_t size = store_size(requests->replica->store, &request->writing.op.key);

    if (request->admission.window)
        window_reweigh(request->admission.window, &request->admission.share, window_weight(size));
}

/* Returns the last moment at which a request can begin and still finish with the usual latency.
 * While the loop cannot serve all requests, the margin is larger, to allow for the swings of the
 * latency around its target. That wastes no capacity, because enough other requests are waiting. */
static uint64_t last_start_ms(const struct requests *requests, const struct request *request)
{
    const struct window *window = &requests->window;
    const uint64_t needed_us = requests->env->now_ms < requests->overrun_until_ms
                                   ? 2 * MAX(window->latency_us, window->target_us)
                                   : window->latency_us;
    const uint64_t needed_ms = MIN(needed_us / 1000, request->options.timeout_ms / 2);

    return request->deadline_ms - MIN(request->deadline_ms, MAX(needed_ms, UINT64_C(1)));
}

static bool is_too_late(const struct requests *requests, const struct request *request)
{
    return requests->env->now_ms > last_start_ms(requests, request);
}

static enum request_next refuse(struct requests *requests, struct request *request)
{
    requests->overrun_until_ms = requests->env->now_ms + OVERRUN_MS;
    if (request->admission.queue == QUEUE_FOR_WINDOW)
        fair_queue_note_overrun(&request->place);
    return request_fail(requests, request, RPC_OVERLOADED, &RPC_RETRY_AFTER(RETRY_SOON_MS, false),
                        "this node has too many requests to finish this one in its time; try "
                        "again later");
}

/* Refuses a queued request if it is too late to begin, and otherwise sets its timer. A system call
 * costs more than a refusal, so the timer is rounded up by as much as a quarter of the timeout. The
 * refusals for one connection are then sent together. */
enum request_next queueing_wake(struct requests *requests, struct request *request)
{
    const uint64_t last_ms = last_start_ms(requests, request);
    const uint64_t slack_ms = MIN(request->deadline_ms - last_ms, request->options.timeout_ms / 4);
    const uint64_t step_ms = UINT64_C(1) << (63 - __builtin_clzll(slack_ms | 1));

    assert(request->admission.queue == QUEUE_FOR_WINDOW);
    if (requests->env->now_ms > last_ms)
        return refuse(requests, request);
    timers_set(&requests->timers, &request->timer, (last_ms / step_ms + 1) * step_ms);
    return REQUEST_WAITS;
}

/* Whether draining the whole queue at the window's present rate would take longer than this request
 * can wait. */
static bool is_queue_too_long(const struct requests *requests, const struct request *request)
{
    const struct window *window = &requests->window;

    return requests->env->now_ms +
               requests->queued_count * window->latency_us / window->size / 1000 >
           last_start_ms(requests, request);
}

static void await_window(struct requests *requests, struct request *request,
                         const struct client *client)
{
    const uint64_t names[FAIR_LEVELS] = {
        [FAIR_TOKEN] = (uint64_t)client->token + 2, /* the token is -1 if there is none */
        [FAIR_CONNECTION] = client->id,
        [FAIR_KEY] = hash64(requests->env->keys.tree_key, request->key)};

    if (is_queue_too_long(requests, request))
        requests->overrun_until_ms = requests->env->now_ms + OVERRUN_MS;
    request->admission.queue = QUEUE_FOR_WINDOW;
    requests->queued_count++;
    request->place.old_ms = (requests->env->now_ms + last_start_ms(requests, request)) / 2;
    fair_queue_add(&requests->fair_queue, &request->place, names);
    request_advance(requests, request, queueing_wake(requests, request));
}

static void unqueue(struct requests *requests, struct request *request, uint32_t weight)
{
    assert(requests->queued_count > 0);
    requests->queued_count--;
    if (request->admission.queue == QUEUE_FOR_WINDOW)
        fair_queue_remove(&requests->fair_queue, &request->place, weight);
    else
        TAILQ_REMOVE(&requests->queued, request, admission.in_queue);
    request->admission.queue = QUEUE_NONE;
}

void queueing_leave(struct requests *requests, struct request *request)
{
    if (request->admission.queue != QUEUE_NONE)
        unqueue(requests, request, 0);
}

/* --- beginning --- */

static void begin(struct requests *requests, struct request *request, struct window *window,
                  uint32_t weight)
{
    request->admission.window = window;
    request->admission.share = window_enter(window, weight, requests->env->now_us);
    request_begin(requests, request);
}

void queueing_start(struct requests *requests, struct request *request, const struct client *client)
{
    struct window *window = &requests->window;

    if (!client) {
        begin(requests, request, &requests->peers_window, window_weight(request->block.size));
    } else if (!fair_queue_is_empty(&requests->fair_queue) ||
               !window_has_room(window, requests->env->now_us)) {
        await_window(requests, request, client);
    } else if (request->options.deadline_ms && window->used > WINDOW_MIN &&
               is_too_late(requests, request)) { /* it has already waited in the socket */
        request_advance(requests, request, refuse(requests, request));
    } else if (needs_memory(requests, request)) {
        queueing_await_memory(requests, request);
    } else {
        begin(requests, request, window, weight_of(request, client));
    }
}

bool queueing_refuses_peer(struct requests *requests, uint32_t timeout_ms)
{
    return !window_has_room(&requests->peers_window, requests->env->now_us) &&
           requests->peers_window.latency_us / 1000 > timeout_ms / 2;
}

/* Begins a request whose turn has come, unless it has become pointless while it waited. */
static enum request_next resume(struct requests *requests, struct request *request)
{
    const struct client *client = map_get(&requests->clients->connections, request->answer.client);
    const bool has_memory = request->admission.queue == QUEUE_FOR_MEMORY;
    uint32_t weight;

    if (!client)
        return request_fail(requests, request, RPC_TIMEOUT, &RPC_NOT_APPLIED, "its client is gone");
    if (has_memory ? requests->env->now_ms >= request->deadline_ms : is_too_late(requests, request))
        return refuse(requests, request);
    if (!admission_renew(requests, request))
        return REQUEST_ENDS;
    weight = weight_of(request, client);
    unqueue(requests, request, weight);
    request->half_told = false;
    request_set_half(requests, request);
    if (!has_memory && needs_memory(requests, request))
        queueing_await_memory(requests, request);
    else
        begin(requests, request, &requests->window, weight);
    return REQUEST_WAITS;
}

void requests_begin_queued(struct requests *requests)
{
    while (requests->queued_count > 0 &&
           window_has_room(&requests->window, requests->env->now_us)) {
        struct request *request = TAILQ_FIRST(&requests->queued);

        if (!request || !may_begin_large(requests, request)) {
            if (fair_queue_is_empty(&requests->fair_queue))
                return;
            request = CONTAINER_OF(fair_queue_next(&requests->fair_queue, requests->env->now_ms),
                                   struct request, place);
        }
        request_advance(requests, request, resume(requests, request));
    }
}
