/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_watch.h. */
#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/watch/waits.h"

enum { WAIT_MS = 30000 };

struct shoal_watch {
    struct shoal *shoal;
    struct shoal_watch_request request; /* it looks into the buffers */
    struct buffer bucket, key, context;
    bool has_read, has_version;
    uint64_t digest; /* of the last reply */
};

int shoal_watch_submit(struct shoal *shoal, const struct shoal_watch_request *request,
                       uint64_t *ret_id)
{
    uint64_t id = 0;
    int r;

    if (!shoal || !request)
        return SHOAL_E_ARGUMENT;
    r = client_submit_wait(&shoal->client, request, false, shoal_now_us(), &shoal->effects, &id);
    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

static struct shoal_bytes keep(struct buffer *buffer, struct shoal_bytes bytes)
{
    buffer_clear(buffer);
    buffer_append(buffer, bytes.data, bytes.size);
    return shoal_view(buffer->data, buffer->size);
}

/* With the context of the last reply, no later one lacks its writes. */
static void keep_context(struct shoal_watch *watch, struct shoal_bytes context)
{
    struct shoal_options *options = &watch->request.options;

    options->context = keep(&watch->context, context);
    options->set &= ~(uint32_t)SHOAL_OPTION_CONTEXT;
    options->set |= context.size > 0 ? SHOAL_OPTION_CONTEXT : 0;
}

int shoal_watch_open(struct shoal *shoal, const struct shoal_watch_request *request,
                     struct shoal_watch **ret_watch)
{
    struct shoal_watch *watch;
    struct shoal_request get;
    const int r = shoal && request && ret_watch ? waits_check(request, &get) : SHOAL_E_ARGUMENT;

    if (r)
        return r;
    watch = mem_alloc(sizeof(*watch));
    watch->shoal = shoal;
    watch->request.options = request->options;
    watch->request.bucket = keep(&watch->bucket, request->bucket);
    watch->request.key = keep(&watch->key, request->key);
    keep_context(watch, request->options.context);
    *ret_watch = watch;
    return 0;
}

void shoal_watch_close(struct shoal_watch *watch)
{
    if (!watch)
        return;
    buffer_fini(&watch->bucket);
    buffer_fini(&watch->key);
    buffer_fini(&watch->context);
    mem_free(watch);
}

/* Takes a result. True: it differs from the last one. */
static bool differs(struct shoal_watch *watch, const struct shoal_reply *reply)
{
    const uint64_t digest = waits_digest(reply);
    uint64_t version = 0;
    const bool has_version = shoal_watch_version(reply, &version);
    const bool changed = has_version && watch->has_version
                             ? version != watch->request.version
                             : !watch->has_read || digest != watch->digest;

    watch->has_read = true;
    watch->has_version = has_version;
    watch->request.version = version;
    watch->digest = digest;
    keep_context(watch, reply->context);
    return changed;
}

/* Takes a failure. True: another attempt may succeed. */
static bool outlasts(struct shoal_watch *watch, const struct shoal_reply *failure)
{
    const enum rpc_error error = rpc_error_of(bytes_of_string(failure->code));

    if (!watch->has_read)
        return false;
    if (watch->context.size == 0 || (error != RPC_STALE && error != RPC_CONTEXT_EXPIRED))
        return reply_may_pass(failure);
    keep_context(watch, shoal_view(NULL, 0));
    return true;
}

static int ask(struct shoal_watch *watch, uint64_t until_us, struct shoal_reply *ret_reply)
{
    const uint64_t left_us = until_us - MIN(until_us, shoal_now_us());
    uint64_t id = 0;
    int r;

    watch->request.wait_ms =
        watch->has_version ? (uint32_t)((MIN(left_us, WAIT_MS * UINT64_C(1000)) + 999) / 1000) : 0;
    r = shoal_watch_submit(watch->shoal, &watch->request, &id);
    return r ? r : handle_await(watch->shoal, id, ret_reply);
}

int shoal_watch_next(struct shoal_watch *watch, int64_t wait_ms, struct shoal_reply *ret_reply,
                     bool *ret_changed)
{
    const bool limited = wait_ms >= 0 && wait_ms < INT64_MAX / 1000;
    const uint64_t until_us = limited ? shoal_now_us() + (uint64_t)wait_ms * 1000 : UINT64_MAX;

    if (!watch || !ret_reply || !ret_changed)
        return SHOAL_E_ARGUMENT;
    for (unsigned round = 0;; round++) {
        uint64_t pause_us = lease_pause_us(&watch->shoal->prng, round);
        int r = ask(watch, until_us, ret_reply);

        if (r)
            return r;
        *ret_changed = !ret_reply->failed && differs(watch, ret_reply);
        if (*ret_changed || (ret_reply->failed && !outlasts(watch, ret_reply)) ||
            shoal_now_us() >= until_us)
            return 0;
        if (ret_reply->failed)
            pause_us += 1000 * (uint64_t)MIN(MAX(ret_reply->retry_after_ms, 0), WAIT_MS);
        else if (watch->has_version)
            pause_us = 0;
        shoal_reply_fini(ret_reply);
        r = handle_step_until(watch->shoal, MIN(until_us, shoal_now_us() + pause_us));
        if (r)
            return r;
    }
}
