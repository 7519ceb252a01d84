/* SPDX-License-Identifier: Apache-2.0
 *
 * Calls: requests to the cluster, and pauses. A request that libshoal refuses waits in a queue,
 * so that its `done` runs later like any other. */
#include "proto/client/lib/reply.h"
#include "proto/gateway/driver.h"

#include <stdio.h>

enum { REFUSED_UNGUARDED = -1, REFUSED_NO_TOKEN = -2 }; /* used together with libshoal's outcomes */
enum { PAUSE_US = 50 * 1000, HALF_CLOSE_US = 250 * 1000 };
enum { GIVING_UP_WEIGHT = 9, IMPATIENT = 4 * GIVING_UP_WEIGHT };

static void end_call(struct gateway_call *call, struct shoal_reply *reply)
{
    struct gateway_connection *connection = call->connection;

    connection->calls--;
    connection->wait_id = 0;
    connection->awaited = NULL;
    gateway_touch(connection);
    call->done(call, reply);
    shoal_reply_fini(reply);
}

static struct gateway_call *call_of(uint64_t tag)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): GATEWAY_SUBMIT made the tag. */
    return (struct gateway_call *)(uintptr_t)tag;
}

/* A close counts only if it comes some time after the request. A client that half-closes right
 * after sending its request still wants the answer. */
static bool caller_has_given_up(const struct gateway_call *call)
{
    return call->is_awaited && call->connection->closed_us > call->began_us + HALF_CLOSE_US;
}

bool gateway_call_is_unwanted(uint64_t tag)
{
    return call_of(tag)->is_optional && caller_has_given_up(call_of(tag));
}

/* Notes that a client has closed its connection. If more than a tenth of a tenant's callers give up
 * on their requests, libshoal is told to plan with the time that they have waited, instead of the
 * timeout. */
void calls_note_close(struct gateway_connection *connection)
{
    const struct gateway *gateway = connection->gateway;
    struct gateway_tenant *tenant = connection->tenant;

    if (connection->closed_us)
        return;
    connection->closed_us = gateway->now_us;
    if (!connection->awaited || !caller_has_given_up(connection->awaited) || connection->wait_id ||
        !tenant)
        return;
    tenant->impatience = MIN(tenant->impatience + GIVING_UP_WEIGHT, 2U * IMPATIENT);
    if (tenant->impatience >= IMPATIENT && gateway->driver->hurry) {
        gateway->driver->hurry(tenant, gateway->now_us - connection->awaited->began_us,
                               gateway->now_us + gateway_timeout_us(gateway));
    }
}

void gateway_note_expired(struct gateway_connection *connection)
{
    const struct gateway *gateway = connection->gateway;

    if (gateway->driver->note_expired && gateway_handle(connection)) {
        gateway->driver->note_expired(connection->tenant, gateway_timeout_us(gateway) / 1000,
                                      gateway->now_us);
    }
}

/* Whether the request timed out in libshoal's queue. That is reported as a refusal, which callers
 * handle better than a timeout. */
static bool was_never_sent(const struct shoal_reply *reply)
{
    return reply->failed && reply->retry_after_ms >= 0 && reply->may_apply != 1 &&
           !reply->node[0] && strcmp(reply->code, "timeout") == 0;
}

void gateway_take_replies(struct gateway_tenant *tenant)
{
    struct shoal_reply reply;

    while (shoal_next(tenant->shoal, &reply)) {
        struct gateway_call *call = call_of(reply.tag);

        if (tenant->impatience > 0 && !caller_has_given_up(call))
            tenant->impatience--;
        if (was_never_sent(&reply))
            (void)snprintf(reply.code, sizeof(reply.code), "overloaded");
        if (!reply.failed || strcmp(reply.code, "conflict") == 0) {
            tenant->proven = true;
            connection_note_served(call->connection);
        }
        end_call(call, &reply);
    }
}

void gateway_pause(struct gateway_call *call)
{
    struct gateway *gateway = call->connection->gateway;

    call->connection->calls++;
    call->due_us = gateway->now_us + PAUSE_US;
    STAILQ_INSERT_TAIL(&gateway->pauses, call, link);
}

void gateway_submitted(struct gateway_call *call, int outcome)
{
    struct gateway_connection *connection = call->connection;

    connection->calls++;
    call->began_us = connection->gateway->now_us;
    connection->awaited = call->is_awaited ? call : NULL;
    if (outcome == 0)
        return;
    if (connection->gateway->needs_guard && !connection->gateway->guarded)
        call->outcome = REFUSED_UNGUARDED;
    else if (tenants_lack_token(connection))
        call->outcome = REFUSED_NO_TOKEN;
    else
        call->outcome = outcome < 0 || !connection->tenant ? SHOAL_E_FULL : outcome;
    STAILQ_INSERT_TAIL(&connection->gateway->refusals, call, link);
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

/* Ends the refused calls, and the pauses that are over. Calls that their callbacks begin are left
 * for a later turn. */
void calls_end_due(struct gateway *gateway)
{
    struct gateway_call *call = STAILQ_FIRST(&gateway->refusals), *next;

    STAILQ_INIT(&gateway->refusals);
    for (; call; call = next) {
        next = STAILQ_NEXT(call, link);
        refuse(call);
    }
    while ((call = STAILQ_FIRST(&gateway->pauses)) && call->due_us <= gateway->now_us) {
        STAILQ_REMOVE_HEAD(&gateway->pauses, link);
        end_call(call, NULL);
    }
}

uint64_t gateway_wake_us(const struct gateway *gateway)
{
    if (!TAILQ_EMPTY(&gateway->due) || !STAILQ_EMPTY(&gateway->refusals) ||
        redis_has_waiting_turns(gateway))
        return 0;
    const uint64_t wake_us = MIN(budget_wake_us(gateway), redis_claims_wake_us(gateway));

    return MIN(wake_us, STAILQ_EMPTY(&gateway->pauses) ? UINT64_MAX
                                                       : STAILQ_FIRST(&gateway->pauses)->due_us);
}
