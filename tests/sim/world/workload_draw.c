/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/workload.h"

#include <string.h>

static int32_t odd_quorum(struct prng *prng)
{
    static const int32_t choices[] = {
        1, 1, 2, 2, 3, RPC_QUORUM_ONE, RPC_QUORUM_MAJORITY, RPC_QUORUM_ALL};

    return choices[prng_below(prng, ARRAY_SIZE(choices))];
}

static void draw_counts(struct workload *workload, struct rpc_options *options, bool get)
{
    struct prng *prng = &workload->prng;

    if (get) {
        options->r = odd_quorum(prng);
        options->pr = (int32_t)prng_below(prng, 3);
        options->notfound_ok = prng_chance(prng, 200000);
        options->head = prng_chance(prng, 100000);
        options->set |= RPC_OPTION_R | RPC_OPTION_PR | RPC_OPTION_NOTFOUND_OK | RPC_OPTION_HEAD;
    } else {
        options->w = odd_quorum(prng);
        options->pw = (int32_t)prng_below(prng, 3);
        options->dw = prng_chance(prng, 400000) ? (int32_t)prng_below(prng, 4) : 0;
        options->return_body = prng_chance(prng, 300000);
        options->set |= RPC_OPTION_W | RPC_OPTION_PW | RPC_OPTION_DW | RPC_OPTION_RETURN_BODY;
    }
    options->sloppy = prng_chance(prng, 700000);
    options->explain = prng_chance(prng, 200000);
    options->set |= RPC_OPTION_SLOPPY | RPC_OPTION_EXPLAIN;
    if (prng_chance(prng, 200000)) {
        options->n = 1 + (int32_t)prng_below(prng, workload->checker->n_max);
        options->set |= RPC_OPTION_N;
    }
}

static void limit_counts(struct rpc_options *options, int32_t n_max)
{
    options->r = MIN(options->r, n_max);
    options->w = MIN(options->w, n_max);
    options->pr = MIN(options->pr, n_max);
    options->pw = MIN(options->pw, n_max);
    options->dw = MIN(options->dw, n_max);
}

static enum rpc_method draw_method(struct workload *workload, unsigned key)
{
    const uint64_t beat = workload->heap->now_us / 250000 + key * UINT64_C(3);

    if (workload->style.rests && beat % 8 > 2)
        return RPC_GET;
    if (workload->style.rests && beat % 8 == 2 && beat % 3 > 0)
        return prng_chance(&workload->prng, 500000) ? RPC_GET : RPC_DELETE;
    if (prng_chance(&workload->prng, workload->style.get_per_million))
        return RPC_GET;
    return prng_chance(&workload->prng, workload->style.delete_per_million) ? RPC_DELETE : RPC_PUT;
}

/* The context that the request goes out with: the client's own, or one that it was handed. */
static const struct buffer *draw_context(struct workload *workload,
                                         const struct workload_client *client, unsigned key)
{
    const struct buffer *context = &client->contexts[key];

    if (prng_chance(&workload->prng, workload->style.borrow_per_million))
        context = &workload->clients[prng_below(&workload->prng, WORKLOAD_CLIENTS)].contexts[key];
    return context->size > 0 ? context : NULL;
}

static void draw_write(struct workload *workload, const struct workload_client *client,
                       struct workload_order *order)
{
    struct rpc_options *options = &order->request.options;
    struct prng *prng = &workload->prng;
    enum key_class class = ledger_class(order->key);

    for (unsigned i = 0; i < REQUEST_ID_SIZE; i++)
        options->request_id.bytes[i] = (uint8_t)prng_next(prng);
    request_id_stamp(&options->request_id, driver_wall_ms(workload->driver));
    order->value_size = prng_below(prng, workload->style.value_size_max + 1);
    order->retries = prng_chance(prng, workload->style.retry_per_million);
    if (order->retries || prng_chance(prng, 700000))
        options->set |= RPC_OPTION_REQUEST_ID;
    if (class == KEY_LWW) {
        options->lww = true;
        options->set |= RPC_OPTION_LWW;
        return;
    }
    if (!prng_chance(prng, workload->style.bare_per_million))
        order->context = draw_context(workload, client, order->key);
    if (class == KEY_LOOSE && prng_chance(prng, workload->style.blind_per_million)) {
        order->context = NULL;
        options->overwrite = order->request.method == RPC_PUT;
        options->set |= options->overwrite ? RPC_OPTION_OVERWRITE : 0;
    }
    if (class == KEY_LOOSE && order->request.method == RPC_PUT &&
        prng_chance(prng, workload->style.ttl_per_million)) {
        static const uint64_t ttls[] = {1, 300, 2000, 10000, 100000};

        options->ttl_ms = ttls[prng_below(prng, ARRAY_SIZE(ttls))];
        options->set |= RPC_OPTION_TTL_MS;
    }
    if (class == KEY_LOOSE && prng_chance(prng, workload->style.mixed_per_million)) {
        options->lww = true;
        options->set |= RPC_OPTION_LWW;
    }
    /* A strict key is deleted only by who has read it. */
    if (class == KEY_STRICT && order->request.method == RPC_DELETE && !order->context)
        order->request.method = RPC_GET;
}

static void forget_write_options(struct workload_order *order)
{
    order->request.options.set &= ~RPC_OPTION_REQUEST_ID;
    order->retries = false;
}

/* Turns a get into a scan of its bucket. */
static void draw_scan(struct prng *prng, struct workload_order *order)
{
    static const char *const bounds[] = {"", "", "", "", "a", "b", "c", "cc", "e"};
    static const int32_t quorums[] = {RPC_QUORUM_ONE, RPC_QUORUM_MAJORITY, RPC_QUORUM_MAJORITY,
                                      RPC_QUORUM_MAJORITY, RPC_QUORUM_ALL};
    struct rpc_options *options = &order->request.options;

    order->request.method = RPC_SCAN;
    order->context = NULL;
    rpc_options_default(options);
    options->set = RPC_OPTION_R | RPC_OPTION_PREFIX | RPC_OPTION_AFTER | RPC_OPTION_BEFORE |
                   RPC_OPTION_REVERSE | RPC_OPTION_LIMIT | RPC_OPTION_RETURN_BODY;
    options->r = quorums[prng_below(prng, ARRAY_SIZE(quorums))];
    options->prefix =
        prng_chance(prng, 100000) ? ledger_key_bytes(order->key) : bytes_of_string("");
    if (ledger_key_bytes(order->key).size > 1 && prng_chance(prng, 600000)) /* the key's group */
        options->prefix = bytes_of(ledger_key_bytes(order->key).data, 2);
    options->after = bytes_of_string(bounds[prng_below(prng, ARRAY_SIZE(bounds) - 2)]);
    options->before = bytes_of_string(bounds[prng_below(prng, ARRAY_SIZE(bounds))]);
    options->reverse = prng_chance(prng, 500000);
    options->limit = 1 + (uint32_t)prng_below(prng, 6);
    options->return_body = prng_chance(prng, 800000);
}

void workload_draw(struct workload *workload, struct workload_client *client,
                   struct workload_order *ret_order)
{
    static const uint32_t timeouts_ms[] = {200, 500, 1000, 2000, 5000};
    struct prng *prng = &workload->prng;
    struct rpc_options *options = &ret_order->request.options;

    *ret_order = (struct workload_order){.client = client->index, .node = client->node};
    rpc_options_default(options);
    if (prng_chance(prng, workload->style.stray_per_million) ||
        !(workload_targets(workload, client) >> client->node & 1))
        ret_order->node = driver_pick(prng, workload_targets(workload, client));
    ret_order->key = (unsigned)prng_below(prng, LEDGER_KEYS);
    if (workload->style.keys < LEDGER_KEYS) { /* few keys, of all classes */
        ret_order->key =
            LEDGER_KEYS - 1 -
            ret_order->key % workload->style.keys * (LEDGER_KEYS / workload->style.keys);
    }
    ret_order->request.method = draw_method(workload, ret_order->key);
    if (ret_order->request.method != RPC_GET)
        draw_write(workload, client, ret_order);
    if (ret_order->request.method == RPC_GET) {
        forget_write_options(ret_order);
        if (ledger_class(ret_order->key) == KEY_LWW ||
            (ledger_class(ret_order->key) == KEY_LOOSE &&
             prng_chance(prng, workload->style.mixed_per_million))) {
            options->lww = true;
            options->set |= RPC_OPTION_LWW;
        }
        if (prng_chance(prng, 50000))
            ret_order->context = draw_context(workload, client, ret_order->key);
    }
    if (prng_chance(prng, workload->style.odd_per_million))
        draw_counts(workload, options, ret_order->request.method == RPC_GET);
    limit_counts(options, options->n > 0 ? options->n : (int32_t)workload->checker->n_max);
    if (ret_order->request.method == RPC_GET && !client->shares &&
        workload->style.scan_per_million && prng_chance(prng, workload->style.scan_per_million))
        draw_scan(prng, ret_order);
    options->timeout_ms = timeouts_ms[prng_below(prng, ARRAY_SIZE(timeouts_ms))];
    options->timeout_ms = MIN(options->timeout_ms, workload->style.timeout_ms_max);
    options->set |= RPC_OPTION_TIMEOUT_MS;
    region_clients_draw(workload, client, ret_order);
    if (workload->lonely && ret_order->request.method != RPC_SCAN && prng_chance(prng, 300000)) {
        const bool reads = ret_order->request.method == RPC_GET;

        ret_order->node = driver_pick(prng, workload->lonely);
        *(reads ? &options->r : &options->w) = 1;
        *(reads ? &options->pr : &options->pw) = 0;
        options->set |= reads ? RPC_OPTION_R : RPC_OPTION_W;
    }
    levels_draw(
        &workload->levels, workload->checker,
        (struct level_limits){.count_max = workload->checker->n_max,
                              .local = client->shares || ret_order->request.method == RPC_SCAN},
        options);
    if (ret_order->request.method == RPC_GET && !client->shares &&
        workload->style.list_per_million && prng_chance(prng, workload->style.list_per_million))
        listings_draw(prng, ret_order);
}
