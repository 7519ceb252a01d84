/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/base/memory.h"
#include "proto/msgpack/tree.h"
#include "tests/sim/world/cluster.h"

enum {
    GRACE_US = 1020000, /* past its timeout, for an answer */
    SLOW_BEAT_US = 200000,
    SOON_US = 2000,
    AGAIN_US_MAX = 100000,
    HELD_US_MAX = 4000000,
};

struct held_attempt {
    unsigned key;
    size_t size;
    uint8_t bytes[];
};

static struct history_op *op_of(struct sim_cluster *cluster, const struct register_client *client)
{
    return &cluster->register_checker.keys[client->key].history.ops[client->op];
}

static uint64_t draw_below(struct sim_cluster *cluster, uint64_t limit)
{
    return prng_below(&cluster->registers.prng, limit);
}

static bool draw_chance(struct sim_cluster *cluster, uint32_t per_million)
{
    return prng_chance(&cluster->registers.prng, per_million);
}

/* The event is dropped if the client has made another attempt by then. */
static void plan(struct sim_cluster *cluster, const struct register_client *client,
                 enum registers_event kind, uint64_t after_us)
{
    heap_push_at(&cluster->heap, cluster->heap.now_us + 1 + after_us, CLUSTER_REGISTERS_KIND + kind,
                 REGISTERS_ENDPOINT,
                 (uint64_t)(client - cluster->registers.clients) << 32 | client->attempt);
}

static void rest(struct sim_cluster *cluster, struct register_client *client)
{
    const bool slow = cluster->workload.slow && !cluster->options.transactions;
    const uint64_t beat_us = MAX(cluster->registers.style.beat_us, slow ? SLOW_BEAT_US : 0U);
    uint64_t pause_us = draw_below(cluster, SOON_US);

    client->attempt++;
    if (!cluster->registers.drawing)
        return;
    if (draw_chance(cluster, 700000))
        pause_us += beat_us - cluster->heap.now_us % MAX(beat_us, UINT64_C(1));
    plan(cluster, client, REGISTERS_NEXT, pause_us);
}

void registers_start(struct sim_cluster *cluster)
{
    cluster->registers.drawing = cluster->register_checker.enabled;
    for (unsigned i = 0; i < REGISTER_CLIENTS; i++)
        if (!cluster->registers.clients[i].busy)
            rest(cluster, &cluster->registers.clients[i]);
    register_listings_begin_after_pause(cluster);
    sim_cuts_start(cluster);
}

void registers_stop(struct sim_cluster *cluster)
{
    cluster->registers.drawing = false;
}

bool registers_idle(const struct registers *registers)
{
    for (unsigned i = 0; i < REGISTER_CLIENTS; i++)
        if (registers->clients[i].busy)
            return false;
    return registers->held == 0 && !registers->lister.busy;
}

/* --- attempts ------------------------------------------------------------------------------- */

static void set_options(const struct history_op *op, struct rpc_options *options)
{
    static const uint64_t conditions[] = {0, RPC_OPTION_IF_ABSENT, RPC_OPTION_IF_EXISTS,
                                          RPC_OPTION_IF_MATCH};

    options->request_id = op->id;
    options->retry = options->if_absent = options->if_exists = true;
    options->if_match = op->match;
    options->ttl_ms = op->ttl_ms;
    options->after_version = op->after_version;
    options->min = op->min;
    options->max = op->max;
    options->set = RPC_OPTION_TIMEOUT_MS | conditions[op->condition];
    options->set |= op->has_id ? RPC_OPTION_REQUEST_ID : 0;
    options->set |= op->attempts > 1 ? RPC_OPTION_RETRY : 0;
    options->set |= op->ttl_ms > 0 || op->method == RPC_REGISTER_TOUCH ? RPC_OPTION_TTL_MS : 0;
    options->set |= op->after_version > 0 ? RPC_OPTION_AFTER_VERSION : 0;
    options->set |= op->min != INT64_MIN ? RPC_OPTION_MIN : 0;
    options->set |= op->max != INT64_MAX ? RPC_OPTION_MAX : 0;
}

static void encode_attempt(struct sim_cluster *cluster, struct register_client *client,
                           struct buffer *message)
{
    CLEANUP(buffer_fini) struct buffer value = {0};
    struct history_op *op = op_of(cluster, client);
    const unsigned name = register_names[client->key];
    struct rpc_request request = {.id = ++client->attempt,
                                  .method = op->method,
                                  .bucket = ledger_bucket(name),
                                  .key = ledger_key_bytes(name),
                                  .amount = op->amount,
                                  .options.timeout_ms = client->timeout_ms};

    op->attempts++;
    history_value_encode(op->value, &value);
    request.value = buffer_bytes(&value);
    set_options(op, &request.options);
    client->batch.keys = 0;
    if (op->transaction > 0)
        transactions_encode(cluster, op->transaction, &request, message);
    else if (cluster->workload.style.batches && cluster->registers.drawing &&
             op->method <= RPC_REGISTER_DELETE && draw_chance(cluster, 500000))
        workload_encode_batch(&cluster->registers.prng, &request, &client->batch, message);
    else
        rpc_request_encode(&request, message);
}

static network_stream connect_to(struct sim_cluster *cluster, unsigned node)
{
    return driver_connect(&cluster->driver, REGISTERS_ENDPOINT, node,
                          (unsigned)draw_below(cluster, cluster->driver.machines[node].loops));
}

/* A connection with an unanswered attempt is mostly left open, so that the node goes on. */
static void leave(struct sim_cluster *cluster, struct register_client *client)
{
    if (client->stream != 0 && (!client->waits || draw_chance(cluster, 200000)))
        network_close(&cluster->network, client->stream, REGISTERS_ENDPOINT);
    client->stream = 0;
    client->waits = false;
}

static void hold_attempt(struct sim_cluster *cluster, struct register_client *client)
{
    CLEANUP(buffer_fini) struct buffer message = {0};
    const uint64_t us_max = HELD_US_MAX >> (draw_below(cluster, 3) * 6);
    struct held_attempt *held;

    encode_attempt(cluster, client, &message);
    held = mem_alloc(sizeof(*held) + message.size);
    *held = (struct held_attempt){.key = client->key, .size = message.size};
    memcpy(held->bytes, message.data, message.size);
    cluster->registers.held++;
    heap_push(&cluster->heap,
              (struct heap_event){.at_us = cluster->heap.now_us + draw_below(cluster, us_max),
                                  .kind = CLUSTER_REGISTERS_KIND + REGISTERS_HELD,
                                  .node = REGISTERS_ENDPOINT,
                                  .data = held});
}

static void release_attempt(struct sim_cluster *cluster, struct held_attempt *held)
{
    network_write(&cluster->network, connect_to(cluster, registers_draw_node(cluster, held->key)),
                  REGISTERS_ENDPOINT, bytes_of(held->bytes, held->size));
    cluster->registers.held--;
    mem_free(held);
}

static void transmit(struct sim_cluster *cluster, struct register_client *client, unsigned node)
{
    const struct registers_style *style = &cluster->registers.style;
    CLEANUP(buffer_fini) struct buffer message = {0};

    if (client->retries > 0 && draw_chance(cluster, style->held_per_million))
        hold_attempt(cluster, client);
    if (client->stream == 0 || client->waits || client->node != node) {
        leave(cluster, client);
        client->stream = connect_to(cluster, node);
    }
    encode_attempt(cluster, client, &message);
    network_write(&cluster->network, client->stream, REGISTERS_ENDPOINT, buffer_bytes(&message));
    client->node = node;
    client->busy = client->waits = true;
    client->sent_us = cluster->heap.now_us;
    plan(cluster, client, REGISTERS_LATE, client->timeout_ms * UINT64_C(1000) + GRACE_US);
    if (client->retries > 0 && draw_chance(cluster, style->hasty_per_million))
        plan(cluster, client, REGISTERS_NEXT, draw_below(cluster, 2 * SOON_US));
}

void registers_send(struct sim_cluster *cluster, const struct register_order *order, unsigned op)
{
    struct register_client *client = &cluster->registers.clients[order->client];

    assert(!client->busy);
    client->key = order->key;
    client->op = op;
    client->retries = order->retries;
    client->timeout_ms = order->timeout_ms;
    transmit(cluster, client, order->node);
}

void registers_issue(struct sim_cluster *cluster, const struct register_order *order)
{
    registers_send(cluster, order, register_checker_begin(cluster, order->key, &order->op));
}

void registers_repeat(struct sim_cluster *cluster, unsigned client, unsigned node)
{
    const struct history_op *op = op_of(cluster, &cluster->registers.clients[client]);

    assert(op->outcome == HISTORY_UNKNOWN || op->transaction > 0);
    transmit(cluster, &cluster->registers.clients[client], node);
}

const struct history_op *registers_await(struct sim_cluster *cluster, unsigned client)
{
    while (cluster->registers.clients[client].busy)
        if (!cluster_run(cluster, heap_next_us(&cluster->heap)))
            return NULL;
    return op_of(cluster, &cluster->registers.clients[client]);
}

/* --- answers -------------------------------------------------------------------------------- */

static void finish(struct sim_cluster *cluster, struct register_client *client)
{
    client->busy = false;
    rest(cluster, client);
}

void registers_abandon(struct sim_cluster *cluster, unsigned client)
{
    cluster->registers.clients[client].stream = 0;
    finish(cluster, &cluster->registers.clients[client]);
}

/* The write may or may not have happened: it is repeated, or left so. */
static void doubt(struct sim_cluster *cluster, struct register_client *client)
{
    if (client->retries == 0) {
        finish(cluster, client);
        return;
    }
    client->attempt++;
    plan(cluster, client, REGISTERS_NEXT, draw_below(cluster, AGAIN_US_MAX));
}

static uint64_t number_in(const msgpack_object *map, const char *name)
{
    uint64_t number;

    return unpack_uint(unpack_find(map, name), UINT64_MAX, &number) ? number : 0;
}

bool registers_read_result(const msgpack_object *result, enum rpc_method method,
                           struct register_answer *answer)
{
    const msgpack_object *value = unpack_find(result, "value");
    struct bytes bytes;

    answer->outcome = HISTORY_DONE;
    answer->version = number_in(result, "version");
    answer->expires_ms = number_in(result, "expires_ms");
    if (method == RPC_REGISTER_GET && answer->version == 0)
        return value && value->type == MSGPACK_OBJECT_NIL;
    if (method == RPC_REGISTER_GET)
        return unpack_bytes(value, &bytes) && history_value_decode(bytes, &answer->value);
    if (method == RPC_REGISTER_ADD && value)
        answer->value.number = value->via.i64;
    return answer->version > 0;
}

bool registers_read_error(const msgpack_object *details, const struct rpc_response *response,
                          const struct history_op *op, struct register_answer *answer)
{
    const msgpack_object *may_apply = unpack_find(details, "may_apply");
    const bool is_final =
        op->method == RPC_REGISTER_GET ||
        (may_apply && !may_apply->via.boolean && (op->attempts == 1 || op->transaction > 0));

    answer->message = response->message;
    answer->error = rpc_error_of(response->code);
    answer->after_ms = number_in(details, "after_ms");
    answer->outcome = is_final ? HISTORY_REFUSED : HISTORY_UNKNOWN;
    if (answer->error == RPC_CONFLICT) {
        answer->outcome = HISTORY_CONFLICT;
        answer->version = number_in(details, "version");
    }
    if (answer->error == RPC_BAD_REQUEST &&
        !memmem(response->message.data, response->message.size, "ahead", strlen("ahead")))
        answer->outcome = HISTORY_NO_SUM;
    return op->method == RPC_REGISTER_GET || may_apply;
}

/* Tells the checker. False: the answer is malformed. */
static bool take_answer(struct sim_cluster *cluster, struct register_client *client,
                        const struct rpc_response *response, const msgpack_object *result,
                        struct register_answer *ret_answer)
{
    const struct history_op *op = op_of(cluster, client);

    if (op->transaction > 0)
        return transactions_take_answer(cluster, op->transaction, response, result, ret_answer);
    *ret_answer = (struct register_answer){.value = op->value};
    if (response->failed ? !registers_read_error(result, response, op, ret_answer)
                         : !registers_read_result(result, op->method, ret_answer))
        return false;
    register_checker_answered(cluster, client->key, client->op, ret_answer);
    if (ret_answer->outcome == HISTORY_DONE || ret_answer->outcome == HISTORY_CONFLICT)
        client->seen[client->key].version = ret_answer->version;
    if (ret_answer->outcome == HISTORY_DONE)
        client->seen[client->key].number = ret_answer->value.number;
    return true;
}

static void on_answer(struct sim_cluster *cluster, struct register_client *client,
                      struct bytes message)
{
    CLEANUP(unpacked_fini) struct unpacked result = {0};
    const struct history_op *op = op_of(cluster, client);
    struct register_answer answer;
    struct rpc_response response = {0};
    const bool fits =
        rpc_response_decode(message, &response) == 0 &&
        (client->batch.keys == 0 || workload_open_batch(&client->batch, op->method, &response)) &&
        unpack_part(&result, response.result) &&
        take_answer(cluster, client, &response, &result.root, &answer);

    if (!fits) {
        register_broken(cluster, client->key, "node %u gives a malformed answer: %.*s",
                        client->node, (int)response.message.size,
                        (const char *)response.message.data);
        return;
    }
    client->waits = false;
    if (answer.after_ms > 0 || answer.error == RPC_BAD_REQUEST) /* its id may be ahead */
        client->seen[client->key].after_ms = answer.after_ms;
    if (answer.outcome == HISTORY_UNKNOWN && answer.after_ms == 0)
        doubt(cluster, client);
    else
        finish(cluster, client);
}

void registers_network(struct sim_cluster *cluster, const struct network_event *event)
{
    struct register_client *client = cluster->registers.clients;

    if (event->kind == NETWORK_CONNECTED || sim_cuts_network(cluster, event))
        return;
    if (event->stream == cluster->registers.lister.stream) {
        register_listings_network(cluster, event);
        return;
    }
    while (client->stream != event->stream) {
        if (++client < cluster->registers.clients + REGISTER_CLIENTS)
            continue;
        network_close(&cluster->network, event->stream, REGISTERS_ENDPOINT);
        return; /* an attempt that was given up */
    }
    if (event->kind == NETWORK_BYTES) {
        on_answer(cluster, client, event->bytes);
        return;
    }
    if (client->waits)
        doubt(cluster, client);
    leave(cluster, client);
}

static void on_late(struct sim_cluster *cluster, struct register_client *client)
{
    const struct machine *machine = &cluster->driver.machines[client->node];

    if (machine->running && machine->started_us <= client->sent_us &&
        machine->disturbed_us <= client->sent_us)
        register_broken(cluster, client->key, "node %u has not answered a request of %u ms",
                        client->node, client->timeout_ms);
    leave(cluster, client);
    doubt(cluster, client);
}

static void begin(struct sim_cluster *cluster, unsigned client, unsigned key)
{
    struct register_order order;

    if (!cluster->registers.drawing ||
        (key == REGISTER_KEYS && transactions_draw_and_issue(cluster, client)))
        return;
    registers_draw(cluster, client, key, &order);
    registers_issue(cluster, &order);
}

void registers_event(struct sim_cluster *cluster, const struct heap_event *event)
{
    const unsigned kind = event->kind - CLUSTER_REGISTERS_KIND;
    const unsigned index = (unsigned)(event->number >> 32);
    struct register_client *client = &cluster->registers.clients[index];

    if (kind == REGISTERS_FRAME) {
        registers_deliver(cluster, event);
    } else if (kind == REGISTERS_CUTS) {
        sim_cuts_event(cluster, event);
    } else if (kind == REGISTERS_LISTER) {
        register_listings_event(cluster, event);
    } else if (kind == REGISTERS_HELD) {
        release_attempt(cluster, event->data);
    } else if ((uint32_t)event->number != client->attempt) {
        return;
    } else if (kind == REGISTERS_LATE) {
        on_late(cluster, client);
    } else if (client->busy) {
        client->retries--;
        transmit(cluster, client, driver_pick(&cluster->registers.prng, cluster->workload.targets));
    } else {
        begin(cluster, index, REGISTER_KEYS);
    }
}

void registers_notice_stored(struct sim_cluster *cluster)
{
    if (draw_chance(cluster, cluster->registers.style.strike_per_million))
        faults_hasten(&cluster->faults);
}

void registers_notice_purged(struct sim_cluster *cluster, unsigned key)
{
    const unsigned index = (unsigned)draw_below(cluster, REGISTER_CLIENTS);

    if (!cluster->registers.clients[index].busy && draw_chance(cluster, 200000))
        begin(cluster, index, key);
}

void registers_notice_stranded(struct sim_cluster *cluster, unsigned node)
{
    const unsigned others = cluster->workload.targets & ~(1U << node);

    register_listings_begin(cluster);
    for (unsigned i = 0; i < REGISTER_CLIENTS && others && cluster->registers.drawing; i++) {
        struct register_order order;

        if (cluster->registers.clients[i].busy)
            continue;
        order = registers_order(cluster, i, i % cluster->registers.style.keys, RPC_REGISTER_GET);
        order.node = driver_pick(&cluster->registers.prng, others);
        registers_issue(cluster, &order);
    }
}
