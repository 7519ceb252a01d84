/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_watch.h. */
#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/watch/waits.h"

#include <errno.h>
#include <poll.h>

enum { WAIT_MS = 30000 };

struct shoal_watch {
    struct shoal *shoal;
    struct shoal_watch_request request; /* its views point into the buffers below */
    struct buffer bucket, key, context;
    bool has_read, has_version;
    uint64_t digest; /* of the last reply */
    bool cut_off;    /* the last attempt has failed */
    void (*report)(void *context, const struct shoal_reply *failure);
    void *report_context;
    struct pollfd cancel;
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

/* The watch sends the context of its last reply, so that no later reply lacks the writes that it
 * has seen. */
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
    watch->cancel.fd = -1;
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

void shoal_watch_on_cut_off(struct shoal_watch *watch,
                            void (*report)(void *context, const struct shoal_reply *failure),
                            void *context)
{
    if (!watch)
        return;
    watch->report = report;
    watch->report_context = context;
}

void shoal_watch_cancel_on(struct shoal_watch *watch, int fd, short events)
{
    if (watch)
        watch->cancel = (struct pollfd){.fd = fd, .events = events};
}

static void note_outage(struct shoal_watch *watch, const struct shoal_reply *reply)
{
    if (reply->failed == watch->cut_off ||
        (reply->failed && !(watch->has_read && reply_may_pass(reply))))
        return;
    watch->cut_off = reply->failed;
    if (watch->report)
        watch->report(watch->report_context, reply->failed ? reply : NULL);
}

/* Works like shoal_step, but returns -ECANCELED if the descriptor `cancel` has an event. */
static int step(const struct shoal_watch *watch, int wait_ms)
{
    struct pollfd watched[] = {watch->cancel, {.fd = shoal_fd(watch->shoal), .events = POLLIN}};
    const int due_ms = shoal_wait_ms(watch->shoal);

    if (due_ms >= 0 && (wait_ms < 0 || due_ms < wait_ms))
        wait_ms = due_ms;
    if (poll(watched, ARRAY_SIZE(watched), wait_ms) < 0 && errno != EINTR)
        return -errno;
    return watched[0].revents ? -ECANCELED : shoal_step(watch->shoal, 0);
}

static int pause_until(const struct shoal_watch *watch, uint64_t end_us)
{
    int r = 0;

    for (uint64_t now_us = shoal_now_us(); r == 0 && now_us < end_us; now_us = shoal_now_us())
        r = step(watch, (int)((end_us - now_us + 999) / 1000));
    return r;
}

/* Remembers a successful reply, and returns whether it differs from the previous one. */
static bool remember_and_compare(struct shoal_watch *watch, const struct shoal_reply *reply)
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

/* Returns whether another attempt may succeed after this failure. Forgets a context that the node
 * has refused. */
static bool prepare_retry(struct shoal_watch *watch, const struct shoal_reply *failure)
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

    watch->request.wait_ms = (uint32_t)((MIN(left_us, WAIT_MS * UINT64_C(1000)) + 999) / 1000);
    if (!watch->has_version || watch->cut_off) /* the end of an outage is reported at once */
        watch->request.wait_ms = 0;
    r = shoal_watch_submit(watch->shoal, &watch->request, &id);
    while (r == 0 && !shoal_take(watch->shoal, id, ret_reply))
        r = step(watch, -1);
    if (r)
        waits_abandon(&watch->shoal->client, id);
    return r;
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
        note_outage(watch, ret_reply);
        *ret_changed = !ret_reply->failed && remember_and_compare(watch, ret_reply);
        if (*ret_changed || (ret_reply->failed && !prepare_retry(watch, ret_reply)) ||
            shoal_now_us() >= until_us)
            return 0;
        if (ret_reply->failed)
            pause_us += 1000 * (uint64_t)MIN(MAX(ret_reply->retry_after_ms, 0), WAIT_MS);
        else if (watch->has_version)
            pause_us = 0;
        shoal_reply_fini(ret_reply);
        r = pause_until(watch, MIN(until_us, shoal_now_us() + pause_us));
        if (r)
            return r;
    }
}
