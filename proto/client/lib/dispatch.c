/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/dispatch.h"

#include "proto/base/memory.h"
#include "proto/client/lib/answers/drops.h"
#include "proto/client/lib/batches/gather.h"
#include "proto/client/lib/batches/together.h"
#include "proto/client/lib/expired.h"
#include "proto/client/lib/greeting.h"
#include "proto/client/lib/health.h"
#include "proto/client/lib/overwrites.h"
#include "proto/client/lib/pick.h"
#include "proto/client/lib/queue.h"
#include "proto/client/lib/read_first.h"
#include "proto/client/lib/regions/regions.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/timing.h"
#include "proto/client/lib/watch/waits.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/client/lib/write_order.h"

#include <stdarg.h>
#include <stdio.h>

enum { SENTENCE_SIZE = 768, REPEATS_SHIFT_MAX = 6, REPLY_SIZE_LARGE = 1 << 16 };
enum { SOON_MS = 100, SOON_ATTEMPTS = 4, SOON_MARGIN_US = 400 * 1000 };

void dispatch_wake(struct client *client, uint64_t at_us)
{
    client->wake_us = MIN(client->wake_us, at_us);
}

void dispatch_emit(struct client_turn *turn, enum client_effect_kind kind, uint64_t link,
                   unsigned attempt)
{
    struct client_effects *effects = turn->effects;

    if (effects->count == effects->capacity) {
        effects->capacity = MAX(effects->capacity * 2, 16U);
        effects->at = mem_resize(effects->at, effects->capacity, sizeof(*effects->at));
    }
    effects->at[effects->count++] =
        (struct client_effect){.kind = kind, .link = link, .attempt = attempt};
}

void client_effects_fini(struct client_effects *effects)
{
    mem_free(effects->at);
    *effects = (struct client_effects){0};
}

void dispatch_write(struct client_turn *turn, struct link *link, const struct rpc_request *request)
{
    rpc_request_encode(request, &link->out);
    if (link->announced)
        return;
    link->announced = true;
    dispatch_emit(turn, CLIENT_SEND, link->id, 0);
}

void dispatch_ask(struct client_turn *turn, struct link *link, enum rpc_method method)
{
    const struct rpc_request request = {.id = DISPATCH_OWN_MSGID | method, .method = method};

    dispatch_write(turn, link, &request);
}

void dispatch_pause(struct client_turn *turn, struct pending *pending, uint64_t pause_us)
{
    pending->resume_us = turn->now_us + pause_us;
    pending_move(&turn->client->pending, pending, PENDING_PAUSED);
    dispatch_wake(turn->client, MIN(pending->resume_us, pending->deadline_us));
}

/* Gives a write a request id, unless it has one, because a write is repeated only under its id.
 * Newer ids are greater. */
static void give_request_id(struct client *client, struct rpc_options *options, uint64_t now_us)
{
    uint64_t serial = ++client->request_serial;

    if (options->set & RPC_OPTION_REQUEST_ID)
        return;
    memcpy(options->request_id.bytes, client->entropy, REQUEST_ID_SIZE);
    for (unsigned i = 0; i < sizeof(serial); i++)
        options->request_id.bytes[REQUEST_ID_SIZE - 1 - i] ^= (uint8_t)(serial >> (8 * i));
    request_id_stamp(&options->request_id, (client->callers.epoch_us + now_us) / 1000);
    options->set |= RPC_OPTION_REQUEST_ID;
}

static void give_caller_id(struct client *client, struct pending *pending, uint64_t now_us)
{
    struct rpc_options *options = &pending->request.options;

    if (!(options->set & RPC_OPTION_REQUEST_ID))
        options->request_id =
            callers_draw(&client->callers, &pending->caller, pending->request.key, now_us);
    options->set |= RPC_OPTION_REQUEST_ID;
}

static unsigned timeout_ms_of(const struct pending *pending)
{
    return (unsigned)((pending->deadline_us - pending->submitted_us) / 1000);
}

static bool has_deadline(const struct pending *pending)
{
    return pending_sends_write(pending) || pending->request.method == RPC_DROP;
}

static bool sends_get(const struct pending *pending)
{
    return (pending->request.method == RPC_GET || pending->request.method == RPC_REGISTER_GET ||
            pending_reads_first(pending)) &&
           !pending->waits;
}

static void write_attempt(struct client_turn *turn, const struct pending *pending,
                          struct link *link, const struct rpc_request *request)
{
    if (pending->batched) {
        gather_write(turn, link, request);
        together_note_sent(turn, pending, link);
    } else {
        dispatch_write(turn, link, request);
    }
    link->written_us = turn->now_us;
}

static void send_on(struct client_turn *turn, struct pending *pending, struct link *link)
{
    struct rpc_options *options = &pending->request.options;
    const uint64_t left_us = pending->deadline_us - turn->now_us;

    assert(turn->now_us < pending->deadline_us);
    if (pending_writes(pending) && pending_on_register(pending))
        give_caller_id(turn->client, pending, turn->now_us);
    else if (pending_writes(pending) && !pending->request.change.counts)
        give_request_id(turn->client, options, turn->now_us);
    read_first_decide(pending, link);
    if (pending->request.method == RPC_DROP)
        drops_decide(pending, link);
    if (has_deadline(pending)) {
        if (timing_postpones(turn, pending, link))
            return;
        timing_set_options(turn, pending, link);
    } else if (sends_get(pending)) {
        timing_set_read_deadline(turn, pending, link);
    }
    if (pending->maybe_applied) {
        options->retry = true;
        options->set |= RPC_OPTION_RETRY;
    }
    pending_clear_reply(pending);
    options->timeout_ms = (uint32_t)((left_us + 999) / 1000);
    options->set |= RPC_OPTION_TIMEOUT_MS;
    if (pending->waits)
        waits_set_options(pending, link, turn->now_us);
    pending->generation++;
    pending->request.id = pending_msgid(&turn->client->pending, pending);
    pending->attempts++;
    pending->link = link->id;
    pending->sent_us = turn->now_us;
    pending_move(&turn->client->pending, pending, PENDING_SENT);

    if (pending_reads_first(pending)) {
        const struct rpc_request get = read_first_request(pending);

        write_attempt(turn, pending, link, &get);
    } else {
        write_attempt(turn, pending, link, &pending->request);
    }
    if (link->under_way == (pending->waits ? 0 : link->waits)) {
        link->heard_us = turn->now_us;
        dispatch_wake(turn->client, turn->now_us + CLIENT_SILENCE_US);
        if (link->window.size < PACING_CALLS_MAX)
            queue_note_idle(turn, link);
    }
    health_look_soon(turn);
    link->under_way++;
    link->waits += pending->waits;
    pending->load = link->under_way - link->waits;
    turn->client->served++;
    link->under_way_bytes += pending->waits ? 0 : pending->size;
    dispatch_wake(turn->client, pending->deadline_us + CLIENT_GRACE_US);
    if (pending->place.in_line && !pending->place.keeps_turn)
        write_order_leave(turn, pending);
}

/* Counts a write to a register in the client's `gates`. Returns false if too many writes are under
 * way for that register already. */
static bool admit(struct client *client, struct pending *pending)
{
    if (pending->gate == 0 || pending->admitted)
        return true;
    pending->admitted = client->gates[pending->gate] < CLIENT_REGISTER_WRITES_MAX;
    client->gates[pending->gate] += pending->admitted;
    return pending->admitted;
}

/* Returns the oldest or the newest paused write that waits to be counted in this entry of `gates`,
 * or NULL. */
static struct pending *find_at_gate(struct pending_table *table, uint16_t gate, bool newest)
{
    struct pending *at = pending_at(table, newest ? table->paused.last : table->paused.first);

    while (at && (at->gate != gate || at->admitted))
        at = pending_at(table, newest ? at->previous : at->next);
    return at;
}

/* Call it when a write to a register has ended. It admits one of the writes that wait for the same
 * entry of `gates`. */
static void admit_next(struct client_turn *turn, uint16_t gate)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *next;

    if (turn->client->gates[gate]-- < CLIENT_REGISTER_WRITES_MAX)
        return;
    next = find_at_gate(table, gate, false);
    if (next && queue_is_overdue(turn, next, table->paused.count))
        next = find_at_gate(table, gate, true);
    if (next && admit(turn->client, next))
        pending_move(table, next, PENDING_WAITING);
}

static void finish(struct client_turn *turn, struct pending *pending)
{
    pending->reply.id = pending->id;
    pending->reply.tag = pending->tag;
    pending->reply.method = method_from_wire(pending->request.method);
    if (pending->reply.failed && (pending->maybe_applied || pending_reads_first(pending)))
        pending->reply.may_apply = pending->maybe_applied;
    if (pending->reply.failed && pending->request.method == RPC_DROP)
        drops_finish_failure(pending);
    pending->reply.attempts = pending->attempts + pending->read_repeats + pending->stale_ids;
    pending->reply.latency_us = turn->now_us - pending->submitted_us;
    if (pending_writes(pending))
        memcpy(pending->reply.request_id, pending->request.options.request_id.bytes,
               REQUEST_ID_SIZE);
    /* Reusing the caller would give the register a later id, and it would then refuse the program's
     * own retry of this write. */
    if (pending->reply.may_apply != 1)
        callers_return(&turn->client->callers, &pending->caller);
    turn->client->pending.reply_bytes += pending->reply.result.size;
    pending_move(&turn->client->pending, pending, PENDING_DONE);
    if (pending->admitted)
        admit_next(turn, pending->gate);
    if (pending->place.in_line)
        write_order_leave(turn, pending);
}

void dispatch_end_unsent(struct client_turn *turn, struct pending *pending)
{
    assert(pending->attempts == 0);
    pending->read = READ_NONE;
    finish(turn, pending);
}

__attribute__((format(printf, 5, 6))) static void fail(struct client_turn *turn,
                                                       struct pending *pending, int index,
                                                       const char *code, const char *format, ...)
{
    const char *node = index < 0 ? "" : turn->client->endpoints.at[index].address;
    const struct regions *regions = &turn->client->regions;
    const bool no_node = index < 0 && !regions->problem[0] && strcmp(code, "unauthorized") != 0;
    const char *absent = no_node ? regions_unreachable_name(turn->client) : NULL;
    const enum rpc_reason of_region =
        absent || (index < 0 && regions->problem[0]) ? REASON_REGION : REASON_NONE;
    const struct endpoint *stranger =
        index < 0 ? endpoints_find_other_cluster(&turn->client->endpoints) : NULL;
    enum rpc_reason cause = REASON_NONE;
    char sentence[SENTENCE_SIZE];
    va_list arguments;
    size_t size = 0;

    if (absent) {
        size = (size_t)snprintf(
            sentence, sizeof(sentence), "no node of region %s answers%s: ", absent,
            regions->count > 1 ? "" : " (the setting `failover` allows another region)");
    }
    va_start(arguments, format);
    (void)vsnprintf(sentence + size, sizeof(sentence) - size, format, arguments);
    va_end(arguments);
    size = strlen(sentence);
    if (index < 0 && regions->problem[0]) { /* the unknown region may be why there is no node */
        (void)snprintf(sentence + size, sizeof(sentence) - size, "; %s", regions->problem);
    } else if (stranger) {
        (void)snprintf(sentence + size, sizeof(sentence) - size,
                       "; a client stays with its first cluster, so restart the program if the "
                       "cluster was formed anew");
    }
    pending_clear_reply(pending);
    if (strcmp(code, "unreachable") == 0 &&
        (index >= 0 || endpoints_hopeless_since(&turn->client->endpoints, &index)))
        cause = turn->client->endpoints.at[index].cause;
    if (stranger || cause == REASON_OTHER_CLUSTER)
        cause = stranger ? REASON_OTHER_CLUSTER : REASON_NONE;
    reply_fail(&pending->reply, code, cause ? cause : of_region, node, sentence);
    if (pending_writes(pending))
        pending->reply.may_apply = pending->maybe_applied;
    finish(turn, pending);
}

struct last_tried {
    char text[2 * (SHOAL_NODE_SIZE + ENDPOINT_REASON_SIZE) + 32];
};

/* Describes the last failure, but begins with an address that the user gave. Behind a forwarded
 * port, the advertised ones have never worked, and would mislead. */
static struct last_tried describe_last(const struct endpoints *endpoints,
                                       const struct endpoint *last)
{
    struct last_tried tried = {""};
    size_t size;

    for (unsigned i = 0; i < endpoints->count && !last->seed && !tried.text[0]; i++) {
        const struct endpoint *given = &endpoints->at[i];

        if (given->seed && given->failures > 0)
            (void)snprintf(tried.text, sizeof(tried.text), "%s %s; ", given->address,
                           given->reason);
    }
    size = strlen(tried.text);
    (void)snprintf(tried.text + size, sizeof(tried.text) - size, "the last tried, %s, %s",
                   last->address, last->reason);
    return tried;
}

static void fail_hopeless(struct client_turn *turn)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *pending, *next;
    int index;
    const uint64_t since_us = endpoints_hopeless_since(&turn->client->endpoints, &index);

    if (since_us == 0 || regions_may_find_node(&turn->client->regions))
        return;
    for (pending = pending_at(table, table->waiting.first); pending; pending = next) {
        const struct endpoint *stranger = endpoints_find_other_cluster(&turn->client->endpoints);
        const struct endpoint *last = stranger ? stranger : &turn->client->endpoints.at[index];

        next = pending_at(table, pending->next);
        if (pending->submitted_us > since_us)
            continue;
        if (pending->maybe_applied) {
            fail(turn, pending, -1, "unknown", "the node broke off and none can be reached now; %s",
                 describe_last(&turn->client->endpoints, last).text);
        } else if (last->unauthorized || last->cause == REASON_TLS ||
                   last->cause == REASON_CERTIFICATE) {
            /* The node was reached, so the network is not the cause. */
            fail(turn, pending, -1, last->unauthorized ? "unauthorized" : "unreachable", "%s %s",
                 last->address, last->reason);
        } else {
            fail(turn, pending, -1, "unreachable", "no node can be reached; %s",
                 describe_last(&turn->client->endpoints, last).text);
        }
    }
}

/* Handles a reply after which this attempt is not repeated. It ends the request, or goes on from
 * the read before a write to the write itself. */
static void settle(struct client_turn *turn, struct pending *pending, uint64_t layout)
{
    if (pending->reply.failed && overwrites_read_again(turn, pending))
        return;
    if (!pending_reads_first(pending) ||
        !read_first_continue(pending, layout, turn->client->route.owner_count)) {
        finish(turn, pending);
        return;
    }
    pending_clear_reply(pending);
    pending->read_repeats += pending->attempts - 1;
    pending->attempts = pending->refusal_count = 0;
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
}

/* Handles a request that a node has refused while no other node is ready. The request waits briefly
 * if another node is being dialled. Otherwise the refusal is final. */
static void await_another(struct client_turn *turn, struct pending *pending)
{
    if (turn->now_us < pending->refusal_final_us && pick_expects_another(turn, pending))
        dispatch_pause(turn, pending, CLIENT_PAUSE_US / 4);
    else
        settle(turn, pending, 0);
}

void dispatch_waiting(struct client_turn *turn)
{
    struct pending_table *table = &turn->client->pending;
    struct pending *pending;

    if (turn->client->ping_us != UINT64_MAX) /* some node is unfit or slow, or was lately */
        health_limit_avoiding(turn->client);
    if (turn->client->patience_us && turn->now_us >= turn->client->hurry_until_us)
        turn->client->patience_us = 0;
    turn->client->has_room = false;
    while ((pending = pending_at(table, table->waiting.first))) {
        struct link *link = NULL;
        struct pending *follower = turn->client->together.link ? together_next(turn, &link) : NULL;

        if (follower)
            pending = follower;
        else if (pending->submitted_us != turn->now_us) /* a new request keeps its place */
            pending = queue_next(turn, pending);
        if (turn->now_us >= pending->deadline_us) {
            dispatch_expired(turn, pending);
            continue;
        }
        if (!admit(turn->client, pending)) {
            dispatch_pause(turn, pending, pending->deadline_us - turn->now_us);
            continue;
        }
        if (!follower)
            link = pick_link(turn, pending);
        if (link)
            send_on(turn, pending, link);
        else if (pending_holds_refusal(pending))
            await_another(turn, pending);
        else
            break;
    }
    if (!pending)
        return;
    regions_note_no_link(turn);
    pick_dial_some(turn);
    fail_hopeless(turn);
}

/* Queues a request for another attempt, after a pause that doubles each time. With `at_once`, the
 * first repeat has no pause. */
static void repeat(struct client_turn *turn, struct pending *pending, unsigned index, bool at_once)
{
    const unsigned shift = MIN(pending->attempts, (unsigned)REPEATS_SHIFT_MAX);

    assert(pending->attempts > 0);
    pending->avoid = (int)index;
    pending_clear_reply(pending);
    if (at_once && pending->attempts == 1)
        pending_move(&turn->client->pending, pending, PENDING_WAITING);
    else
        dispatch_pause(turn, pending, (uint64_t)CLIENT_PAUSE_US << (shift - 1));
}

/* The nodes cannot tell a repeated increment from a new one. */
static bool might_count_twice(const struct pending *pending)
{
    return pending->request.change.counts && pending->maybe_applied;
}

bool dispatch_may_repeat(const struct client_turn *turn, const struct pending *pending)
{
    return !pending->once && !might_count_twice(pending) &&
           pending->attempts < PENDING_ATTEMPTS_MAX && turn->now_us < pending->deadline_us;
}

/* What libshoal does about each error. An error without a row is final. So is `overloaded`, because
 * overload must not create load. tests/cluster/clients/client_repeats.txt has examples. */
static const struct {
    enum { FINAL, AFTER_PAUSE, ELSEWHERE } repeat;
    enum { SHUN_NOT, SHUN_WRITES, SHUN_ALL } shun; /* which requests avoid the node for a while */
} error_rules[RPC_ERROR_COUNT] = {
    [RPC_NOT_READY] = {AFTER_PAUSE, SHUN_ALL},
    [RPC_UNKNOWN] = {AFTER_PAUSE, SHUN_NOT},
    /* The node cannot write. */
    [RPC_DISK_FULL] = {ELSEWHERE, SHUN_WRITES},
    [RPC_DISK_FAILED] = {ELSEWHERE, SHUN_WRITES},
    [RPC_MEMORY_FULL] = {ELSEWHERE, SHUN_WRITES},
    [RPC_CLOCK] = {ELSEWHERE, SHUN_WRITES},
    /* The node may be cut off from the others. */
    [RPC_UNAVAILABLE] = {ELSEWHERE, SHUN_ALL},
    [RPC_INCOMPLETE] = {ELSEWHERE, SHUN_ALL},
    [RPC_STALE] = {ELSEWHERE, SHUN_ALL},
    [RPC_REFUSED] = {ELSEWHERE, SHUN_ALL},
    /* The node runs a release before 0.3. */
    [RPC_UNKNOWN_METHOD] = {ELSEWHERE, SHUN_NOT},
};

static void shun(struct endpoint *endpoint, enum rpc_error error, uint64_t now_us)
{
    if (error_rules[error].shun == SHUN_ALL)
        endpoint->shunned_us[false] = now_us + CLIENT_SHUN_US;
    if (error_rules[error].shun != SHUN_NOT)
        endpoint->shunned_us[true] = now_us + CLIENT_SHUN_US;
}

/* Whether another node might succeed after this error. For an operator's request, such as a change
 * of members or a repair, a member's refusal is final. Only `not_ready` is retried then, because it
 * may come from a node that is no member. */
static bool others_may_help(const struct pending *pending, enum rpc_error error)
{
    if (rpc_method_is(pending->request.method, RPC_OPERATES))
        return error == RPC_NOT_READY;
    return rpc_method_is(pending->request.method, RPC_REPEATABLE);
}

/* Whether this error is final for a change of a data type. All nodes refuse data types until every
 * member is upgraded, so another node would not help. An increment is repeated only if the error
 * rules out that it was applied. */
static bool is_final_for_change(const struct pending *pending, enum rpc_error error)
{
    return pending->request.method == RPC_CHANGE && pending_sends_write(pending) &&
           (error == RPC_REFUSED || error == RPC_UNKNOWN_METHOD ||
            (pending->request.change.counts && pending->reply.may_apply != 0));
}

/* Returns whether the node expects its trouble to pass soon, as while a register's owners restart,
 * and enough time is left. An attempt with too little time would turn a clear refusal into a
 * timeout. A watch is left out, because it repeats by itself. */
static bool retry_will_help_soon(const struct client_turn *turn, const struct pending *pending)
{
    return pending->reply.retry_after_ms >= 0 && pending->reply.retry_after_ms <= SOON_MS &&
           !pending->waits && turn->now_us + SOON_MARGIN_US < pending->deadline_us;
}

/* Arranges another attempt after a node's error. Returns false if the error is final. */
static bool try_again(struct client_turn *turn, struct pending *pending, unsigned index,
                      struct link *link, enum rpc_error error)
{
    const bool soon = error_rules[error].repeat == ELSEWHERE && retry_will_help_soon(turn, pending);

    if (pending_sends_write(pending))
        pending->maybe_applied |= error == RPC_UNKNOWN || pending->reply.may_apply == 1;
    if (error == RPC_NOT_READY &&
        (has_deadline(pending) || (pending->request.options.set & RPC_OPTION_DEADLINE_MS)))
        timing_ask(turn, link);   /* perhaps its clock has jumped past the deadline */
    if (error == RPC_NOT_READY) { /* all nodes that the client knows may have been removed */
        turn->client->layout_wanted = true;
        turn->client->layout_us = MIN(turn->client->layout_us, turn->now_us + CLIENT_PAUSE_US);
    }
    shun(&turn->client->endpoints.at[index], error, turn->now_us);
    /* While a retry will soon help, neither the count of attempts nor the pauses grow. */
    if (soon && pending->attempts > SOON_ATTEMPTS) {
        pending->read_repeats += pending->attempts - SOON_ATTEMPTS;
        pending->attempts = SOON_ATTEMPTS;
    }
    if (!dispatch_may_repeat(turn, pending) || is_final_for_change(pending, error) ||
        (pending->doubt_ends_drop && pending->reply.may_apply == 1))
        return false;
    if (soon || error_rules[error].repeat == AFTER_PAUSE) {
        repeat(turn, pending, index, soon);
        return true;
    }
    if (error_rules[error].repeat == FINAL || pending->refusal_count == PENDING_REFUSALS_MAX)
        return false;
    pending->refused_by[pending->refusal_count++] = (int)index;
    pending->refusal_final_us =
        turn->now_us + MIN((pending->deadline_us - turn->now_us) / 4, (uint64_t)CLIENT_GREET_US);
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
    return true;
}

/* Restarts a write under a later request id, after the register has refused its id as too old.
 * Returns false if the write cannot be restarted, for example because an attempt may have been
 * applied. */
static bool renew_id(struct client_turn *turn, struct pending *pending, uint64_t after_ms)
{
    if (after_ms == 0 || pending->maybe_applied || !pending_writes(pending))
        return false;
    callers_advance_clock(&turn->client->callers, after_ms, turn->now_us);
    if (pending->once || turn->now_us >= pending->deadline_us)
        return false;
    pending->request.options.set &= ~RPC_OPTION_REQUEST_ID;
    pending->stale_ids += pending->attempts;
    pending->attempts = 0;
    pending_clear_reply(pending);
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
    return true;
}

/* As try_again, with the errors that mean something else for a register. */
static bool try_register_again(struct client_turn *turn, struct pending *pending, unsigned index,
                               struct link *link, enum rpc_error error, uint64_t after_ms)
{
    if (error == RPC_STALE)
        return renew_id(turn, pending, after_ms);
    if (error == RPC_CONFLICT) /* a conflict proves that no attempt was applied */
        pending->maybe_applied = false;
    if (error == RPC_BAD_REQUEST) /* the cause may be a request id whose time is too far ahead */
        callers_trust_clock(&turn->client->callers);
    if (error == RPC_REFUSED || error == RPC_UNKNOWN_METHOD || (error == RPC_UNKNOWN && after_ms))
        return false;
    return try_again(turn, pending, index, link, error);
}

/* Limits the memory of the replies that the caller has not taken yet. A single reply may exceed the
 * limit, but a large one always needs free memory. */
static bool room_for(const struct pending_table *table, size_t size)
{
    return (table->reply_bytes == 0 || table->reply_bytes + size <= SHOAL_REPLY_BYTES_MAX) &&
           (size <= REPLY_SIZE_LARGE || mem_available(2 * size));
}

struct pending *dispatch_claim_request(struct client_turn *turn, struct link *link, uint32_t msgid)
{
    struct pending *pending = pending_find(&turn->client->pending, msgid);

    if (!pending || pending->link != link->id)
        return NULL;
    link_uncount_request(link, pending->size, pending->waits);
    return pending;
}

/* Repeats a read or a put that a cut-off node has answered, if a fit node is available. Such a node
 * reads old values, and the others do not get its writes. Both attempts of a put have the same id,
 * and so count as one. Other writes are not repeated, because a second copy of an item could
 * outlive a delete. Returns whether the request is repeated. */
static bool ask_fit_node(struct client_turn *turn, struct pending *pending)
{
    const enum rpc_method method = pending->request.method;
    const bool repeatable = method == RPC_GET || method == RPC_PUT || method == RPC_LIST ||
                            method == RPC_SCAN || pending_reads_first(pending);

    if (!repeatable || !turn->client->routing || pending->asked_again || pending->waits ||
        !dispatch_may_repeat(turn, pending) ||
        turn->now_us >= (pending->submitted_us + pending->deadline_us) / 2)
        return false;
    pending->asked_again = true;
    pending->patient_us = 0;
    if (!pick_finds_fit(turn, pending))
        return false;
    pending->maybe_applied |= pending_sends_write(pending);
    pending_clear_reply(pending);
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
    return true;
}

/* Fails the request with `timeout` if the node says `not_ready` only because the deadline has
 * passed. The node was merely busy, so later requests do not avoid it. Returns whether the request
 * has ended. */
static bool fail_if_too_late(struct client_turn *turn, struct pending *pending, unsigned index,
                             struct link *link, const struct rpc_response *response)
{
    if (rpc_error_of(response->code) != RPC_NOT_READY || !timing_came_late(turn, pending, link))
        return false;
    queue_adjust_window(turn, pending, link, PACING_TIMED_OUT);
    fail(turn, pending, (int)index, "timeout", "%s did not begin the request within %u ms",
         turn->client->endpoints.at[index].address, timeout_ms_of(pending));
    return true;
}

static enum pacing_end end_of(const struct pending *pending, const struct rpc_response *response)
{
    if (!response->failed || reply_has_reason(&pending->reply, REASON_RATE_LIMIT))
        return PACING_ANSWERED;
    if (rpc_error_of(response->code) == RPC_OVERLOADED)
        return PACING_REFUSED;
    return rpc_error_of(response->code) == RPC_TIMEOUT ? PACING_TIMED_OUT : PACING_ANSWERED;
}

void dispatch_answer(struct client_turn *turn, struct pending *pending, unsigned index,
                     struct link *link, const struct rpc_response *response)
{
    const bool head = pending->request.options.head || pending_reads_first(pending);
    struct client *client = turn->client;
    struct reply_notes notes;

    if (response->failed && fail_if_too_late(turn, pending, index, link, response))
        return;
    if (client->regions.count > 1)
        regions_note_answer(turn, pending, link, response);
    if (!pending->urgent && !room_for(&client->pending, response->result.size)) {
        pending->maybe_applied |= pending_sends_write(pending);
        fail(turn, pending, (int)index, "no_room",
             "answers that nobody took fill the handle (256 MiB): take them, then repeat this");
        return;
    }
    notes = reply_fill(&pending->reply, response, head, client->endpoints.at[index].address);
    if (response->failed || link->window.size < PACING_CALLS_MAX || client->patience_us ||
        turn->now_us >= pending->deadline_us)
        queue_adjust_window(turn, pending, link, end_of(pending, response));
    if (!pending->waits && !response->failed) {
        health_note_answer(turn, index, link, pending->submitted_us);
        if (response->result.size > QUEUE_SMALL_ANSWER_SIZE || link->answers.size)
            queue_note_answer(turn, pending, link, response->result.size);
    }
    if (notes.fitness != FITNESS_FIT)
        health_note_unfit(turn, index, health_unfit_reason(response->result));
    if (notes.fitness == FITNESS_CUT_OFF && !response->failed && ask_fit_node(turn, pending))
        return;
    if (pending->request.method == RPC_CHANGE ? pending_sends_write(pending)
                                              : pending->request.options.typed)
        reply_check_typed(&pending->reply, client->endpoints.at[index].address);
    drops_check_page(pending, &notes, client->endpoints.at[index].address);
    if (response->failed && timing_await_rate_limit(turn, pending))
        return;
    if (response->failed && pending_on_register(pending)) {
        if (try_register_again(turn, pending, index, link, rpc_error_of(response->code),
                               notes.after_ms))
            return;
    } else if (response->failed && others_may_help(pending, rpc_error_of(response->code)) &&
               try_again(turn, pending, index, link, rpc_error_of(response->code))) {
        return;
    }
    if (notes.layout && notes.layout != client->route.digest) {
        client->layout_wanted = true;
        greeting_saw_layout(turn, link, notes.layout);
    }
    if (notes.timestamp_us && pending_sends_write(pending))
        timing_note_timestamp(client, pending, notes.timestamp_us);
    settle(turn, pending, notes.layout);
}

void dispatch_lost(struct client_turn *turn, struct pending *pending, unsigned index,
                   const char *reason)
{
    regions_note_loss(turn);
    if (pending->request.method == RPC_DROP) { /* the node may still begin it, until its deadline */
        pending->avoid = (int)index;
        dispatch_pause(turn, pending,
                       pending->deadline_us - MIN(pending->deadline_us, turn->now_us));
        return;
    }
    pending->maybe_applied |= pending_sends_write(pending);
    if (dispatch_may_repeat(turn, pending)) {
        repeat(turn, pending, index, true);
        return;
    }
    fail(turn, pending, (int)index, pending->maybe_applied ? "unknown" : "unreachable", "%s %s; %s",
         turn->client->endpoints.at[index].address, reason,
         pending->once                ? "the request was to be sent once"
         : might_count_twice(pending) ? "an increment is never sent twice"
                                      : "there was no time to ask another");
}

/* Fails a request that was never sent. The message says that the links were busy, or which node
 * failed last. */
static void fail_unsent(struct client_turn *turn, struct pending *pending, unsigned timeout_ms)
{
    const struct endpoints *endpoints = &turn->client->endpoints;
    const struct endpoint *last = NULL;
    bool is_busy = false;

    for (unsigned i = 0; i < endpoints->count; i++) {
        const struct endpoint *endpoint = &endpoints->at[i];

        if (endpoint->failures > 0 && (!last || endpoint->failed_us > last->failed_us))
            last = endpoint;
        is_busy |= endpoint->links && endpoint->links[0].state == LINK_UP;
    }
    if (is_busy) {
        if (!pending->place.in_line || pending->place.has_turn) /* else its key was busy */
            expired_note(turn->client, timeout_ms, turn->now_us);
        fail(turn, pending, -1, "timeout",
             "the request was not sent, because it waited behind others for %u ms", timeout_ms);
        pending->reply.retry_after_ms = QUEUE_RETRY_AFTER_MS;
    } else if (last) {
        fail(turn, pending, -1, "timeout", "no node could be asked within %u ms; %s", timeout_ms,
             describe_last(endpoints, last).text);
    } else {
        fail(turn, pending, -1, "timeout", "no node could be asked within %u ms", timeout_ms);
    }
}

/* Fails a request that has timed out between attempts. If a connection has failed, the message says
 * so. */
static void fail_repeated(struct client_turn *turn, struct pending *pending, unsigned timeout_ms)
{
    const struct endpoint *last = &turn->client->endpoints.at[pending->avoid];
    const bool lost = last->failed_us >= pending->submitted_us;

    fail(turn, pending, pending->avoid, "timeout",
         "no node could complete the request within %u ms, in %u attempts%s%s%s%s", timeout_ms,
         pending->attempts + pending->read_repeats, lost ? "; the last asked, " : "",
         lost ? last->address : "", lost ? ", " : "", lost ? last->reason : "");
}

void dispatch_expired(struct client_turn *turn, struct pending *pending)
{
    const unsigned timeout_ms = timeout_ms_of(pending);
    unsigned index;
    struct link *link = pending->state == PENDING_SENT
                            ? endpoints_link(&turn->client->endpoints, pending->link, &index)
                            : NULL;

    if (link) {
        queue_adjust_window(turn, pending, link, PACING_TIMED_OUT);
        pending->maybe_applied |= pending_sends_write(pending);
        fail(turn, pending, (int)index, "timeout", "%s did not answer within %u ms",
             turn->client->endpoints.at[index].address, timeout_ms);
    } else if (pending_holds_refusal(pending)) {
        finish(turn, pending);
    } else if (pending->avoid >= 0) {
        fail_repeated(turn, pending, timeout_ms);
    } else {
        fail_unsent(turn, pending, timeout_ms);
    }
}
