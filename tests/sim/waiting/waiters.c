/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/wire/message.h"
#include "tests/sim/world/cluster.h"

enum {
    GRACE_US = 1020000, /* past its timeout, for an answer */
    PROBE_US = 400000,
    PAUSE_US_MAX = 100000,
    END_US = 8000000, /* enough for the checker to notice a miss */
};

static uint64_t draw_below(struct sim_cluster *cluster, uint64_t limit)
{
    return prng_below(&cluster->waiters.prng, limit);
}

void waiters_init(struct sim_cluster *cluster)
{
    struct waiters *waiters = &cluster->waiters;
    const struct cluster_options *options = &cluster->options;

    waiters->prng.state = options->seed ^ UINT64_C(0x7761697400000000);
    waiters->enabled = options->waiters ||
                       (draw_below(cluster, 4) == 0 && !options->scripted && !options->no_waiters);
    waiters->lose_notices = waiters->enabled && draw_below(cluster, 4) == 0;
}

void waiters_fini(struct waiters *waiters)
{
    for (unsigned i = 0; i < WAITERS; i++)
        buffer_fini(&waiters->at[i].input);
    map_free_values(&waiters->contents);
}

bool waiters_lose(const struct waiters *waiters, struct bytes frame)
{
    struct message message;

    return waiters->lose_notices && message_decode(frame, &message) &&
           message.kind == MESSAGE_CHANGED;
}

/* The event is dropped if the waiter has sent another request by then. */
static void plan(struct sim_cluster *cluster, const struct sim_waiter *waiter,
                 enum waiters_event kind, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us, CLUSTER_WAITERS_KIND + kind,
                 WAITERS_ENDPOINT, (uint64_t)(waiter - cluster->waiters.at) << 32 | waiter->serial);
}

/* A request that must succeed gets as much time as those of the other clients. */
static uint32_t timeout_ms_of(const struct sim_cluster *cluster)
{
    return cluster->checker.all_up ? cluster->workload.style.timeout_ms_max : WAITER_TIMEOUT_MS;
}

static void send_request(struct sim_cluster *cluster, const struct sim_waiter *waiter, bool probe)
{
    CLEANUP(buffer_fini) struct buffer message = {0};
    const bool on_register = waiter->target == WAITER_REGISTER;
    const unsigned name = on_register ? register_names[waiter->key] : waiter->key;
    struct rpc_request request = {
        .id = 2 * waiter->serial + probe,
        .method = on_register ? RPC_REGISTER_GET : RPC_GET,
        .bucket = ledger_bucket(name),
        .key = ledger_key_bytes(name),
        .options = {.set = RPC_OPTION_TIMEOUT_MS | RPC_OPTION_WAIT_MS | RPC_OPTION_VERSION,
                    .timeout_ms = timeout_ms_of(cluster),
                    .wait_ms = probe ? 0 : waiter->wait_ms,
                    .version = waiter->version,
                    .lww = true}};

    if (waiter->target == WAITER_TYPED) {
        request.bucket = bytes_of_string(types_bucket);
        request.key = types_key_name(waiter->key);
    } else if (!on_register && ledger_class(name) == KEY_LWW) {
        request.options.set |= RPC_OPTION_LWW;
    }
    rpc_request_encode(&request, &message);
    network_write(&cluster->network, waiter->stream, WAITERS_ENDPOINT, buffer_bytes(&message));
}

static void hang_up(struct sim_cluster *cluster, struct sim_waiter *waiter)
{
    if (waiter->stream != 0)
        network_close(&cluster->network, waiter->stream, WAITERS_ENDPOINT);
    waiter->stream = 0;
    buffer_clear(&waiter->input);
}

static void rest(struct sim_cluster *cluster, struct sim_waiter *waiter)
{
    waiter->waits = false;
    waiter->serial++;
    if (cluster->waiters.drawing)
        plan(cluster, waiter, WAITERS_NEXT, draw_below(cluster, PAUSE_US_MAX));
}

void waiters_issue(struct sim_cluster *cluster, unsigned index, unsigned node, uint32_t wait_ms)
{
    struct sim_waiter *waiter = &cluster->waiters.at[index];

    if (waiter->stream == 0 || waiter->node != node) {
        hang_up(cluster, waiter);
        waiter->stream =
            driver_connect(&cluster->driver, WAITERS_ENDPOINT, node,
                           (unsigned)draw_below(cluster, cluster->driver.machines[node].loops));
    }
    waiter->node = node;
    waiter->serial++;
    waiter->waits = true;
    waiter->probes = false;
    waiter->wait_ms = wait_ms;
    waiter->sent_us = cluster->heap.now_us;
    waiter->differs_us = waiter->answered_us = 0;
    send_request(cluster, waiter, false);
    plan(cluster, waiter, WAITERS_LATE,
         (wait_ms + timeout_ms_of(cluster)) * UINT64_C(1000) + GRACE_US);
    if (cluster->waiters.drawing)
        plan(cluster, waiter, WAITERS_PROBE, PROBE_US);
}

static void draw_target(struct sim_cluster *cluster, struct sim_waiter *waiter)
{
    const struct types_style *types = &cluster->types.style;

    waiter->target = (enum waiter_target)draw_below(cluster, 3);
    waiter->version = 0;
    if (waiter->target == WAITER_TYPED && cluster->types_checker.enabled) {
        waiter->key = (types->first_key + (unsigned)draw_below(cluster, types->keys)) % TYPES_KEYS;
    } else if (waiter->target == WAITER_REGISTER && cluster->register_checker.enabled) {
        waiter->key = (unsigned)draw_below(cluster, cluster->registers.style.keys);
    } else {
        waiter->target = WAITER_PLAIN;
        waiter->key = (unsigned)draw_below(cluster, LEDGER_KEYS);
    }
}

static void draw_request(struct sim_cluster *cluster, unsigned index)
{
    static const uint32_t waits_ms[] = {0, 30, 700, 60000, 60000, 60000};
    struct sim_waiter *waiter = &cluster->waiters.at[index];
    const unsigned targets = cluster->workload.targets;
    unsigned node = waiter->node;

    if (waiter->sent_us == 0 || draw_below(cluster, 10) == 0)
        draw_target(cluster, waiter);
    if (!waiter->answered_us || !(targets >> node & 1) || draw_below(cluster, 4) == 0)
        node = driver_pick(&cluster->waiters.prng, targets);
    waiters_issue(cluster, index, node, waits_ms[draw_below(cluster, ARRAY_SIZE(waits_ms))]);
}

void waiters_start(struct sim_cluster *cluster)
{
    cluster->waiters.drawing = cluster->waiters.enabled;
    for (unsigned i = 0; i < WAITERS; i++)
        rest(cluster, &cluster->waiters.at[i]);
}

/* Probes repair what they read, so they are sent only while the checker judges them. */
static void on_probe(struct sim_cluster *cluster, struct sim_waiter *waiter)
{
    const bool settled = cluster->waiters.settled;

    if (!settled && draw_below(cluster, 100) == 0) {
        hang_up(cluster, waiter);
        rest(cluster, waiter);
        return;
    }
    if (!waiter->probes && (settled || cluster->workload.faultless)) {
        waiter->probes = true;
        waiter->probed_us = cluster->heap.now_us;
        send_request(cluster, waiter, true);
    }
    plan(cluster, waiter, WAITERS_PROBE, PROBE_US);
}

void waiters_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    const unsigned kind = event->kind - CLUSTER_WAITERS_KIND;
    const unsigned index = (unsigned)(event->number >> 32);
    struct sim_waiter *waiter = &cluster->waiters.at[index];

    if ((uint32_t)event->number != waiter->serial)
        return;
    if (kind == WAITERS_NEXT && cluster->waiters.drawing) {
        draw_request(cluster, index);
    } else if (kind == WAITERS_PROBE) {
        on_probe(cluster, waiter);
    } else if (kind == WAITERS_LATE) {
        if (waiter_undisturbed(cluster, waiter))
            waiters_broken(cluster, waiter, "a request is not answered in time");
        hang_up(cluster, waiter);
        rest(cluster, waiter);
    }
}

static void take_answers(struct sim_cluster *cluster, struct sim_waiter *waiter)
{
    size_t size;

    while (waiter->input.size > 0 &&
           message_size(buffer_bytes(&waiter->input), &scan_answer, &size, NULL) == 0) {
        struct rpc_response response;

        if (rpc_response_decode(bytes_of(waiter->input.data, size), &response) != 0) {
            waiters_broken(cluster, waiter, "an answer is malformed");
        } else if (waiter->waits && response.id / 2 == waiter->serial) {
            waiters_judge(cluster, waiter, &response);
            waiter->probes = false;
            if (response.id % 2 == 0)
                rest(cluster, waiter);
        }
        buffer_consume(&waiter->input, size);
    }
}

void waiters_network(struct sim_cluster *cluster, const struct network_event *event)
{
    for (unsigned i = 0; i < WAITERS && event->kind != NETWORK_CONNECTED; i++) {
        struct sim_waiter *waiter = &cluster->waiters.at[i];

        if (waiter->stream != event->stream)
            continue;
        if (event->kind == NETWORK_BYTES) {
            buffer_append(&waiter->input, event->bytes.data, event->bytes.size);
            take_answers(cluster, waiter);
            continue;
        }
        hang_up(cluster, waiter);
        if (waiter->waits)
            rest(cluster, waiter);
    }
}

static bool any_in_doubt(const struct waiters *waiters, uint64_t since_us)
{
    for (const struct sim_waiter *waiter = waiters->at; waiter < waiters->at + WAITERS; waiter++)
        if (waiter->waits && (waiter->probed_us < since_us || waiter->probes || waiter->differs_us))
            return true;
    return false;
}

bool waiters_end(struct sim_cluster *cluster)
{
    struct waiters *waiters = &cluster->waiters;
    const uint64_t since_us = cluster->heap.now_us;

    waiters->drawing = false;
    waiters->settled = true;
    while (any_in_doubt(waiters, since_us) && cluster->heap.now_us < since_us + END_US)
        if (!cluster_run(cluster, MAX(heap_next_us(&cluster->heap), cluster->heap.now_us + 1)))
            return false;
    for (unsigned i = 0; i < WAITERS; i++) {
        hang_up(cluster, &waiters->at[i]);
        rest(cluster, &waiters->at[i]);
    }
    return true;
}
