/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts each answered request. For a slow one, logs what it waited for. */
#include "node/requests/private.h"
#include "proto/base/text.h"

#include <inttypes.h>

enum { ASKED_SIZE_MAX = 1024 };

static const char *stage_text(const struct request *request)
{
    static const char *const names[] = {
        [REQUEST_QUEUED] = "queued",           [REQUEST_FORWARDED] = "forwarded",
        [REQUEST_READING] = "reading",         [REQUEST_WRITING] = "local-write",
        [REQUEST_PROPOSING] = "proposing",     [REQUEST_RIDING] = "local-write",
        [REQUEST_WRITING_BACK] = "write-back", [REQUEST_IN_LINE] = "queued"};

    return request->writing.started ? "writing"
                                    : names[request->paused ? REQUEST_QUEUED : request->stage];
}

/* Appends the nodes that were asked to coordinate. */
static void append_coordinators(const struct request *request, struct buffer *text)
{
    assert(request->stage == REQUEST_FORWARDED);
    for (unsigned i = 0; i < request->preflist.list.count; i++) {
        const char *name = preflist_member(&request->preflist, i)->name;

        if (!(request->forwarding.tried & (1U << i)))
            continue;
        if (text->size > 0)
            text_append(text, " ");
        text_append(text, name);
        text_append(text, ":coordinator");
    }
}

/* The node that a request waited for longest. */
struct held_up {
    const char *name;
    uint64_t us;
};

static void consider(struct held_up *longest, const char *name, uint64_t from_us, uint64_t until_us)
{
    if (from_us > 0 && until_us > from_us + longest->us)
        *longest = (struct held_up){name, until_us - from_us};
}

/* When the next node after `after_us` was asked to coordinate, or now if none was. */
static uint64_t next_forward_us(const struct requests *requests, const struct request *request,
                                uint64_t after_us)
{
    uint64_t next_us = requests->env->now_us;

    for (unsigned i = 0; i < request->preflist.list.count; i++)
        if (request->forwarding.tried & (1U << i) && request->forwarded_us[i] > after_us)
            next_us = MIN(next_us, request->forwarded_us[i]);
    return next_us;
}

/* Nodes are asked in parallel, so the slowest one held the request up. */
static struct held_up find_held_up(const struct requests *requests, const struct request *request)
{
    const uint64_t read_us =
        request->writing.begun_us ? request->writing.begun_us : requests->env->now_us;
    struct held_up longest = {requests->env->config.name, 0};

    assert(!request->writing.started || request->preflist.self >= 0);
    if (!request->admission.begun || request->forwarding.hop)
        longest.us = requests->env->now_us - request->begun_us;
    else /* the time that it waited in the queue */
        longest.us = request->admission.share.begun_us - request->begun_us;
    consider(&longest, requests->env->config.name, request->writing.begun_us,
             request->writing.started
                 ? request->write_quorum.targets[request->preflist.self].asked_us
                 : next_forward_us(requests, request, request->writing.begun_us));
    if (request->stage == REQUEST_PROPOSING && request->proposing.awaited_us > longest.us) {
        longest =
            (struct held_up){preflist_member(&request->preflist, request->proposing.awaited)->name,
                             request->proposing.awaited_us};
    }
    for (unsigned i = 0; i < request->preflist.list.count; i++) {
        const char *name = preflist_member(&request->preflist, i)->name;
        const struct read_target *get = &request->read_quorum.targets[i];
        const struct write_target *put = &request->write_quorum.targets[i];

        if (request->reading.started)
            consider(&longest, name, get->asked_us, get->answered_us ? get->answered_us : read_us);
        if (request->writing.started) {
            consider(&longest, name, put->asked_us,
                     put->answered_us ? put->answered_us : requests->env->now_us);
        }
        if (request->stage == REQUEST_WRITING_BACK && request->write_back.last == i)
            consider(&longest, name, request->write_back.begun_us, requests->env->now_us);
        if (request->forwarding.tried & (1U << i)) {
            consider(&longest, name, request->forwarded_us[i],
                     next_forward_us(requests, request, request->forwarded_us[i]));
        }
    }
    return longest;
}

static void log_slow(struct requests *requests, const struct request *request, enum rpc_error code,
                     uint64_t took_us, uint64_t unlogged)
{
    CLEANUP(buffer_fini) struct buffer bucket = {0}, key = {0}, asked = {0};
    const struct held_up held_up = find_held_up(requests, request);

    effects_escape(&bucket, request->bucket);
    clients_append_key(requests->clients, &key, request->key);
    if (request->stage == REQUEST_FORWARDED)
        append_coordinators(request, &asked);
    else if (request->stage != REQUEST_QUEUED)
        explain_text(requests, request, &asked);
    effects_log(requests->env->effects, LOG_WARNING,
                "request-slow method=%s bucket=\"%.*s\" key=\"%.*s\" ms=%" PRIu64
                " outcome=%s for=%s stage=%s held_up_by=%s held_up_ms=%" PRIu64
                " asked=\"%.*s\" unlogged=%" PRIu64,
                rpc_method_text(request->method), (int)bucket.size, (const char *)bucket.data,
                (int)key.size, (const char *)key.data, took_us / 1000, rpc_error_text(code),
                request->answer.client ? "client" : "peer", stage_text(request), held_up.name,
                held_up.us / 1000, (int)MIN(asked.size, ASKED_SIZE_MAX), (const char *)asked.data,
                unlogged);
}

void slow_log_request_end(struct requests *requests, const struct request *request,
                          enum rpc_error code, bool excused)
{
    uint64_t took_us = requests->env->now_us - request->begun_us;
    uint64_t unlogged;

    assert(!request->answered);
    if (request->answer.client) {
        clients_count_outcome(requests->clients, (struct outcome){.client = request->answer.client,
                                                                  .bucket = request->bucket,
                                                                  .method = request->method,
                                                                  .code = code,
                                                                  .excused = excused});
        histogram_add(&requests->env->counters.request_us[request->method], &histogram_time,
                      took_us);
        if (top_wants(&requests->clients->top, requests->env->now_ms, took_us)) {
            clients_sample(
                requests->clients, request->answer.client,
                (struct top_request){.now_ms = requests->env->now_ms,
                                     .took_us = took_us,
                                     .write = request->writes,
                                     .on_register = rpc_method_is(request->method, RPC_ON_REGISTER),
                                     .bucket = request->bucket,
                                     .key = request->key});
        }
    } else if (request->forwarded_here) {
        requests->env->counters.operations[METRICS_FORWARD][MESSAGE_DONE]++;
    }
    /* A transaction gets one line, which those of its steps would crowd out. */
    if (clients_is_slow(requests->clients, took_us) && !request->operation->is_step &&
        clients_note_slow(requests->clients, &unlogged))
        log_slow(requests, request, code, took_us, unlogged);
}
