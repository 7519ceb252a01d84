/* SPDX-License-Identifier: Apache-2.0
 *
 * The operator of the indexes. It declares most of them before the run. During the faults it
 * declares the others, on the data that exists by then, and drops some to declare them again. */
#include "tests/sim/world/cluster.h"

enum {
    ASK_US = 50000,
    PAUSE_US_MAX = 1000000,
    TIMEOUT_MS = 1000,
    TRIES_WITH_FAULTS = 40,
    TRIES_WHEN_QUIET = 1200,
};

static void ask(struct sim_cluster *cluster)
{
    struct queries *queries = &cluster->queries;
    const char *const *names = document_indexes[queries->changing % DOCUMENT_INDEXES];
    struct rpc_request request = {
        .method = queries->drops ? RPC_DROP_INDEX : RPC_DECLARE_INDEX,
        .bucket = ledger_bucket(query_buckets[queries->changing / DOCUMENT_INDEXES]),
        .options.timeout_ms = TIMEOUT_MS};
    CLEANUP(buffer_fini) struct buffer fields = {0};
    unsigned count = 0;

    while (count < DOCUMENT_FIELDS_MAX && names[count])
        count++;
    pack_array(&fields, count);
    for (unsigned i = 0; i < count; i++)
        pack_text(&fields, names[i]);
    request.value = buffer_bytes(&fields);
    query_line_send(cluster, &queries->operator_line,
                    driver_pick(&queries->prng, cluster->driver.members), request);
}

void queries_begin_change(struct sim_cluster *cluster, unsigned index, bool drops)
{
    struct queries *queries = &cluster->queries;

    queries->changing = index;
    queries->drops = drops;
    queries->tries = queries->drawing ? TRIES_WITH_FAULTS : TRIES_WHEN_QUIET;
    queries->indexes[index].in_doubt |= drops;
    ask(cluster);
}

bool queries_await_change(struct sim_cluster *cluster)
{
    while (cluster->queries.tries > 0)
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return false;
    return !cluster->checker.failed;
}

static bool is_done(const struct queries *queries, const struct rpc_response *response)
{
    CLEANUP(unpacked_fini) struct unpacked result = {0};

    return !response->failed && unpack_part(&result, response->result) &&
           unpack_find(&result.root, queries->drops ? "dropped" : "declared")->via.boolean;
}

static void note_change(struct queries *queries, uint64_t now_us)
{
    struct sim_index *index = &queries->indexes[queries->changing];

    queries->counts.declared += queries->drawing && !queries->drops;
    queries->counts.dropped += queries->drops;
    index->declared = !queries->drops;
    index->declared_us = now_us;
    queries->tries = 0;
}

void queries_operator_answered(struct sim_cluster *cluster, const struct rpc_response *response)
{
    struct queries *queries = &cluster->queries;

    query_line_close(cluster, &queries->operator_line);
    if (is_done(queries, response)) {
        note_change(queries, cluster->heap.now_us);
    } else if (--queries->tries == 0 && !queries->drawing) {
        checker_broken(&cluster->checker, QUERIES_PROMISE, -1,
                       "an index cannot be declared or dropped without faults: %.*s",
                       (int)response->message.size, (const char *)response->message.data);
    }
    if (queries->tries > 0)
        query_line_plan(cluster, &queries->operator_line, ASK_US);
    else if (queries->drawing)
        query_line_plan(cluster, &queries->operator_line, prng_below(&queries->prng, PAUSE_US_MAX));
}

/* Only a quarter of the indexes are ever dropped, so that most queries can succeed. */
static void begin_any_change(struct sim_cluster *cluster)
{
    struct queries *queries = &cluster->queries;
    unsigned index = (unsigned)prng_below(&queries->prng, QUERY_INDEXES);

    for (unsigned i = 0; i < QUERY_INDEXES && queries->indexes[index].declared; i++)
        index = (index + 1) % QUERY_INDEXES;
    if (queries->indexes[index].declared)
        index += (unsigned)(cluster->options.seed % DOCUMENT_INDEXES) - index % DOCUMENT_INDEXES;
    queries_begin_change(cluster, index, queries->indexes[index].declared);
}

void queries_operator_event(struct sim_cluster *cluster)
{
    if (cluster->queries.operator_line.waits)
        queries_operator_answered(cluster, &(struct rpc_response){.failed = true});
    else if (cluster->queries.tries > 0)
        ask(cluster);
    else
        begin_any_change(cluster);
}

bool queries_declare_early(struct sim_cluster *cluster)
{
    if (!cluster->options.queries)
        return true;
    for (unsigned index = 0; index < QUERY_INDEXES; index++) {
        if (prng_chance(&cluster->queries.prng, 100000))
            continue;
        queries_begin_change(cluster, index, false);
        if (!queries_await_change(cluster))
            return false;
    }
    return cluster_quiet(cluster);
}
