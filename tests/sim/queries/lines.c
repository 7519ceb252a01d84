/* SPDX-License-Identifier: Apache-2.0
 *
 * The connections of the clients that query, and of their operator. Each request gets a new one. */
#include "tests/sim/world/cluster.h"

enum { GRACE_US = 1020000 };

void query_line_plan(struct sim_cluster *cluster, struct query_line *line, uint64_t after_us)
{
    line->serial = ++cluster->queries.serial;
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us, CLUSTER_QUERIES_KIND,
                 QUERIES_ENDPOINT, line->serial);
}

void query_line_close(struct sim_cluster *cluster, struct query_line *line)
{
    if (line->stream != 0)
        network_close(&cluster->network, line->stream, QUERIES_ENDPOINT);
    line->stream = 0;
    line->serial = 0;
    line->waits = false;
}

void query_line_send(struct sim_cluster *cluster, struct query_line *line, unsigned node,
                     struct rpc_request request)
{
    const unsigned loops = cluster->driver.machines[node].loops;
    CLEANUP(buffer_fini) struct buffer message = {0};

    query_line_close(cluster, line);
    buffer_clear(&line->input);
    line->stream = driver_connect(&cluster->driver, QUERIES_ENDPOINT, node,
                                  (unsigned)prng_below(&cluster->queries.prng, loops));
    line->waits = true;
    query_line_plan(cluster, line, request.options.timeout_ms * UINT64_C(1000) + GRACE_US);
    request.id = line->serial;
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, line->stream, QUERIES_ENDPOINT, buffer_bytes(&message));
}

bool query_line_take(struct query_line *line, const struct network_event *event,
                     struct rpc_response *ret_response)
{
    size_t size;
    bool decoded;

    *ret_response = (struct rpc_response){.failed = true};
    if (!line->waits || event->stream != line->stream || event->kind == NETWORK_CONNECTED)
        return false;
    if (event->kind != NETWORK_BYTES)
        return true;
    buffer_append(&line->input, event->bytes.data, event->bytes.size);
    if (message_size(buffer_bytes(&line->input), &scan_answer, &size, NULL) != 0)
        return false;
    decoded = rpc_response_decode(buffer_bytes(&line->input), ret_response) == 0;
    assert(decoded && ret_response->id == line->serial);
    return true;
}
