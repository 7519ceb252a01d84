/* SPDX-License-Identifier: Apache-2.0 */
#include "node/waiting/private.h"
#include "proto/base/memory.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    RETRY_MS = 1000,
    /* The assumed size of the first answers. It is high, so that few reads begin at once. */
    EXPECTED_BYTES = 1 << 20,
    /* The most bytes of answers that one read produces. Further waiters get the next read. */
    ANSWERS_BYTES_MAX = 4 << 20,
    /* A client may get this many bytes of answers even while unsent answers pile up. */
    MODEST_BYTES = 32 << 10,
};

/* --- answers --- */

/* Returns the memory that a waiter counts against its client. That includes the whole watch,
 * because any one waiter keeps it alive. */
static int64_t share_bytes(const struct waiter *waiter)
{
    return (int64_t)(sizeof(*waiter) + sizeof(*waiter->watch) + waiter->watch->size);
}

/* Removes and frees the waiter, but not its watch, even if that has no waiters left. */
static void remove_waiter(struct waiting *waiting, struct waiter *waiter)
{
    struct waiting_client *owner = waiter->client;
    struct client *client = map_get(&waiting->clients->connections, owner->id);

    if (client) {
        client_hold(client, SHARE_WAITS, -1);
        client_hold(client, SHARE_WAIT_BYTES, -share_bytes(waiter));
    }
    if (waiter->owed && client)
        client_answered(waiting->clients, client);
    TAILQ_REMOVE(waiter->last_read ? &waiter->watch->ending : &waiter->watch->waiting, waiter,
                 in_watch);
    TAILQ_REMOVE(&owner->waiters, waiter, in_client);
    if (--owner->count == 0)
        mem_free(map_remove(&waiting->by_client, owner->id));
    timers_cancel(&waiting->waiter_timers, &waiter->timer);
    waiting->count--;
    waiting->bytes -= sizeof(*waiter);
    waiting->env->counters.waits_ended++;
    mem_free(waiter);
}

static struct rpc_request request_of(const struct waiter *waiter)
{
    return (struct rpc_request){
        .id = waiter->id, .method = waiter->watch->method, .bucket = waiter->watch->bucket};
}

static void send_error(struct waiting *waiting, uint64_t client, const struct rpc_request *request,
                       enum rpc_error error, bool excused, const char *why)
{
    CLEANUP(buffer_fini) struct buffer answer = {0};

    rpc_error_encode(&answer, request->id, error, why, &RPC_RETRY_AFTER(RETRY_MS, RPC_UNSAID));
    client_note_error(waiting->clients, error, why, client);
    clients_count_outcome(waiting->clients, (struct outcome){.client = client,
                                                             .bucket = request->bucket,
                                                             .method = request->method,
                                                             .code = error,
                                                             .excused = excused});
    clients_send(waiting->clients, client, &answer, (struct after){0});
}

static void fail_waiter(struct waiting *waiting, struct waiter *waiter, enum rpc_error error,
                        const char *why)
{
    const struct rpc_request request = request_of(waiter);
    struct watch *watch = waiter->watch;

    send_error(waiting, waiter->client->id, &request, error, blame_is_hasty(watch->timeout_ms),
               why);
    remove_waiter(waiting, waiter);
    watch_free_if_empty(waiting, watch);
}

/* Counts the answer. The time spent waiting is not latency, so `top` gets only the duration of the
 * last read, and the histograms get nothing. */
static void count_answer(struct waiting *waiting, const struct waiter *waiter,
                         const struct finding *finding)
{
    const struct watch *watch = waiter->watch;
    const uint64_t took_us = waiting->env->now_us - watch->read_us;
    char message[RPC_MESSAGE_SIZE_MAX];

    clients_count_outcome(waiting->clients,
                          (struct outcome){.client = waiter->client->id,
                                           .bucket = watch->bucket,
                                           .method = watch->method,
                                           .code = finding->error,
                                           .excused = blame_is_hasty(watch->timeout_ms)});
    if (finding->error != RPC_OK) {
        (void)snprintf(message, sizeof(message), "%.*s", (int)finding->message.size,
                       (const char *)finding->message.data);
        client_note_error(waiting->clients, finding->error, message, waiter->client->id);
    }
    if (top_wants(&waiting->clients->top, waiting->env->now_ms, took_us)) {
        clients_sample(waiting->clients, waiter->client->id,
                       (struct top_request){.now_ms = waiting->env->now_ms,
                                            .took_us = took_us,
                                            .on_register = watch->method == RPC_REGISTER_GET,
                                            .bucket = watch->bucket,
                                            .key = watch->key});
    }
}

/* The token is checked once more, so that no path can answer a revoked one. */
static void answer_waiter(struct waiting *waiting, struct waiter *waiter,
                          const struct finding *finding, bool changed)
{
    struct client *client = map_get(&waiting->clients->connections, waiter->client->id);
    const struct rpc_request request = request_of(waiter);
    CLEANUP(buffer_fini) struct buffer answer = {0};

    if (clients_allow(waiting->clients, client, &request)) {
        finding_answer(finding, &request, changed, &answer);
        count_answer(waiting, waiter, finding);
        clients_send(waiting->clients, client->id, &answer, (struct after){0});
    }
    remove_waiter(waiting, waiter);
}

/* Answers the waiters that this read concerns. After a change or an error, those are all that
 * arrived before the read began. Otherwise they are those whose wait had ended by then. A waiter
 * whose answer has no room gets the next read. */
static void answer_queue(struct waiting *waiting, struct waiter_queue *queue,
                         const struct finding *finding, bool changed)
{
    const struct env *env = waiting->env;
    const uint64_t room =
        MIN(ANSWERS_BYTES_MAX, inflight_share(&env->config, INFLIGHT_WAITER_ANSWERS));
    struct waiter *next = TAILQ_FIRST(queue), *waiter;
    uint64_t sent = 0;

    while ((waiter = next)) {
        const uint64_t needs = changed || finding->failed ? waiter->first_read : waiter->last_read;

        next = TAILQ_NEXT(waiter, in_watch);
        if (needs > waiter->watch->reads)
            continue;
        if (sent > room) {
            waiter->watch->is_due = true;
            return;
        }
        if (env->answers_pile_up && waiter->client->count * finding->rest.size > MODEST_BYTES) {
            waiter->watch->is_due = waiting->holds_answers = true;
            continue;
        }
        sent += finding->rest.size;
        answer_waiter(waiting, waiter, finding, changed);
    }
}

static void take_finding(struct waiting *waiting, struct watch *watch, struct bytes answer)
{
    struct finding finding = {0};
    const bool found = finding_decode(answer, &finding);
    bool changed = false;

    if (found && !finding.failed) {
        changed = watch->has_version ? finding.version != watch->version : finding.outdates_context;
        if (!changed && !watch->has_version && watch->method != RPC_FOLLOW) {
            watch->has_version = true;
            watch->version = finding.version;
        }
    }
    if (found)
        answer_queue(waiting, &watch->ending, &finding, changed);
    if (found && (changed || finding.failed))
        answer_queue(waiting, &watch->waiting, &finding, changed);
    watch->is_due |= !found;
    watch_plan(waiting, watch, finding.expires_ms);
    watch_free_if_empty(waiting, watch);
}

void waiting_reply(struct waiting *waiting, const struct call_for *call,
                   const struct message *reply)
{
    const struct bytes answer = reply ? reply->payload : bytes_of(NULL, 0);
    struct watch *watch = call->owner;

    assert(waiting->reads > 0);
    waiting->reads--;
    waiting->recent_reads -= waiting->recent_reads > 0;
    waiting->expected_bytes = MAX(answer.size, waiting->expected_bytes / 8 * 7);
    if (watch) {
        watch->call = NULL;
        take_finding(waiting, watch, answer);
    }
    watches_run(waiting);
}

/* --- time --- */

static void end_wait(struct waiting *waiting, struct waiter *waiter)
{
    struct watch *watch = waiter->watch;

    if (waiter->last_read)
        return;
    waiter->last_read = watch->reads + 1;
    TAILQ_REMOVE(&watch->waiting, waiter, in_watch);
    TAILQ_INSERT_TAIL(&watch->ending, waiter, in_watch);
    timers_set(&waiting->waiter_timers, &waiter->timer, waiting->env->now_ms + watch->timeout_ms);
    watch_want_read(waiting, watch);
}

void waiting_run_timers(struct waiting *waiting)
{
    struct timer *timer;

    while ((timer = timers_pop(&waiting->waiter_timers, waiting->env->now_ms))) {
        struct waiter *waiter = CONTAINER_OF(timer, struct waiter, timer);

        if (waiter->last_read) {
            fail_waiter(waiting, waiter, RPC_TIMEOUT,
                        "the wait is over, and the key could not be read within timeout_ms");
        } else {
            end_wait(waiting, waiter);
        }
    }
    watches_run(waiting);
}

/* --- admission --- */

/* Sends the refusal and returns true if the request cannot wait. */
static bool refuse_if_cannot_wait(struct waiting *waiting, const struct client *client,
                                  const struct rpc_request *request)
{
    const struct env *env = waiting->env;
    const struct cluster *cluster = waiting->peers->cluster;
    char why[RPC_MESSAGE_SIZE_MAX];

    if (env->phase != NODE_SERVING || !cluster->layout) {
        send_error(waiting, client->id, request, RPC_NOT_READY, false,
                   env->phase >= NODE_STOPPING ? "this node is stopping; use another"
                                               : "this node does not serve yet; use another");
        return true;
    }
    if (client_has_share(waiting->clients, client, SHARE_WAITS, waiting->count,
                         env->config.waiting_requests_max) &&
        client_has_share(waiting->clients, client, SHARE_WAIT_BYTES, waiting->bytes,
                         env->limits.waiting))
        return false;
    (void)snprintf(
        why, sizeof(why),
        "%u requests wait for a change here (waiting_requests_max allows %" PRIu32
        " for each loop, and they may take %" PRIu64
        " bytes of memory; one connection or token gets 7/8); try again later or use another node",
        waiting->count, env->config.waiting_requests_max, env->limits.waiting);
    send_error(
        waiting, client->id, request, RPC_OVERLOADED,
        client_is_greedy(waiting->clients, client, SHARE_WAITS, env->config.waiting_requests_max) ||
            client_is_greedy(waiting->clients, client, SHARE_WAIT_BYTES, env->limits.waiting),
        why);
    return true;
}

/* Returns how long the request may wait. A `follow` waits at most half of purge_delay, because its
 * client must get a newer cursor before a purge can void the present one. */
static uint32_t wait_of(const struct node_config *config, const struct rpc_request *request)
{
    return request->method == RPC_FOLLOW ? MIN(request->options.wait_ms, config->purge_delay_ms / 2)
                                         : request->options.wait_ms;
}

void waiting_begin(struct waiting *waiting, struct client *client,
                   const struct rpc_request *request)
{
    struct waiting_client *owner = map_get(&waiting->by_client, client->id);
    struct waiter *waiter;
    struct watch *watch;

    if (refuse_if_cannot_wait(waiting, client, request))
        return;
    if (!owner) {
        owner = mem_alloc(sizeof(*owner));
        owner->id = client->id;
        TAILQ_INIT(&owner->waiters);
        map_set(&waiting->by_client, client->id, owner);
    }
    watch = watch_for(waiting, request);
    waiter = mem_alloc(sizeof(*waiter));
    *waiter = (struct waiter){
        .client = owner, .watch = watch, .id = request->id, .first_read = watch->reads + 1};
    TAILQ_INSERT_TAIL(&owner->waiters, waiter, in_client);
    TAILQ_INSERT_TAIL(&watch->waiting, waiter, in_watch);
    client_hold(client, SHARE_WAITS, 1);
    client_hold(client, SHARE_WAIT_BYTES, share_bytes(waiter));
    owner->count++;
    waiting->count++;
    waiting->bytes += sizeof(*waiter);
    waiting->env->counters.waits++;
    timers_set(&waiting->waiter_timers, &waiter->timer,
               waiting->env->now_ms + wait_of(&waiting->env->config, request));
    watch_want_read(waiting, watch);
    if (request->options.wait_ms == 0)
        end_wait(waiting, waiter);
    watches_run(waiting);
}

/* --- connections --- */

void waiting_hurry(struct waiting *waiting, uint64_t client)
{
    struct waiting_client *owner = map_get(&waiting->by_client, client);
    struct waiter *waiter;

    if (!owner)
        return;
    TAILQ_FOREACH(waiter, &owner->waiters, in_client)
    {
        if (!waiter->owed)
            client_owe_answer(map_get(&waiting->clients->connections, client));
        waiter->owed = true;
        end_wait(waiting, waiter);
    }
    watches_run(waiting);
}

void waiting_forget(struct waiting *waiting, uint64_t client)
{
    const struct waiting_client *owner;

    while ((owner = map_get(&waiting->by_client, client))) {
        struct waiter *waiter = TAILQ_FIRST(&owner->waiters);
        struct watch *watch = waiter->watch;

        waiter->owed = false;
        remove_waiter(waiting, waiter);
        watch_free_if_empty(waiting, watch);
    }
}

void waiting_check_rights(struct waiting *waiting, struct client *client)
{
    const struct waiting_client *owner = map_get(&waiting->by_client, client->id);
    struct waiter *next = owner ? TAILQ_FIRST(&owner->waiters) : NULL;

    for (struct waiter *waiter; (waiter = next);) {
        const struct rpc_request request = request_of(waiter);
        struct watch *watch = waiter->watch;

        next = TAILQ_NEXT(waiter, in_client);
        if (clients_allow(waiting->clients, client, &request))
            continue;
        remove_waiter(waiting, waiter);
        watch_free_if_empty(waiting, watch);
    }
}

/* Returns some waiter, or NULL if none is left. It takes one from the timers, since each waiter has
 * a timer. */
static struct waiter *any_waiter(struct waiting *waiting)
{
    struct timer *timer = timers_pop(&waiting->waiter_timers, UINT64_MAX);

    return timer ? CONTAINER_OF(timer, struct waiter, timer) : NULL;
}

void waiting_stop(struct waiting *waiting)
{
    struct waiter *waiter;

    while ((waiter = any_waiter(waiting)))
        fail_waiter(waiting, waiter, RPC_NOT_READY, "this node is stopping; use another");
}

void waiting_init(struct waiting *waiting, struct peers *peers, struct clients *clients)
{
    *waiting = (struct waiting){.env = peers->env,
                                .peers = peers,
                                .clients = clients,
                                .expected_bytes = EXPECTED_BYTES,
                                .wake_ms = UINT64_MAX};
    TAILQ_INIT(&waiting->due);
}

void waiting_fini(struct waiting *waiting)
{
    const struct waiter *waiter;

    while ((waiter = any_waiter(waiting)))
        waiting_forget(waiting, waiter->client->id);
    assert(waiting->count == 0 && waiting->bytes == 0);
    map_fini(&waiting->by_client);
    map_fini(&waiting->by_position);
    timers_fini(&waiting->waiter_timers);
    timers_fini(&waiting->watch_timers);
}
