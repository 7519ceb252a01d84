/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/workload.h"

unsigned workload_targets(const struct workload *workload, const struct workload_client *client)
{
    const unsigned near = workload->targets & workload->checker->sites.machines[client->site];

    return near ? near : workload->targets;
}

void region_clients_note(uint64_t *until_us, bool lasts, uint64_t over_us)
{
    *until_us = lasts ? UINT64_MAX : MIN(*until_us, over_us);
}

/* A get may have to search other regions for its context. */
static bool is_local(const struct rpc_options *options, enum rpc_method method)
{
    if (method == RPC_GET || method == RPC_SCAN)
        return !rpc_quorum_is_wide(options->r) && !(options->set & RPC_OPTION_CONTEXT);
    return !rpc_quorum_is_wide(options->w);
}

bool workload_must_serve(const struct workload *workload, const struct rpc_options *options,
                         enum rpc_method method, enum rpc_error error, uint64_t sent_us)
{
    const bool meets_cut = sent_us < workload->regions.cut_until_us;
    const bool meets_removal = sent_us < workload->regions.removal_until_us;

    return workload->faultless &&
           !excused(EXCUSE_STALE_CONTEXT, error == RPC_STALE && options->set & RPC_OPTION_CONTEXT &&
                                              (meets_cut || meets_removal)) &&
           !excused(EXCUSE_REGION_CUT_OFF, meets_cut && !is_local(options, method));
}

bool region_clients_met_declaration(const struct workload *workload,
                                    const struct workload_client *client)
{
    const struct op *op = &workload->checker->ledger.ops[client->op];

    return (workload->regions.closed_loops > 0 || client->sent_us < workload->regions.closed_us) &&
           bytes_equal(ledger_bucket(op->key), bytes_of_string("users"));
}

bool region_clients_may_batch(const struct workload *workload, const struct rpc_request *request)
{
    return workload->regions.local_us_max == 0 || is_local(&request->options, request->method);
}

void region_clients_widen(struct workload *workload, struct rpc_options *options,
                          enum rpc_method method)
{
    struct region_clients *regions = &workload->regions;

    options->timeout_ms = MAX(options->timeout_ms, regions->timeout_ms_min);
    if (!prng_chance(&regions->prng, regions->wide_per_million))
        return;
    options->r = options->w =
        prng_chance(&regions->prng, 500000) ? RPC_QUORUM_GLOBAL : RPC_QUORUM_EACH;
    options->set |= method == RPC_GET ? RPC_OPTION_R : RPC_OPTION_W;
}

void region_clients_failed(struct workload *workload, struct workload_client *client)
{
    if (workload->regions.failing_over >> client->index & 1)
        client->site =
            (unsigned)prng_below(&workload->regions.prng, workload->checker->sites.count);
}

void region_clients_draw(struct workload *workload, struct workload_client *client,
                         struct workload_order *order)
{
    struct region_clients *regions = &workload->regions;
    const struct buffer *context =
        &workload->clients[prng_below(&regions->prng, WORKLOAD_CLIENTS)].contexts[order->key];

    if (prng_chance(&regions->prng, regions->roam_per_million))
        region_clients_failed(workload, client);
    if (order->request.method == RPC_GET && context->size > 0 &&
        prng_chance(&regions->prng, regions->context_per_million))
        order->context = context;
    /* The replies of libshoal do not have the counts of other regions. */
    if (client->shares || order->request.method == RPC_SCAN) {
        order->request.options.timeout_ms =
            MAX(order->request.options.timeout_ms, regions->timeout_ms_min);
    } else {
        region_clients_widen(workload, &order->request.options, order->request.method);
    }
}

void region_clients_answered(struct workload *workload, const struct workload_client *client,
                             struct bytes result)
{
    CLEANUP(unpacked_fini) struct unpacked unpacked = {0};
    struct checker *checker = workload->checker;
    struct op *op = &checker->ledger.ops[client->op];
    const uint64_t took_us = workload->heap->now_us - client->sent_us;
    const struct reach_counts local = {.owners = (uint8_t)op->owners,
                                       .fallbacks = (uint8_t)op->fallbacks,
                                       .durable = (uint8_t)op->durable};

    if (checker->sites.count == 0)
        return;
    op->reach = reach_asked(&client->request.options, op->kind == OP_GET);
    reach_answered(&op->reach, &checker->sites, op->node, op->outsiders ? 0 : op->begin_us, local,
                   result.size > 0 && unpack_part(&unpacked, result) ? &unpacked.root : NULL);
    if (workload->regions.local_us_max > 0 && took_us > workload->regions.local_us_max &&
        is_local(&client->request.options, client->request.method) &&
        !excused(EXCUSE_DECLARATION, region_clients_met_declaration(workload, client)))
        checker_broken(checker, 21, (int)op->key, "a local request of client %u takes %.1f ms",
                       client->index, (double)took_us / 1e3);
}
