/* SPDX-License-Identifier: Apache-2.0
 *
 * Locks over HTTP. They use the same registers as the locks of the client libraries, so both kinds
 * exclude each other. A register's value is HOLDER:LEASE, where the lease is a random text by which
 * any gateway recognises the holder. The gateway keeps nothing between requests, so the holder must
 * renew the lock itself. */
#include "proto/base/hash.h"
#include "proto/base/hex.h"
#include "proto/base/memory.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/http/http.h"
#include "proto/model/register_state.h"

enum {
    LEASE_SIZE = 2 * SHOAL_REQUEST_ID_SIZE,
    LOCK_TTL_MS_MAX = 86400 * 1000,
    ATTEMPTS_MAX = 8, /* retries after conflicts with other requests of the same holder */
};

enum lock_action { LOCK_ACQUIRE, LOCK_RENEW, LOCK_RELEASE };

struct http_lock {
    enum lock_action action;
    char value[255 + 1 + LEASE_SIZE + 1];
    size_t size;
    uint64_t ttl_ms, until_us, sent_us;
    bool watched;      /* the last call was a wait */
    bool names_delete; /* the next delete of this release uses the request's Idempotency-Key */
};

static const char *lease_of(const struct http_lock *lock)
{
    return lock->value + lock->size - LEASE_SIZE;
}

static bool is_mine(const struct http_lock *lock, struct shoal_register found)
{
    return found.value.size > LEASE_SIZE &&
           memcmp((const char *)found.value.data + found.value.size - LEASE_SIZE, lease_of(lock),
                  LEASE_SIZE) == 0;
}

static void on_write(struct gateway_call *call, struct shoal_reply *reply);
static void on_read(struct gateway_call *call, struct shoal_reply *reply);

static void submit(struct http_request *request, enum shoal_method method, uint64_t version)
{
    struct http_lock *lock = request->lock;
    struct shoal_register_request next = {.method = method,
                                          .bucket = request->bucket,
                                          .key = request->key,
                                          .options.timeout_ms = request->options.plain.timeout_ms};

    if (method == SHOAL_REGISTER_PUT)
        next.value = shoal_view(lock->value, lock->size);
    if (method == SHOAL_REGISTER_PUT || method == SHOAL_REGISTER_TOUCH)
        next.options.ttl_ms = lock->ttl_ms;
    next.options.condition = method == SHOAL_REGISTER_GET ? SHOAL_ALWAYS : SHOAL_IF_MATCH;
    next.options.version = version;
    if (method == SHOAL_REGISTER_DELETE && lock->names_delete) {
        memcpy(next.options.retry_of, request->options.plain.request_id, SHOAL_REQUEST_ID_SIZE);
        http_toggle_id(digest64(bytes_of(lease_of(lock), LEASE_SIZE)), next.options.retry_of);
    }
    lock->sent_us = request->gateway->now_us;
    request->waits = false;
    request->call.done = method == SHOAL_REGISTER_GET ? on_read : on_write;
    request->call.is_optional = lock->action == LOCK_ACQUIRE;
    /* A holder must not lose its lock because its renewal waits behind other requests. */
    if (lock->action != LOCK_ACQUIRE && request->gateway->driver->submit_urgent)
        GATEWAY_SUBMIT(&request->call, request->gateway->driver->submit_urgent, &next);
    else
        GATEWAY_SUBMIT(&request->call, shoal_register_submit, &next);
}

static void after_pause(struct gateway_call *call, struct shoal_reply *)
{
    submit(http_request_of(call), SHOAL_REGISTER_GET, 0);
}

static void await_release(struct http_request *request, uint64_t version)
{
    const uint64_t now_us = request->gateway->now_us, until_us = request->lock->until_us;
    struct shoal_watch_request watch = {.bucket = request->bucket,
                                        .key = request->key,
                                        .options = {.set = SHOAL_OPTION_REGISTERS},
                                        .version = version};

    if (now_us >= until_us) {
        http_refuse(request, 409, "locked", "another holder has the lock");
        return;
    }
    watch.wait_ms = (uint32_t)((until_us - now_us + 999) / 1000);
    request->waits = request->lock->watched = true;
    request->call.done = on_read;
    GATEWAY_WAIT(&request->call, shoal_watch_submit, &watch);
}

static void on_read(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    const struct shoal_register found = shoal_register_of(reply);
    const enum lock_action action = request->lock->action;
    const bool watched = request->lock->watched;
    uint64_t version;

    request->lock->watched = false;
    if (reply->failed) {
        http_fail(request, reply);
    } else if (request->answered || call->connection->gone) {
        http_refuse(request, 409, "locked", "the client has stopped waiting for the lock");
    } else if (is_mine(request->lock, found)) {
        submit(request, action == LOCK_RELEASE ? SHOAL_REGISTER_DELETE : SHOAL_REGISTER_TOUCH,
               found.version);
    } else if (request->lock->names_delete) {
        /* No register has this version, so the delete succeeds only if it repeats an earlier delete
         * that has succeeded. */
        submit(request, SHOAL_REGISTER_DELETE, REGISTER_VERSION_MAX);
    } else if (action != LOCK_ACQUIRE) {
        http_refuse(request, 409, "lost", "this lease has expired, or was released");
    } else if (!found.exists) {
        submit(request, SHOAL_REGISTER_PUT, 0);
    } else if (watched && !shoal_watch_version(reply, &version)) {
        call->done = after_pause; /* this node cannot wait */
        gateway_pause(call);
    } else {
        await_release(request, found.version);
    }
}

/* The last tenth of the ttl is a margin for the difference between the nodes' clocks. */
static void grant(struct http_request *request, uint64_t version)
{
    const struct http_lock *lock = request->lock;
    const uint64_t used_ms = (request->gateway->now_us - lock->sent_us + 999) / 1000;
    const uint64_t sure_ms = lock->ttl_ms - lock->ttl_ms / 10;

    http_answer_json(request, 200,
                     json_pack("{s:s,s:I,s:I}", "lease", lease_of(lock), "fencing_token",
                               (json_int_t)version, "valid_ms",
                               (json_int_t)(sure_ms - MIN(sure_ms, used_ms))));
}

static void on_write(struct gateway_call *call, struct shoal_reply *reply)
{
    struct http_request *request = http_request_of(call);
    const uint64_t version = shoal_register_of(reply).version;
    const bool puts = reply->method == SHOAL_REGISTER_PUT;
    char message[HTTP_MESSAGE_SIZE];
    /* If the register has refused the delete, the release goes on without its Idempotency-Key,
     * which is now used up or useless. The check of the lease still keeps it safe. */
    const bool goes_on =
        reply->failed &&
        (strcmp(reply->code, "conflict") == 0 ||
         (request->lock->names_delete && http_explain_key_refusal(request, reply, message)));

    request->lock->names_delete = false;
    if (!reply->failed && reply->method == SHOAL_REGISTER_DELETE) {
        http_answer(request, 204, NULL, shoal_view(NULL, 0));
    } else if (!reply->failed) {
        grant(request, version);
    } else if (!goes_on) {
        /* The error offers the lease as the Idempotency-Key. A repeat with that key then recognises
         * the lock, if this attempt has stored it. */
        memcpy(reply->request_id, request->options.plain.request_id, SHOAL_REQUEST_ID_SIZE);
        http_fail(request, reply);
    } else if (puts && !http_has_idempotency_key(request)) {
        await_release(request, version);
    } else if ((puts && request->gateway->now_us < request->lock->until_us) ||
               request->attempts++ < ATTEMPTS_MAX) {
        submit(request, SHOAL_REGISTER_GET, 0);
    } else {
        http_refuse(request, 503, "overloaded", "other requests keep changing the lock");
    }
}

static void draw_lease(struct http_request *request, char ret_lease[static LEASE_SIZE + 1])
{
    uint8_t *id = request->options.plain.request_id;
    struct prng *prng = &request->gateway->prng;

    if (!http_has_idempotency_key(request)) {
        bytes_store_big64(id, shoal_unix_ms(NULL) << 16 | prng_below(prng, 1 << 16));
        bytes_store64(id + 8, prng_next(prng));
    }
    (void)sodium_bin2hex(ret_lease, LEASE_SIZE + 1, id, SHOAL_REQUEST_ID_SIZE);
}

void http_lock(struct http_request *request)
{
    const struct http_options *options = &request->options;
    const bool acquires = request->parser.method == HTTP_POST && !http_has_option(request, "lease");
    const struct shoal_bytes holder = options->holder.size ? options->holder : shoal_text("http");
    struct http_lock *lock = request->lock = mem_alloc(sizeof(*lock));
    char *lease = lock->value + holder.size + 1;

    lock->action = acquires                                ? LOCK_ACQUIRE
                   : request->parser.method == HTTP_DELETE ? LOCK_RELEASE
                                                           : LOCK_RENEW;
    lock->names_delete = lock->action == LOCK_RELEASE && http_has_idempotency_key(request);
    lock->ttl_ms =
        http_has_option(request, "ttl_ms") ? options->plain.ttl_ms : SHOAL_LOCK_TTL_MS_DEFAULT;
    lock->until_us = request->gateway->now_us + options->wait_ms * 1000;
    lock->size = holder.size + 1 + LEASE_SIZE;
    memcpy(lock->value, holder.data, holder.size);
    lock->value[holder.size] = ':';
    if (acquires)
        draw_lease(request, lease);
    else if (options->lease.size > 0)
        memcpy(lease, options->lease.data, options->lease.size);
    if (strspn(lease, HEX_DIGITS) != LEASE_SIZE)
        HTTP_BAD(request, "this request needs ?lease=, as the POST of this lock returned it");
    else if (!acquires &&
             (http_has_option(request, "wait_ms") || http_has_option(request, "holder")))
        HTTP_BAD(request, "a POST with a lease renews the lock, and takes no wait_ms or holder");
    else if (lock->ttl_ms < SHOAL_LOCK_TTL_MS_MIN || lock->ttl_ms > LOCK_TTL_MS_MAX)
        HTTP_BAD(request, "a lock's ttl_ms is 100 to 86,400,000");
    else
        submit(request, acquires ? SHOAL_REGISTER_PUT : SHOAL_REGISTER_GET, 0);
}
