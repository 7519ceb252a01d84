/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts answers with their latency, and limits the lines about slow requests. Requests for one key
 * have more to say, in node/requests/slow_log.c. */
#include "node/clients/clients.h"

#include <inttypes.h>

enum {
    SLOW_LINES_MAX = 5, /* The limit for one second, because one slow node delays many requests. */
    SLOW_WINDOW_MS = 1000,
};

bool clients_note_slow(struct clients *clients, uint64_t *ret_unlogged)
{
    assert(clients->slow.lines <= SLOW_LINES_MAX);
    clients->env->counters.slow++;
    if (clients->env->now_ms >= clients->slow.window_ms + SLOW_WINDOW_MS) {
        clients->slow.window_ms = clients->env->now_ms;
        clients->slow.lines = 0;
    }
    if (clients->slow.lines == SLOW_LINES_MAX) {
        clients->slow.unlogged++;
        return false;
    }
    clients->slow.lines++;
    *ret_unlogged = clients->slow.unlogged;
    clients->slow.unlogged = 0;
    return true;
}

void clients_count_answer(struct clients *clients, struct outcome outcome, uint64_t begun_us)
{
    struct env *env = clients->env;
    const uint64_t took_us = env->now_us - begun_us;
    CLEANUP(buffer_fini) struct buffer escaped = {0};
    uint64_t unlogged;

    clients_count_outcome(clients, outcome);
    histogram_add(&env->counters.request_us[outcome.method], &histogram_time, took_us);
    if (!clients_is_slow(clients, took_us) || !clients_note_slow(clients, &unlogged))
        return;
    effects_escape(&escaped, outcome.bucket);
    buffer_append_u8(&escaped, 0);
    effects_log(env->effects, LOG_WARNING,
                "request-slow method=%s bucket=\"%s\" ms=%" PRIu64
                " outcome=%s for=client unlogged=%" PRIu64,
                rpc_method_text(outcome.method), (const char *)escaped.data, took_us / 1000,
                rpc_error_text(outcome.code), unlogged);
}
