/* SPDX-License-Identifier: Apache-2.0
 *
 * Calls: requests to the cluster, and pauses. A request that libshoal refuses becomes a pause of no
 * length, so that its `done` runs later like any other. */
#include "proto/base/memory.h"
#include "proto/client/gateway/driver.h"
#include "proto/client/lib/reply.h"

enum { REFUSED_UNGUARDED = -1, REFUSED_NO_TOKEN = -2 }; /* beside libshoal's outcomes */

static void end_call(struct gateway_call *call, struct shoal_reply *reply)
{
    struct gateway_connection *connection = call->connection;

    connection->calls--;
    gateway_touch(connection);
    call->done(call, reply);
    shoal_reply_fini(reply);
}

void gateway_take_replies(struct gateway_caller *caller)
{
    struct shoal_reply reply;

    while (shoal_next(caller->shoal, &reply)) {
        /* NOLINTNEXTLINE(performance-no-int-to-ptr): GATEWAY_SUBMIT made the tag. */
        struct gateway_call *call = (struct gateway_call *)(uintptr_t)reply.tag;

        if (!reply.failed || strcmp(reply.code, "conflict") == 0) {
            caller->proven = true;
            connection_note_served(call->connection);
        }
        end_call(call, &reply);
    }
}

static void add_pause(struct gateway_call *call, uint64_t us, int outcome)
{
    struct gateway *gateway = call->connection->gateway;
    unsigned at = gateway->pause_count++;

    call->connection->calls++;
    call->due_us = gateway->now_us + us;
    call->outcome = outcome;
    if (at == gateway->pause_capacity) {
        gateway->pause_capacity = MAX(2 * at, 16U);
        gateway->pauses = mem_resize(gateway->pauses, gateway->pause_capacity, sizeof(void *));
    }
    for (; at > 0 && gateway->pauses[(at - 1) / 2]->due_us > call->due_us; at = (at - 1) / 2)
        gateway->pauses[at] = gateway->pauses[(at - 1) / 2];
    gateway->pauses[at] = call;
}

static struct gateway_call *take_pause(struct gateway *gateway)
{
    struct gateway_call **heap = gateway->pauses, *first = heap[0];
    const unsigned last = --gateway->pause_count;
    unsigned at = 0;

    for (unsigned child; (child = 2 * at + 1) < last; at = child) {
        child += child + 1 < last && heap[child + 1]->due_us < heap[child]->due_us;
        if (heap[last]->due_us <= heap[child]->due_us)
            break;
        heap[at] = heap[child];
    }
    heap[at] = heap[last];
    return first;
}

void gateway_pause(struct gateway_call *call, uint32_t ms)
{
    add_pause(call, (uint64_t)ms * 1000, 0);
}

void gateway_submitted(struct gateway_call *call, int outcome)
{
    const struct gateway_connection *connection = call->connection;

    if (outcome == 0)
        call->connection->calls++;
    else if (connection->gateway->needs_guard && !connection->gateway->guarded)
        add_pause(call, 0, REFUSED_UNGUARDED);
    else if (callers_lack_token(connection))
        add_pause(call, 0, REFUSED_NO_TOKEN);
    else
        add_pause(call, 0, outcome < 0 || !connection->caller ? SHOAL_E_FULL : outcome);
}

void gateway_hold(struct gateway_connection *connection)
{
    connection->calls++;
}

void gateway_release(struct gateway_connection *connection, bool served)
{
    if (served)
        connection_note_served(connection);
    connection->calls--;
    gateway_touch(connection);
}

static void refuse(struct gateway_call *call)
{
    static const struct {
        int outcome, retry_after_ms;
        const char *code, *message;
    } rows[] = {
        {REFUSED_UNGUARDED, 100, "not_ready", "no node has told yet that it asks for tokens"},
        {REFUSED_NO_TOKEN, -1, "unauthorized", "this cluster serves only clients with a token"},
        {SHOAL_E_FULL, 100, "overloaded", "the gateway has too many requests in progress"},
        {SHOAL_E_SIZE, -1, "too_large", NULL},
        {0, -1, "bad_request", NULL},
    };
    struct shoal_reply reply;
    unsigned i = 0;

    while (rows[i].outcome && rows[i].outcome != call->outcome)
        i++;
    reply_init(&reply, SHOAL_PING);
    reply_fail(&reply, rows[i].code, REASON_NONE, "",
               rows[i].message ? rows[i].message : shoal_outcome_text(call->outcome));
    reply.may_apply = 0;
    reply.retry_after_ms = rows[i].retry_after_ms;
    end_call(call, &reply);
}

/* A pause that begins here ends in a later turn. */
void calls_end_pauses(struct gateway *gateway)
{
    for (unsigned left = gateway->pause_count;
         left > 0 && gateway->pauses[0]->due_us <= gateway->now_us; left--) {
        struct gateway_call *call = take_pause(gateway);

        if (call->outcome)
            refuse(call);
        else
            end_call(call, NULL);
    }
}

uint64_t gateway_wake_us(const struct gateway *gateway)
{
    if (!TAILQ_EMPTY(&gateway->due))
        return 0;
    return gateway->pause_count ? gateway->pauses[0]->due_us : UINT64_MAX;
}
