/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a node by its results: the share of its recent requests that have failed. This catches the
 * outages whose causes no other rule knows. Each method is judged by itself, because a million good
 * gets would otherwise hide that every scan fails. */
#include "node/status/advice.h"
#include "node/status/status.h"

#include <inttypes.h>
#include <stdio.h>

enum {
    STEP_MS = 5000,   /* With three past counts, a failure is remembered for 10 to 15 s. */
    FAILURES_MIN = 5, /* Fewer failures than this are ignored, even of a rarely used method. */
    ATTENTION_PERCENT = 1,
    ALARM_PERCENT = 5,
};

/* The codes that are the cluster's fault, as in the alert ShoalRequestsFail. The refusals for a
 * token's rate or share are not counted as requests at all (clients_refuse). */
static const uint64_t blamed_codes = 1 << RPC_INCOMPLETE | 1 << RPC_STALE | 1 << RPC_UNAVAILABLE |
                                     1 << RPC_TIMEOUT | 1 << RPC_UNKNOWN | 1 << RPC_OVERLOADED |
                                     1 << RPC_DISK_FULL | 1 << RPC_MEMORY_FULL |
                                     1 << RPC_DISK_FAILED | 1 << RPC_NOT_READY;

static void note_counts(const struct node *node, struct answers_then *then)
{
    then->at_ms = node->env.now_ms;
    memcpy(then->requests, node->env.counters.requests, sizeof(then->requests));
}

/* A node that starts or leaves sends its clients elsewhere by design, so its refusals of that time
 * are not counted. */
void failures_tick(struct node *node)
{
    struct past_answers *past = &node->findings.answers;
    const size_t last = ARRAY_SIZE(past->at) - 1;
    const bool counted = past->counting;

    past->counting = node->env.phase == NODE_SERVING && !node->requests.leaving &&
                     cluster_region_serves(&node->cluster);
    if (past->counting && !counted) {
        for (size_t i = 0; i <= last; i++)
            note_counts(node, &past->at[i]);
    } else if (past->counting && node->env.now_ms >= past->at[last].at_ms + STEP_MS) {
        memmove(past->at, past->at + 1, last * sizeof(*past->at));
        note_counts(node, &past->at[last]);
    }
}

static void observe_method(const struct node *node, unsigned method, struct loop_status *status)
{
    const uint64_t *before = node->findings.answers.at[0].requests[method];

    for (unsigned code = 0; code < RPC_ERROR_COUNT; code++) {
        const uint64_t count = node->env.counters.requests[method][code] - before[code];

        status->recent_answers[method] += count;
        if (count > 0 && blamed_codes >> code & 1) {
            status->recent_failures[method] += count;
            status->failure_codes[method] |= UINT64_C(1) << code;
        }
    }
}

void failures_observe(const struct node *node, struct loop_status *status)
{
    if (!node->findings.answers.counting)
        return;
    for (unsigned method = RPC_HELLO; method < METRICS_METHODS; method++) {
        if (metrics_is_data(method))
            observe_method(node, method, status);
    }
}

static void append_words(struct buffer *text, const char *words)
{
    buffer_append(text, words, strlen(words));
}

/* For example: "put: 520 of 1000 with timeout or overloaded". */
static void describe(const struct loop_status *sum, enum rpc_method method, struct buffer *text)
{
    char counts[128];

    (void)snprintf(counts, sizeof(counts), "%s%s: %" PRIu64 " of %" PRIu64 " with ",
                   text->size > 0 ? "; " : "", rpc_method_text(method),
                   sum->recent_failures[method], sum->recent_answers[method]);
    append_words(text, counts);
    for (uint64_t codes = sum->failure_codes[method]; codes; codes &= codes - 1) {
        append_words(text, rpc_error_text((enum rpc_error)__builtin_ctzll(codes)));
        append_words(text, codes & (codes - 1) ? " or " : "");
    }
}

void failures_advise(const struct node *node, const struct loop_status *sum, struct buffer *list)
{
    struct advice_topic topic = {
        .level = VERDICT_ATTENTION, .about = "requests", .name = node->env.config.name};
    CLEANUP(buffer_fini) struct buffer methods = {0};
    uint64_t codes = 0;

    for (unsigned method = RPC_HELLO; method < METRICS_METHODS; method++) {
        const uint64_t failed = sum->recent_failures[method], all = sum->recent_answers[method];

        if (failed < FAILURES_MIN || 100 * failed < ATTENTION_PERCENT * all)
            continue;
        if (100 * failed >= ALARM_PERCENT * all)
            topic.level = VERDICT_ALARM;
        describe(sum, method, &methods);
        codes |= sum->failure_codes[method];
    }
    if (methods.size > 0) {
        advice_add(list, topic,
                   "requests have failed at %s in the last seconds (%.*s). Its log has the causes "
                   "under request-refused%s",
                   topic.name, (int)methods.size, (const char *)methods.data,
                   codes & UINT64_C(1) << RPC_OVERLOADED
                       ? ". It gets more than it can serve; `shoal top` shows which keys and "
                         "clients are busiest. It uses one core for each event loop, so if its "
                         "machine has idle cores, raise `loops` before you add nodes"
                       : "");
    }
}
