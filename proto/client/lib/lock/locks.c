/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/lock/locks.h"

#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/watch/waits.h"

#include <inttypes.h>
#include <stdio.h>

static bool same_register(const struct shoal_lock *a, const struct shoal_lock *b)
{
    return bytes_equal(buffer_bytes(&a->key), buffer_bytes(&b->key)) &&
           bytes_equal(buffer_bytes(&a->bucket), buffer_bytes(&b->bucket));
}

static void line_up(const struct locks *locks, struct shoal_lock *lock)
{
    for (const struct shoal_lock *other = locks->first; other; other = other->next)
        lock->lease.queued |= other->has_turn && same_register(lock, other);
    lock->has_turn = !lock->lease.queued;
}

static bool turn_is_over(const struct shoal_lock *lock)
{
    return lock->has_turn && lock->lease.state != SHOAL_LOCK_WAITING;
}

/* Gives the turn to the oldest queued lock of the register. After a failure, all queued locks go on
 * at once, or each would wait for the timeouts of all before it. */
static void pass_turn(const struct locks *locks, struct shoal_lock *lock)
{
    struct shoal_lock *oldest = NULL;

    lock->has_turn = false;
    for (struct shoal_lock *other = locks->first; other; other = other->next) {
        if (!other->lease.queued || !same_register(lock, other))
            continue;
        oldest = other;
        if (lock->lease.state == SHOAL_LOCK_FAILED)
            lease_take_turn(&other->lease, &lock->lease);
    }
    if (!oldest)
        return;
    lease_take_turn(&oldest->lease, &lock->lease);
    oldest->has_turn = true;
}

int locks_add(struct locks *locks, const struct lock_wish *wish, uint64_t entropy, uint64_t now_us,
              struct shoal_lock **ret_lock)
{
    const struct shoal_lock_options *options = &wish->options;
    const uint64_t ttl_ms = options->ttl_ms ? options->ttl_ms : SHOAL_LOCK_TTL_MS_DEFAULT;
    const struct shoal_register_request put = {.method = SHOAL_REGISTER_PUT,
                                               .bucket = wish->bucket,
                                               .key = wish->key,
                                               .value = options->holder,
                                               .options.timeout_ms = options->timeout_ms};
    struct shoal_request plain;
    struct shoal_lock *lock;
    char unique[24];
    const int r = pending_check_register(&put, &plain);

    if (r)
        return r;
    if (ttl_ms < SHOAL_LOCK_TTL_MS_MIN || ttl_ms > LOCK_TTL_MS_MAX ||
        options->holder.size > LOCK_HOLDER_SIZE_MAX)
        return SHOAL_E_OPTIONS;
    lock = mem_alloc(sizeof(*lock));
    lease_init(&lock->lease, ttl_ms, wish->wait_ms, entropy, now_us);
    (void)snprintf(unique, sizeof(unique), ":%016" PRIx64, entropy);
    buffer_append(&lock->bucket, wish->bucket.data, wish->bucket.size);
    buffer_append(&lock->key, wish->key.data, wish->key.size);
    buffer_append(&lock->value, options->holder.data, options->holder.size);
    text_append(&lock->value, unique);
    lock->timeout_ms = options->timeout_ms;
    line_up(locks, lock);
    locks->client->pending.locks++;
    lock->next = locks->first;
    *ret_lock = locks->first = lock;
    return 0;
}

void locks_remove(struct locks *locks, struct shoal_lock *lock)
{
    struct shoal_lock **at = &locks->first;

    while (*at != lock)
        at = &(*at)->next;
    *at = lock->next;
    locks->client->pending.locks--;
    if (lock->has_turn)
        pass_turn(locks, lock);
    waits_abandon(locks->client, lock->request);
    buffer_fini(&lock->bucket);
    buffer_fini(&lock->key);
    buffer_fini(&lock->value);
    shoal_reply_fini(&lock->last);
    mem_free(lock);
}

void locks_fini(struct locks *locks)
{
    while (locks->first)
        locks_remove(locks, locks->first);
}

static void answer(struct shoal_lock *lock, uint64_t now_us)
{
    const struct shoal_reply *reply = &lock->last;
    const struct shoal_register found = shoal_register_of(reply);
    const bool foreign =
        reply->method == SHOAL_REGISTER_GET &&
        !bytes_equal(bytes_of(found.value.data, found.value.size), buffer_bytes(&lock->value));
    struct lease_answer said = {.version = found.version, .may_apply = reply->may_apply == 1};

    if (!reply->failed && reply->method == SHOAL_REGISTER_GET && !found.exists)
        said.outcome = LEASE_ABSENT;
    else if (!reply->failed)
        said.outcome = foreign ? LEASE_CONFLICT : LEASE_DONE;
    else if (strcmp(reply->code, rpc_error_text(RPC_CONFLICT)) == 0)
        said.outcome = LEASE_CONFLICT;
    else
        said.outcome = reply_may_pass(reply) ? LEASE_TROUBLE : LEASE_REFUSED;
    lease_answer(&lock->lease, &said, now_us);
    if (lock->lease.too_short) {
        shoal_reply_fini(&lock->last);
        reply_fail(&lock->last, rpc_error_text(RPC_TIMEOUT), REASON_TTL_TOO_SHORT, "",
                   "the lock expired before it could be renewed: ttl_ms is too short for the time "
                   "that a request takes");
    }
}

static void take_replies(struct locks *locks, uint64_t now_us)
{
    struct pending_table *table = &locks->client->pending;
    struct pending *pending;

    while ((pending = pending_at(table, table->hidden.first))) {
        struct shoal_lock *lock = locks->first;
        struct shoal_reply reply;

        pending_take(table, pending, &reply);
        while (lock && lock->request != reply.id)
            lock = lock->next;
        if (!lock || !lock->lease.asked) { /* it was closed or released meanwhile */
            shoal_reply_fini(&reply);
            continue;
        }
        shoal_reply_fini(&lock->last);
        lock->last = reply;
        answer(lock, now_us);
    }
}

static struct shoal_bytes view_of(const struct buffer *buffer)
{
    return shoal_view(buffer->data, buffer->size);
}

static int submit_wait(struct locks *locks, struct shoal_lock *lock, uint64_t now_us)
{
    const struct shoal_watch_request request = {
        .bucket = view_of(&lock->bucket),
        .key = view_of(&lock->key),
        .options = {.set =
                        SHOAL_OPTION_REGISTERS | (lock->timeout_ms ? SHOAL_OPTION_TIMEOUT_MS : 0),
                    .timeout_ms = lock->timeout_ms},
        .version = lock->lease.rival,
        .wait_ms = lock->lease.wait_ms};

    return client_submit_wait(locks->client, &request, true, now_us, locks->effects,
                              &lock->request);
}

static void ask(struct locks *locks, struct shoal_lock *lock, uint64_t now_us)
{
    struct shoal_register_request request = {.bucket = view_of(&lock->bucket),
                                             .key = view_of(&lock->key),
                                             .options.timeout_ms = lock->timeout_ms};
    int r;

    if (!lease_ask(&lock->lease, now_us, &request))
        return;
    if (request.method == SHOAL_REGISTER_PUT)
        request.value = view_of(&lock->value);
    r = lock->lease.rival
            ? submit_wait(locks, lock, now_us)
            : client_submit_hidden(locks->client, &request, now_us, locks->effects, &lock->request);
    if (r == 0)
        return;
    shoal_reply_fini(&lock->last);
    reply_fail(&lock->last, rpc_error_text(RPC_OVERLOADED), REASON_NONE, "", shoal_outcome_text(r));
    answer(lock, now_us);
}

void locks_step(struct locks *locks, uint64_t now_us)
{
    take_replies(locks, now_us);
    for (struct shoal_lock *lock = locks->first; lock; lock = lock->next) {
        if (turn_is_over(lock))
            pass_turn(locks, lock);
    }
    for (struct shoal_lock *lock = locks->first; lock; lock = lock->next)
        ask(locks, lock, now_us);
}

uint64_t locks_wake_us(const struct locks *locks)
{
    uint64_t wake_us = locks->client->pending.hidden.count > 0 ? 0 : UINT64_MAX;

    for (const struct shoal_lock *lock = locks->first; lock; lock = lock->next)
        wake_us = MIN(wake_us, turn_is_over(lock) ? 0 : lease_wake_us(&lock->lease));
    return wake_us;
}
