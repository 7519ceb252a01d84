/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/repeats.h"

#include "proto/client/lib/pick.h"
#include "proto/client/lib/timing.h"

enum { REPEATS_SHIFT_MAX = 6 };
enum { SOON_MS = 100, SOON_ATTEMPTS = 4, SOON_MARGIN_US = 400 * 1000 };

void repeats_queue(struct client_turn *turn, struct pending *pending, unsigned index, bool at_once)
{
    const unsigned shift = MIN(pending->attempts, REPEATS_SHIFT_MAX);

    assert(pending->attempts > 0);
    pending->avoid = (int)index;
    pending_clear_reply(pending);
    if (at_once && pending->attempts == 1)
        pending_move(&turn->client->pending, pending, PENDING_WAITING);
    else
        dispatch_pause(turn, pending, (uint64_t)CLIENT_PAUSE_US << (shift - 1));
}

bool repeats_might_count_twice(const struct pending *pending)
{
    return pending->request.change.counts && pending->maybe_applied;
}

bool repeats_allowed(const struct client_turn *turn, const struct pending *pending)
{
    return !pending->once && !repeats_might_count_twice(pending) &&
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
    /* The node may be cut off from the others. */
    [RPC_UNAVAILABLE] = {ELSEWHERE, SHUN_ALL},
    [RPC_INCOMPLETE] = {ELSEWHERE, SHUN_ALL},
    [RPC_STALE] = {ELSEWHERE, SHUN_ALL},
    [RPC_REFUSED] = {ELSEWHERE, SHUN_ALL},
    /* The node has not been upgraded yet. */
    [RPC_UNKNOWN_METHOD] = {ELSEWHERE, SHUN_NOT},
};

static void shun(struct endpoint *endpoint, enum rpc_error error, uint64_t now_us)
{
    if (error_rules[error].shun == SHUN_ALL)
        endpoint->shunned_us[false] = now_us + CLIENT_SHUN_US;
    if (error_rules[error].shun != SHUN_NOT)
        endpoint->shunned_us[true] = now_us + CLIENT_SHUN_US;
}

bool repeats_others_may_help(const struct pending *pending, enum rpc_error error)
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
           (error == RPC_REFUSED ||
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

bool repeats_try_again(struct client_turn *turn, struct pending *pending, unsigned index,
                       struct link *link, enum rpc_error error)
{
    const bool soon = error_rules[error].repeat == ELSEWHERE && retry_will_help_soon(turn, pending);

    pending->has_failed = true;
    if (pending_sends_write(pending))
        pending->maybe_applied |= error == RPC_UNKNOWN || pending->reply.may_apply == 1;
    if (error == RPC_NOT_READY &&
        (timing_has_deadline(pending) || (pending->request.options.set & RPC_OPTION_DEADLINE_MS)))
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
    if (!repeats_allowed(turn, pending) || is_final_for_change(pending, error))
        return false;
    if (soon || error_rules[error].repeat == AFTER_PAUSE) {
        repeats_queue(turn, pending, index, soon);
        return true;
    }
    return error_rules[error].repeat != FINAL && repeats_try_elsewhere(turn, pending, index);
}

bool repeats_try_elsewhere(struct client_turn *turn, struct pending *pending, unsigned index)
{
    if (pending->refusal_count == PENDING_REFUSALS_MAX)
        return false;
    pending->refused_by[pending->refusal_count++] = (int)index;
    pending->refusal_final_us =
        turn->now_us + MIN((pending->deadline_us - turn->now_us) / 4, CLIENT_GREET_US);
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

bool repeats_try_register_again(struct client_turn *turn, struct pending *pending, unsigned index,
                                struct link *link, enum rpc_error error, uint64_t after_ms)
{
    if (error == RPC_STALE)
        return renew_id(turn, pending, after_ms);
    if (error == RPC_CONFLICT) /* a conflict proves that no attempt was applied */
        pending->maybe_applied = false;
    if (error == RPC_BAD_REQUEST) /* the cause may be a request id whose time is too far ahead */
        callers_trust_clock(&turn->client->callers);
    if (error == RPC_REFUSED || (error == RPC_UNKNOWN && after_ms))
        return false;
    return repeats_try_again(turn, pending, index, link, error);
}

bool repeats_ask_fit_node(struct client_turn *turn, struct pending *pending)
{
    const enum rpc_method method = pending->request.method;
    const bool repeatable = method == RPC_GET || method == RPC_PUT || method == RPC_LIST ||
                            method == RPC_SCAN || pending_reads_first(pending);
    const bool is_first = !pending->asked_again;

    if (pending->has_failed && !is_first) /* else it could go back and forth until it fails */
        return false;
    if (!repeatable || !turn->client->routing || pending->waits ||
        !repeats_allowed(turn, pending) ||
        turn->now_us >= (pending->submitted_us + pending->deadline_us) / 2)
        return false;
    pending->asked_again = true;
    pending->patient_us = 0;
    if (!pick_finds_fit(turn, pending, is_first))
        return false;
    pending->maybe_applied |= pending_sends_write(pending);
    pending_clear_reply(pending);
    pending_move(&turn->client->pending, pending, PENDING_WAITING);
    return true;
}
