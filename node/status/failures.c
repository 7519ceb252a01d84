/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a node by its results: the share of its recent requests that have failed by the cluster's
 * fault (node/clients/blame.h). This catches the outages whose causes no other rule knows. Each
 * method is judged by itself, because a million good gets would otherwise hide that every scan
 * fails. For the same reason, a bucket that fails is not hidden by a busier one. */
#include "node/status/advice.h"
#include "node/status/status.h"
#include "proto/base/bits.h"
#include "proto/base/text.h"

#include <inttypes.h>
#include <stdio.h>

enum { SOURCE_PERCENT = 90 }; /* A bucket or token with this share of the failures is named. */

void failures_tick(struct node *node)
{
    blame_tick(&node->clients, node->env.phase == NODE_SERVING && !node->requests.leaving &&
                                   cluster_region_serves(&node->cluster));
}

static uint64_t sum_of_methods(const uint64_t counts[static METRICS_METHODS])
{
    uint64_t sum = 0;

    for (unsigned method = 0; method < METRICS_METHODS; method++)
        sum += counts[method];
    return sum;
}

/* Returns an empty name unless nearly all failures come from this source. */
static struct bytes name_if_main(const struct loop_status *sum, const struct failure_source *source)
{
    const bool is_main =
        100 * source->failures >= SOURCE_PERCENT * sum_of_methods(sum->recent_failures);

    return is_main ? failure_source_name(source) : bytes_of(NULL, 0);
}

/* For example: "put: 520 of 1000 with timeout or overloaded". */
static void describe(enum rpc_method method, struct blame_tally tally, struct buffer *text)
{
    char counts[128];

    (void)snprintf(counts, sizeof(counts), "%s%s: %" PRIu64 " of %" PRIu64 " with ",
                   text->size > 0 ? "; " : "", rpc_method_text(method), tally.failures,
                   tally.answers);
    text_append(text, counts);
    BITS_FOR_EACH (code, tally.codes) {
        text_append(text, rpc_error_text((enum rpc_error)code));
        text_append(text, code < BITS_LAST(tally.codes) ? " or " : "");
    }
}

/* A disk need not explain most of the failures, because its sign ends when slow syncs have become
 * usual. */
static const char *remedy_for(const struct loop_status *sum, uint64_t codes)
{
    const uint64_t failures = sum_of_methods(sum->recent_failures);

    if (failures_are_many(sum->sync_failures, failures, FAILURES_ALARM_PERCENT)) {
        return ". Writes have queued for the syncs of its disk, so check that disk, its limits, "
               "and what else uses it; `shoal top` shows which keys and clients are busiest";
    }
    if (failures_are_many(sum->peer_sync_failures, failures, FAILURES_ALARM_PERCENT)) {
        return ". Writes have queued for the syncs of another owner's disk, so check the disks of "
               "the other nodes; `shoal top` shows which keys and clients are busiest";
    }
    if (codes & UINT64_C(1) << RPC_OVERLOADED) {
        return ". It gets more than it can serve; `shoal top` shows which keys and clients are "
               "busiest. It uses one core for each event loop, so if its machine has idle cores, "
               "raise `loops` before you add nodes";
    }
    return "";
}

static void advise_on_failures(const struct node *node, const struct loop_status *sum,
                               struct buffer *list)
{
    const struct failure_source *failing = &sum->failure_sources.failing;
    struct advice_topic topic = {.level = VERDICT_ATTENTION,
                                 .about = "requests",
                                 .name = node->env.config.name,
                                 .bucket = name_if_main(sum, &sum->failure_sources.bucket),
                                 .token = name_if_main(sum, &sum->failure_sources.token)};
    CLEANUP(buffer_fini) struct buffer methods = {0};
    const char *which = "requests";
    uint64_t codes = 0;

    for (unsigned method = RPC_HELLO; method < METRICS_METHODS; method++) {
        const struct blame_tally tally = {sum->recent_answers[method], sum->recent_failures[method],
                                          sum->failure_codes[method]};

        if (!failures_are_many(tally.failures, tally.answers, FAILURES_ATTENTION_PERCENT))
            continue;
        if (failures_are_many(tally.failures, tally.answers, FAILURES_ALARM_PERCENT))
            topic.level = VERDICT_ALARM;
        describe(method, tally, &methods);
        codes |= tally.codes;
    }
    if (methods.size == 0 && failing->failures > 0) {
        describe((enum rpc_method)failing->method,
                 (struct blame_tally){failing->answers, failing->failures, failing->codes},
                 &methods);
        topic.bucket = failure_source_name(failing);
        which = "requests for one bucket";
        codes = failing->codes;
    }
    if (methods.size > 0) {
        advice_add(list, topic,
                   "%s have failed at %s in the last seconds (%.*s). Its log has the causes "
                   "under request-refused%s",
                   which, topic.name, (int)methods.size, (const char *)methods.data,
                   remedy_for(sum, codes));
    }
}

/* A client can be wrong about the cause, for example if its own process was paused. So its reports
 * never make an alarm. */
static void advise_on_expired_calls(const struct node *node, const struct loop_status *sum,
                                    struct buffer *list)
{
    const uint64_t expired = sum->recent_expired_calls;
    const uint64_t answers = sum_of_methods(sum->recent_answers);
    const struct advice_topic topic = {
        .level = VERDICT_ATTENTION, .about = "clients", .name = node->env.config.name};

    if (!failures_are_many(expired, expired + answers, FAILURES_ATTENTION_PERCENT))
        return;
    advice_add(list, topic,
               "clients have told %s that %" PRIu64 " calls expired in the last seconds while they "
               "waited for a node, and it has answered %" PRIu64 ". Either the cluster is too slow "
               "for their load, or they are busy themselves; `shoal top` shows which keys and "
               "clients are busiest",
               topic.name, expired, answers);
}

void failures_advise(const struct node *node, const struct loop_status *sum, struct buffer *list)
{
    advise_on_failures(node, sum, list);
    advise_on_expired_calls(node, sum, list);
}
