/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/cluster.h"

enum { VALUE_STEP = 1000000, PHASE_US = 250000, PHASES = 14, MONTH_EPOCHS = 30 * 24 * 60 };

static uint32_t one_of(struct prng *prng, uint32_t a, uint32_t b, uint32_t c)
{
    return (uint32_t[]){a, b, c}[prng_below(prng, 3)];
}

static void draw_style(struct sim_cluster *cluster, struct registers_style *style)
{
    struct prng *prng = &cluster->registers.prng;

    style->keys = one_of(prng, 1, 2, REGISTER_KEYS);
    style->beat_us = 4 * cluster->workload.style.pause_us_max;
    style->get_per_million = one_of(prng, 100000, 300000, 600000);
    style->ttl_per_million = one_of(prng, 0, 100000, 500000);
    style->stray_per_million = one_of(prng, 50000, 300000, 1000000);
    style->rival_per_million = one_of(prng, 0, 300000, 900000);
    style->late_per_million = one_of(prng, 0, 50000, 250000);
    style->hasty_per_million = one_of(prng, 0, 50000, 300000);
    style->held_per_million = one_of(prng, 0, 50000, 200000);
    style->bare_per_million = one_of(prng, 0, 0, 100000);
    style->strike_per_million = one_of(prng, 0, 1000, 5000);
    style->imports = prng_chance(prng, 250000);
}

void registers_init(struct sim_cluster *cluster)
{
    struct registers *registers = &cluster->registers;
    struct driver_config *config = &cluster->driver.config;
    struct prng *prng = &registers->prng;

    register_names_choose(cluster->options.register_followers || cluster->options.queries ||
                          cluster->options.transactions);
    registers_watch_routing(NULL);
    register_listings_init(cluster);
    sim_cuts_init(cluster);
    prng->state = ~cluster->options.seed;
    if (!(prng_chance(prng, 333333) && !cluster->options.scripted) && !cluster->options.registers &&
        !cluster->options.register_listings && !cluster->options.queries &&
        !cluster->options.transactions && !cluster->options.cuts)
        return;
    cluster->register_checker.enabled = true;
    config->register_deltas_always = cluster->options.deltas;
    registers_watch_routing(cluster);
    for (unsigned i = 0; i < REGISTER_CLIENTS; i++)
        bytes_store64(registers->clients[i].last_id.bytes + 8, prng_next(prng));
    registers->style = (struct registers_style){.keys = 1 + cluster->options.register_followers,
                                                .stray_per_million = 500000,
                                                .rival_per_million = 1000000};
    if (cluster->options.scripted)
        return;
    draw_style(cluster, &registers->style);
    config->register_receipts_max = one_of(prng, 0, 0, 1 + (uint32_t)prng_below(prng, 2));
    config->register_epoch_versions = one_of(prng, 0, 0, one_of(prng, 1, 8, 64));
    registers->clients[0].clock_ms = -(int64_t)one_of(prng, 0, 100, 2 * config->purge_delay_ms);
    registers->clients[1].clock_ms = one_of(prng, 0, 0, 100);
    if (prng_chance(prng, 500000)) /* then the clocks stay within the registers' limit */
        cluster->faults.skew_ms_max = config->purge_delay_ms / 4;
}

/* A client's ids grow. After `stale` it uses a new caller until its clock has caught up. */
static struct request_id draw_id(struct sim_cluster *cluster, struct register_client *client,
                                 unsigned key)
{
    const uint64_t clock_ms = driver_wall_ms(&cluster->driver) + (uint64_t)client->clock_ms;
    struct request_id id = client->last_id;

    if (client->seen[key].after_ms >= clock_ms) {
        bytes_store64(id.bytes + 8, prng_next(&cluster->registers.prng));
        request_id_stamp(&id, ++client->seen[key].after_ms);
        return id;
    }
    bytes_store_big64(id.bytes, MAX(clock_ms << 16, bytes_load_big64(id.bytes) + 1));
    client->last_id = id;
    return id;
}

struct register_order registers_order(struct sim_cluster *cluster, unsigned client, unsigned key,
                                      enum rpc_method method)
{
    const int64_t serial = cluster->register_checker.keys[key].history.count + 1;

    return (struct register_order){
        .client = client,
        .key = key,
        .timeout_ms = 2000,
        .op = {.caller = client,
               .method = method,
               .amount = 1,
               .min = INT64_MIN,
               .max = INT64_MAX,
               .value.number = serial * VALUE_STEP,
               .has_id = method != RPC_REGISTER_GET,
               .id = draw_id(cluster, &cluster->registers.clients[client], key)}};
}

unsigned registers_draw_node(struct sim_cluster *cluster, unsigned key)
{
    struct registers *registers = &cluster->registers;
    const unsigned first = register_owner(cluster, key, 0), targets = cluster->workload.targets;

    if (targets >> first & 1 && !prng_chance(&registers->prng, registers->style.stray_per_million))
        return first;
    return driver_pick(&registers->prng, targets);
}

/* Where plain keys rest, registers are written, then mostly deleted, then only read until they can
 * be purged. */
static enum rpc_method draw_method(struct sim_cluster *cluster, unsigned key)
{
    static const enum rpc_method writes[] = {
        RPC_REGISTER_PUT,   RPC_REGISTER_PUT,    RPC_REGISTER_PUT,
        RPC_REGISTER_ADD,   RPC_REGISTER_ADD,    RPC_REGISTER_ADD,
        RPC_REGISTER_TOUCH, RPC_REGISTER_DELETE, RPC_REGISTER_DELETE};
    const uint64_t phase = (cluster->heap.now_us / PHASE_US + key * UINT64_C(5)) % PHASES;
    struct prng *prng = &cluster->registers.prng;

    if (cluster->workload.style.rests && phase >= 3)
        return phase == 3 ? RPC_REGISTER_DELETE : RPC_REGISTER_GET;
    if (prng_chance(prng, cluster->registers.style.get_per_million))
        return RPC_REGISTER_GET;
    return writes[prng_below(prng, ARRAY_SIZE(writes))];
}

static void draw_condition(struct prng *prng, uint64_t seen, struct history_op *op)
{
    static const enum history_condition conditions[] = {HISTORY_ALWAYS,    HISTORY_ALWAYS,
                                                        HISTORY_IF_ABSENT, HISTORY_IF_EXISTS,
                                                        HISTORY_IF_MATCH,  HISTORY_IF_MATCH};

    op->condition = conditions[prng_below(prng, ARRAY_SIZE(conditions))];
    op->match = op->condition == HISTORY_IF_MATCH ? seen : 0;
    if (op->condition == HISTORY_IF_ABSENT &&
        (op->method == RPC_REGISTER_DELETE || op->method == RPC_REGISTER_TOUCH))
        op->condition = HISTORY_ALWAYS;
}

static void draw_amount(struct prng *prng, int64_t seen, struct history_op *op)
{
    op->amount =
        prng_chance(prng, 20000) ? INT64_MAX - VALUE_STEP : (int64_t)prng_below(prng, 9) - 3;
    if (seen > INT64_MAX / 2)
        return;
    if (prng_chance(prng, 200000))
        op->min = seen - 1;
    if (prng_chance(prng, 200000))
        op->max = seen + 3;
}

/* The exporting cluster has gone on writing, for up to a month of epochs. */
void registers_as_import(struct sim_cluster *cluster, uint64_t version, struct history_op *op)
{
    struct prng *prng = &cluster->registers.prng;
    const uint64_t wall_ms = driver_wall_ms(&cluster->driver);
    const bool is_ahead = version / 1000 + 1 >= wall_ms - MONTH_EPOCHS * UINT64_C(60000);

    op->after_version = register_import_floor(version, wall_ms);
    op->rival_version =
        version + one_of(prng, 1, 100, 1000000) +
        (is_ahead ? 0 : one_of(prng, 0, 1, MONTH_EPOCHS) * (uint64_t)REGISTER_EPOCH_VERSIONS);
}

/* Only a put overwrites. A file comes from this cluster, or from an older one. */
static void draw_import(struct sim_cluster *cluster, uint64_t seen, struct history_op *op)
{
    struct prng *prng = &cluster->registers.prng;
    const bool overwrites = op->method == RPC_REGISTER_PUT && prng_chance(prng, 500000);

    op->condition = overwrites ? HISTORY_ALWAYS : HISTORY_IF_MATCH;
    op->match = 0;
    if (op->method == RPC_REGISTER_PUT)
        op->ttl_ms = one_of(prng, 0, 30, 300);
    registers_as_import(cluster, prng_chance(prng, 500000) ? seen + 1 : prng_next(prng) >> 22, op);
}

static void draw_write(struct sim_cluster *cluster, struct register_order *order)
{
    const struct registers_style *style = &cluster->registers.style;
    const struct register_client *client = &cluster->registers.clients[order->client];
    struct prng *prng = &cluster->registers.prng;
    struct history_op *op = &order->op;

    draw_condition(prng, client->seen[order->key].version, op);
    op->has_id = !prng_chance(prng, style->bare_per_million);
    order->retries = op->has_id ? one_of(prng, 1, 4, 8) : 0;
    if (op->method != RPC_REGISTER_DELETE && prng_chance(prng, style->ttl_per_million))
        op->ttl_ms = one_of(prng, 1, 30, one_of(prng, 300, 300, 2000));
    if (op->method == RPC_REGISTER_ADD)
        draw_amount(prng, client->seen[order->key].number, op);
    op->value.is_text = op->method == RPC_REGISTER_PUT && prng_chance(prng, 150000);
    if (cluster->options.queries && op->method == RPC_REGISTER_PUT && prng_chance(prng, 800000)) {
        op->value.is_text = true;
        op->value.number += document_draw(prng, order->key == 0);
    }
    if (!style->imports || (op->method != RPC_REGISTER_PUT && op->method != RPC_REGISTER_DELETE))
        return;
    if (prng_chance(prng, 50000))
        draw_import(cluster, client->seen[order->key].version, op);
    else if (prng_chance(prng, 30000))
        op->after_version = client->seen[order->key].version + one_of(prng, 0, 100, 1U << 25);
}

static void draw_request(struct sim_cluster *cluster, unsigned client, unsigned key,
                         enum rpc_method method, struct register_order *ret_order)
{
    uint32_t timeout_ms;

    *ret_order = registers_order(cluster, client, key, method);
    ret_order->node = registers_draw_node(cluster, key);
    timeout_ms = one_of(&cluster->registers.prng, 200, 500, 2000);
    ret_order->timeout_ms = MIN(timeout_ms, cluster->workload.style.timeout_ms_max);
    ret_order->timeout_ms = MAX(ret_order->timeout_ms, cluster->workload.regions.timeout_ms_min);
    /* Transactions wait for each other, and between regions for seconds, but none may starve. */
    if (cluster->options.transactions && cluster->workload.faultless)
        ret_order->timeout_ms *= 4;
    else if (cluster->options.transactions && cluster->regions.founded > 0)
        ret_order->timeout_ms *= 2;
    if (method != RPC_REGISTER_GET)
        draw_write(cluster, ret_order);
}

void registers_draw_for(struct sim_cluster *cluster, unsigned client, unsigned key,
                        struct register_order *ret_order)
{
    draw_request(cluster, client, key, draw_method(cluster, key), ret_order);
}

void registers_draw(struct sim_cluster *cluster, unsigned client, unsigned key,
                    struct register_order *ret_order)
{
    if (key < REGISTER_KEYS) {
        draw_request(cluster, client, key, RPC_REGISTER_PUT, ret_order);
        return;
    }
    key = (unsigned)prng_below(&cluster->registers.prng, cluster->registers.style.keys);
    registers_draw_for(cluster, client, key, ret_order);
}
