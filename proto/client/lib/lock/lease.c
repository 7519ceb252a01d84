/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/lock/lease.h"

enum { PAUSE_US_FIRST = 2000, DOUBLINGS_MAX = 7, WAIT_US_MAX = 30000 * 1000 };

uint64_t lease_pause_us(struct prng *prng, unsigned earlier)
{
    const uint64_t bound_us = (uint64_t)PAUSE_US_FIRST << MIN(earlier, DOUBLINGS_MAX);

    return 1 + prng_below(prng, MIN(bound_us, LEASE_PAUSE_US_MAX));
}

void lease_init(struct lease *lease, uint64_t ttl_ms, int64_t wait_ms, uint64_t seed,
                uint64_t now_us)
{
    const bool limited = wait_ms >= 0 && wait_ms < INT64_MAX / 1000;

    *lease =
        (struct lease){.state = SHOAL_LOCK_WAITING,
                       .ttl_us = ttl_ms * 1000,
                       .wait_until_us = limited ? now_us + (uint64_t)wait_ms * 1000 : UINT64_MAX,
                       .prng = {seed}};
}

static bool ended(const struct lease *lease)
{
    return lease->state >= SHOAL_LOCK_RELEASED;
}

/* Returns when the lock counts as lost. The last tenth of the ttl is a margin for the difference
 * between the nodes' clocks. */
static uint64_t end_us(const struct lease *lease)
{
    return lease->since_us + lease->ttl_us - lease->ttl_us / 10;
}

uint64_t lease_until_us(const struct lease *lease)
{
    return lease->state == SHOAL_LOCK_HELD ? end_us(lease) : 0;
}

void lease_check(struct lease *lease, uint64_t now_us)
{
    if (lease->state == SHOAL_LOCK_HELD && now_us >= end_us(lease))
        lease->state = SHOAL_LOCK_LOST;
}

static uint64_t next_request_us(const struct lease *lease)
{
    if (lease->asked || ended(lease))
        return UINT64_MAX;
    return lease->queued ? lease->wait_until_us : lease->due_us;
}

uint64_t lease_wake_us(const struct lease *lease)
{
    const uint64_t due_us = next_request_us(lease);

    return lease->state == SHOAL_LOCK_HELD ? MIN(due_us, end_us(lease)) : due_us;
}

static enum shoal_method next_method(const struct lease *lease)
{
    if (lease->must_read || lease->rival)
        return SHOAL_REGISTER_GET;
    if (lease->state == SHOAL_LOCK_RELEASING)
        return SHOAL_REGISTER_DELETE;
    return lease->version ? SHOAL_REGISTER_TOUCH : SHOAL_REGISTER_PUT;
}

bool lease_ask(struct lease *lease, uint64_t now_us, struct shoal_register_request *request)
{
    struct shoal_register_options *options = &request->options;

    lease_check(lease, now_us);
    if (now_us < next_request_us(lease))
        return false;
    lease->queued = false;
    if (now_us >= lease->wait_until_us)
        lease->rival = 0; /* the wait is over, so try one last put */
    if (lease->rival)
        lease->wait_ms = (uint32_t)((MIN(lease->wait_until_us - now_us, WAIT_US_MAX) + 999) / 1000);
    request->method = lease->asked = next_method(lease);
    lease->asked_us = now_us;
    if (request->method == SHOAL_REGISTER_GET)
        return true;
    options->condition = lease->version ? SHOAL_IF_MATCH : SHOAL_IF_ABSENT;
    options->version = lease->version;
    options->ttl_ms = request->method == SHOAL_REGISTER_DELETE ? 0 : lease->ttl_us / 1000;
    return true;
}

static void pause_briefly(struct lease *lease, uint64_t now_us)
{
    const uint64_t pause_us = lease_pause_us(&lease->prng, lease->pauses++);

    if (lease->state == SHOAL_LOCK_WAITING)
        lease->due_us = MIN(now_us + pause_us, lease->wait_until_us);
    else
        lease->due_us = now_us + MIN(pause_us, lease->ttl_us / 20);
}

static void succeeded(struct lease *lease, enum shoal_method method, uint64_t version,
                      uint64_t now_us)
{
    if (lease->version == 0)
        lease->token = version;
    lease->version = version;
    lease->must_read = false;
    lease->due_us = now_us;
    if (method == SHOAL_REGISTER_GET) /* a get does not renew the lock, so a write must follow */
        return;
    lease->in_doubt = false;
    lease->pauses = 0;
    lease->since_us = lease->asked_us;
    if (method == SHOAL_REGISTER_DELETE)
        lease->state = SHOAL_LOCK_RELEASED;
    /* If the acquiring put took long, the lock is renewed before it is granted, so that the holder
     * does not begin shortly before its expiry. */
    if (lease->state == SHOAL_LOCK_WAITING &&
        (method == SHOAL_REGISTER_TOUCH || now_us < lease->since_us + lease->ttl_us / 3)) {
        lease->state = SHOAL_LOCK_HELD;
        lease->granted = true;
    }
    if (lease->state == SHOAL_LOCK_HELD)
        lease->due_us = lease->since_us + lease->ttl_us / 3;
}

static void await_release(struct lease *lease, uint64_t rival, uint64_t now_us)
{
    lease->rival = rival;
    lease->due_us = now_us;
    if (!rival)
        pause_briefly(lease, now_us);
}

/* Handles an answer which shows that the register does not name this holder. */
static void note_not_holder(struct lease *lease, const struct lease_answer *answer, uint64_t now_us)
{
    if (lease->state == SHOAL_LOCK_WAITING && lease->version && now_us >= end_us(lease))
        lease->too_short =
            ++lease->expiries == LEASE_EXPIRIES_MAX || now_us >= lease->wait_until_us;
    lease->version = 0;
    lease->must_read = lease->in_doubt = false;
    if (lease->too_short)
        lease->state = SHOAL_LOCK_FAILED;
    else if (lease->state == SHOAL_LOCK_WAITING && now_us < lease->wait_until_us)
        await_release(lease, answer->version, now_us);
    else if (lease->state == SHOAL_LOCK_WAITING)
        lease->state = answer->outcome == LEASE_ABSENT ? SHOAL_LOCK_FAILED : SHOAL_LOCK_BUSY;
    else if (lease->state == SHOAL_LOCK_RELEASING && (!lease->granted || now_us >= end_us(lease)))
        lease->state = SHOAL_LOCK_RELEASED; /* it may have expired after the holder's work */
    else
        lease->state = SHOAL_LOCK_LOST;
}

/* Handles the answer to a get that has waited for the other holder's release. An early answer
 * without a change leads to a pause. After a failure the lease tries a put, whose outcome shows
 * whether further waiting can help. */
static void take_wait_answer(struct lease *lease, const struct lease_answer *answer,
                             uint64_t now_us)
{
    const uint64_t before = lease->rival;

    lease->rival = answer->outcome == LEASE_CONFLICT ? answer->version : 0;
    lease->due_us = now_us;
    if (answer->outcome >= LEASE_TROUBLE ||
        (lease->rival == before && now_us < lease->asked_us + lease->wait_ms * UINT64_C(1000)))
        pause_briefly(lease, now_us);
}

static void failed(struct lease *lease, enum shoal_method method, const struct lease_answer *answer,
                   uint64_t now_us)
{
    const bool patient =
        answer->outcome == LEASE_TROUBLE && lease->reached && now_us < lease->wait_until_us;

    if (answer->may_apply)
        lease->must_read = lease->in_doubt = true;
    if (lease->state == SHOAL_LOCK_RELEASING) {
        if (method == SHOAL_REGISTER_DELETE || method == SHOAL_REGISTER_GET)
            lease->state = SHOAL_LOCK_FAILED;
    } else if (lease->state == SHOAL_LOCK_HELD || patient ||
               (answer->may_apply && method == SHOAL_REGISTER_PUT)) {
        pause_briefly(lease, now_us);
    } else {
        lease->state = SHOAL_LOCK_FAILED;
    }
}

static void skip_needless_release(struct lease *lease)
{
    if (lease->state == SHOAL_LOCK_RELEASING && !lease->asked && !lease->must_read &&
        lease->version == 0)
        lease->state = SHOAL_LOCK_RELEASED;
}

void lease_answer(struct lease *lease, const struct lease_answer *answer, uint64_t now_us)
{
    const enum shoal_method method = lease->asked;

    assert(method);
    lease->asked = 0;
    lease_check(lease, now_us);
    if (ended(lease))
        return;
    lease->reached |= answer->outcome < LEASE_TROUBLE;
    if (answer->outcome == LEASE_DONE)
        lease->rival = 0;
    if (lease->rival)
        take_wait_answer(lease, answer, now_us);
    else if (answer->outcome == LEASE_DONE)
        succeeded(lease, method, answer->version, now_us);
    else if (answer->outcome >= LEASE_TROUBLE)
        failed(lease, method, answer, now_us);
    else if (lease->in_doubt && method != SHOAL_REGISTER_GET)
        lease->must_read = true; /* the conflict may be with its own late write */
    else
        note_not_holder(lease, answer, now_us);
    skip_needless_release(lease);
}

void lease_release(struct lease *lease, uint64_t now_us)
{
    lease_check(lease, now_us);
    if (ended(lease))
        return;
    if (lease->rival) /* the answer to the waiting get is not needed any more */
        lease->asked = 0;
    lease->rival = 0;
    lease->queued = false;
    lease->state = SHOAL_LOCK_RELEASING;
    lease->due_us = now_us;
    skip_needless_release(lease);
}

/* The lease waits for the release like any other client, so that all have the same chance. */
void lease_take_turn(struct lease *lease, const struct lease *before)
{
    lease->queued = false;
    lease->reached = before->reached && before->state != SHOAL_LOCK_FAILED;
    lease->rival = before->state == SHOAL_LOCK_HELD ? before->version : before->rival;
}
