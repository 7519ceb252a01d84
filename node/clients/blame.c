/* SPDX-License-Identifier: Apache-2.0 */
#include "node/clients/clients.h"

/* The codes with which the cluster can fail. All others name a mistake in the request. The refusals
 * for a token's rate are not counted as requests at all (clients_refuse). */
static const uint64_t cluster_codes = 1 << RPC_INCOMPLETE | 1 << RPC_STALE | 1 << RPC_UNAVAILABLE |
                                      1 << RPC_TIMEOUT | 1 << RPC_UNKNOWN | 1 << RPC_OVERLOADED |
                                      1 << RPC_DISK_FULL | 1 << RPC_MEMORY_FULL |
                                      1 << RPC_DISK_FAILED | 1 << RPC_NOT_READY;

bool blame_options_are_hasty(const struct rpc_options *options, uint64_t arrived_ms)
{
    return blame_is_hasty(options->timeout_ms) ||
           (options->deadline_ms &&
            blame_is_hasty(options->deadline_ms - MIN(options->deadline_ms, arrived_ms)));
}

/* --- counting --- */

static struct bytes bucket_of(const struct blame_suspect *suspect)
{
    return bytes_of(suspect->bucket, suspect->bucket_size);
}

static struct blame_tally total_of(const struct blame_suspect *suspect)
{
    struct blame_tally total = {0};

    for (unsigned i = 0; i < BLAME_STEPS; i++) {
        total.answers += suspect->steps[i].answers;
        total.failures += suspect->steps[i].failures;
        total.codes |= suspect->steps[i].codes;
    }
    return total;
}

static struct blame_suspect *find_suspect(struct blame *blame, const struct outcome *outcome)
{
    for (unsigned i = 0; i < blame->suspect_count; i++) {
        struct blame_suspect *suspect = &blame->suspects[i];

        if (suspect->method == outcome->method && bytes_equal(bucket_of(suspect), outcome->bucket))
            return suspect;
    }
    return NULL;
}

/* If the table is full, the new suspect replaces the one with the fewest failures. */
static struct blame_suspect *add_suspect(struct blame *blame, const struct outcome *outcome,
                                         uint64_t now_ms)
{
    struct blame_suspect *suspect = blame->suspects;

    if (blame->suspect_count < BLAME_SUSPECTS_MAX) {
        suspect += blame->suspect_count++;
    } else {
        for (unsigned i = 1; i < BLAME_SUSPECTS_MAX; i++) {
            if (total_of(&blame->suspects[i]).failures < total_of(suspect).failures)
                suspect = &blame->suspects[i];
        }
    }
    assert(outcome->bucket.size <= sizeof(suspect->bucket));
    *suspect = (struct blame_suspect){
        .method = outcome->method, .since_ms = now_ms, .bucket_size = outcome->bucket.size};
    memcpy(suspect->bucket, outcome->bucket.data, outcome->bucket.size);
    return suspect;
}

static void add_failure(struct blame_tally *tally, enum rpc_error code)
{
    tally->failures++;
    tally->codes |= UINT64_C(1) << code;
}

/* Whether a queue for syncs, whose sign lasts until `until_us`, can have caused this failure. Plain
 * reads wait for no sync, but may be refused for the writes that do. */
static bool syncs_explain(const struct env *env, uint64_t until_us, const struct outcome *outcome)
{
    enum { BETWEEN_SIGNS_US = 1000000 }; /* The sign pauses whenever a sync ends. */
    const bool is_plain_read = rpc_method_is(outcome->method, RPC_READS_KEY | RPC_PAGED) &&
                               !rpc_method_is(outcome->method, RPC_ON_REGISTER);

    return until_us > 0 && env->now_us < until_us + BETWEEN_SIGNS_US &&
           (outcome->code == RPC_OVERLOADED || (outcome->code == RPC_TIMEOUT && !is_plain_read));
}

/* A client that has left is told of no failure, so its requests do not count. */
static bool count_failure(struct clients *clients, const struct outcome *outcome)
{
    struct blame *blame = &clients->blame;
    struct blame_step *step = &blame->steps[blame->step];
    const struct env *env = clients->env;
    const struct client *client;

    if (!(cluster_codes >> outcome->code & 1) || outcome->excused || !blame->counting ||
        !metrics_is_data(outcome->method))
        return false;
    client = map_get(&clients->connections, outcome->client);
    if (!client)
        return false;
    clients->env->counters.failures[outcome->method]++;
    client->tenant->failures[blame->step]++;
    add_failure(&step->methods[outcome->method], outcome->code);
    step->sync_failures += syncs_explain(env, env->sync_queues_until_us, outcome);
    step->peer_sync_failures += syncs_explain(env, env->peer_sync_queues_until_us, outcome);
    return true;
}

void blame_note(struct clients *clients, struct outcome outcome)
{
    struct blame *blame = &clients->blame;
    const bool failed = count_failure(clients, &outcome);
    struct blame_suspect *suspect = find_suspect(blame, &outcome);

    if (!suspect && failed && outcome.bucket.size > 0)
        suspect = add_suspect(blame, &outcome, clients->env->now_ms);
    if (!suspect)
        return;
    suspect->steps[blame->step].answers++;
    if (failed)
        add_failure(&suspect->steps[blame->step], outcome.code);
}

void blame_note_expired(struct clients *clients, uint32_t calls)
{
    clients->env->counters.expired_calls += calls;
    clients->blame.steps[clients->blame.step].expired_calls += calls;
}

/* --- forgetting --- */

static uint64_t all_answers(const struct clients *clients, unsigned method)
{
    uint64_t answers = 0;

    for (unsigned code = 0; code < RPC_ERROR_COUNT; code++)
        answers += clients->env->counters.requests[method][code];
    return answers;
}

/* The new step takes the place of the oldest. */
static void begin_step(struct clients *clients)
{
    struct blame *blame = &clients->blame;
    const unsigned step = blame->step = (blame->step + 1) % BLAME_STEPS;
    unsigned kept = 0;

    blame->step_ms = clients->env->now_ms;
    blame->steps[step] = (struct blame_step){0};
    for (unsigned method = 0; method < METRICS_METHODS; method++)
        blame->steps[step].methods[method].answers = all_answers(clients, method);
    for (unsigned i = 0; i < clients->auth.count; i++)
        clients->tenants[i].failures[step] = 0;
    for (unsigned i = 0; i < blame->suspect_count; i++) {
        blame->suspects[i].steps[step] = (struct blame_tally){0};
        if (total_of(&blame->suspects[i]).failures > 0)
            blame->suspects[kept++] = blame->suspects[i];
    }
    blame->suspect_count = kept;
}

void blame_tick(struct clients *clients, bool serves)
{
    struct blame *blame = &clients->blame;

    if (serves && !blame->counting) {
        for (unsigned i = 0; i < BLAME_STEPS; i++)
            begin_step(clients);
    } else if (serves && clients->env->now_ms >= blame->step_ms + BLAME_STEP_MS) {
        begin_step(clients);
    }
    blame->counting = serves;
}

/* --- observing --- */

static struct failure_source source_named(struct bytes name, uint64_t failures)
{
    struct failure_source source = {.failures = failures, .name_size = name.size};

    assert(name.size <= sizeof(source.name));
    memcpy(source.name, name.data, name.size);
    return source;
}

/* Sums over the methods that have failed in the bucket. */
static uint64_t failures_in(const struct blame *blame, struct bytes bucket)
{
    uint64_t failures = 0;

    for (unsigned i = 0; i < blame->suspect_count; i++) {
        if (bytes_equal(bucket_of(&blame->suspects[i]), bucket))
            failures += total_of(&blame->suspects[i]).failures;
    }
    return failures;
}

/* A new suspect has only failures so far, so its share counts after a whole step. */
static void observe_suspect(const struct clients *clients, const struct blame_suspect *suspect,
                            struct failure_sources *sources)
{
    const struct blame_tally total = total_of(suspect);
    const uint64_t in_bucket = failures_in(&clients->blame, bucket_of(suspect));

    if (in_bucket > sources->bucket.failures)
        sources->bucket = source_named(bucket_of(suspect), in_bucket);
    if (clients->env->now_ms < suspect->since_ms + BLAME_STEP_MS ||
        !failures_are_many(total.failures, total.answers, FAILURES_ALARM_PERCENT) ||
        total.failures <= sources->failing.failures)
        return;
    sources->failing = source_named(bucket_of(suspect), total.failures);
    sources->failing.method = suspect->method;
    sources->failing.answers = total.answers;
    sources->failing.codes = total.codes;
}

static void observe_tokens(const struct clients *clients, struct failure_source *most)
{
    for (unsigned i = 0; i < clients->auth.count; i++) {
        uint64_t failures = 0;

        for (unsigned step = 0; step < BLAME_STEPS; step++)
            failures += clients->tenants[i].failures[step];
        if (failures > most->failures)
            *most = source_named(bytes_of_string(clients->auth.at[i].name), failures);
    }
}

void blame_observe(const struct clients *clients, struct loop_status *status)
{
    const struct blame *blame = &clients->blame;
    const struct blame_step *oldest = &blame->steps[(blame->step + 1) % BLAME_STEPS];

    if (!blame->counting)
        return;
    for (unsigned method = RPC_HELLO; method < METRICS_METHODS; method++) {
        if (!metrics_is_data(method))
            continue;
        status->recent_answers[method] =
            all_answers(clients, method) - oldest->methods[method].answers;
        for (unsigned i = 0; i < BLAME_STEPS; i++) {
            status->recent_failures[method] += blame->steps[i].methods[method].failures;
            status->failure_codes[method] |= blame->steps[i].methods[method].codes;
        }
    }
    for (unsigned i = 0; i < BLAME_STEPS; i++) {
        status->recent_expired_calls += blame->steps[i].expired_calls;
        status->sync_failures += blame->steps[i].sync_failures;
        status->peer_sync_failures += blame->steps[i].peer_sync_failures;
    }
    for (unsigned i = 0; i < blame->suspect_count; i++)
        observe_suspect(clients, &blame->suspects[i], &status->failure_sources);
    observe_tokens(clients, &status->failure_sources.token);
}
