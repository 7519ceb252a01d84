/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/overload/load.h"

#include "proto/base/memory.h"
#include "proto/model/typed.h"
#include "proto/wire/message.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    CLIENTS = DRIVER_ENDPOINTS, /* the endpoint of all clients */
    BEAT = DRIVER_KIND_END,
    SERVE, /* a node has time for the next arrival */
    BEAT_US = 5000,
    VALUE_SIZE = 500,
    HOT_VALUE_SIZE = 32 << 10,
    LINK_BYTES_PER_S = 50000,
    /* What a slow processor needs. A step is also what it takes to read and refuse a request. */
    STEP_US = 25,
    FRAME_US = 500,
    RECORD_US = 1000,
    RECORD_BYTES_PER_US = 4,
    SHARE_US = 20000,
};

void load_expect(struct load *load, bool truth, const char *format, ...)
{
    va_list arguments;

    if (truth || load->failed)
        return;
    load->failed = true;
    printf("BROKEN PROMISE at %.3f s: ", (double)load->heap.now_us / 1e6);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    printf("\n");
}

/* --- the nodes --- */

static void spend(struct load *load, unsigned node, uint64_t us)
{
    if (load->bottleneck == BY_PROCESSOR)
        load->nodes[node].busy_until_us =
            MAX(load->nodes[node].busy_until_us, load->heap.now_us) + us;
}

static bool on_frame(void *context, unsigned from, unsigned to, network_stream stream,
                     struct bytes content)
{
    struct load *load = context;
    struct message message;

    (void)to;
    (void)stream;
    spend(load, from, FRAME_US);
    if (message_decode(content, &message) && message.kind == MESSAGE_READ)
        checker_note_work(load, message.key);
    return true;
}

static void on_stored(void *context, unsigned machine, const struct store_record *record,
                      uint64_t write)
{
    struct load *load = context;

    (void)write;
    spend(load, machine, RECORD_US + record->object.size / RECORD_BYTES_PER_US);
    checker_note_work(load, record->key.key);
}

static void on_step(void *context, const struct driver_part *part)
{
    spend(context, part->machine->index, STEP_US);
}

static void on_broken(void *context, const char *format, ...)
{
    char text[1024];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    load_expect(context, false, "%s", text);
}

/* The driver needs the next six hooks, but no check here does. */
static void on_written(void *context, unsigned machine, unsigned loop, uint64_t change,
                       struct bytes bytes)
{
    (void)context, (void)machine, (void)loop, (void)change, (void)bytes;
}

static void on_synced(void *context, unsigned machine, unsigned loop, uint64_t change)
{
    (void)context, (void)machine, (void)loop, (void)change;
}

static void on_appended(void *context, const struct driver_part *part,
                        const struct driver_write *write)
{
    (void)context, (void)part, (void)write;
}

static void on_controlled(void *context, const struct machine *machine)
{
    (void)context, (void)machine;
}

static void on_purge(void *context, const struct driver_part *part,
                     const struct purge_answer *answer)
{
    (void)context, (void)part, (void)answer;
}

static void on_erasing(void *context, const struct driver_part *part,
                       const struct merkle_item *items, unsigned count)
{
    (void)context, (void)part, (void)items, (void)count;
}

/* What reaches a node waits until the node has spent the time for its earlier work. */
static void arrive(struct load *load, const struct network_event *event)
{
    struct load_node *node = &load->nodes[event->at];
    struct load_socket *socket = &node->sockets[event->stream % LOAD_SOCKETS];
    struct load_arrival *arrival = mem_alloc(sizeof(*arrival) + event->bytes.size);
    uint8_t *bytes = arrival->bytes;

    arrival->event = *event;
    arrival->event.bytes = bytes_copy_to(&bytes, event->bytes);
    if (STAILQ_EMPTY(&node->readable))
        heap_push_at(&load->heap, load->heap.now_us, SERVE, event->at, 0);
    if (STAILQ_EMPTY(&socket->arrivals))
        STAILQ_INSERT_TAIL(&node->readable, socket, in_readable);
    STAILQ_INSERT_TAIL(&socket->arrivals, arrival, in_socket);
}

/* Sockets take turns, as in node/io/net/connection.c. */
static struct load_arrival *take_arrival(struct load_node *node, uint64_t now_us)
{
    struct load_socket *socket = STAILQ_FIRST(&node->readable);
    struct load_arrival *arrival = STAILQ_FIRST(&socket->arrivals);

    STAILQ_REMOVE_HEAD(&socket->arrivals, in_socket);
    if (!STAILQ_EMPTY(&socket->arrivals) && now_us < node->share_until_us)
        return arrival;
    node->share_until_us = now_us + SHARE_US;
    STAILQ_REMOVE_HEAD(&node->readable, in_readable);
    if (!STAILQ_EMPTY(&socket->arrivals))
        STAILQ_INSERT_TAIL(&node->readable, socket, in_readable);
    return arrival;
}

static void serve(struct load *load, unsigned index)
{
    struct load_node *node = &load->nodes[index];

    if (load->heap.now_us >= node->busy_until_us) {
        struct load_arrival *arrival = take_arrival(node, load->heap.now_us);

        driver_network(&load->driver, &arrival->event);
        mem_free(arrival);
    }
    if (!STAILQ_EMPTY(&node->readable))
        heap_push_at(&load->heap, MAX(load->heap.now_us, node->busy_until_us), SERVE, index, 0);
}

static void node_init(struct load_node *node)
{
    STAILQ_INIT(&node->readable);
    for (unsigned i = 0; i < LOAD_SOCKETS; i++)
        STAILQ_INIT(&node->sockets[i].arrivals);
}

static void narrow_links(struct load *load)
{
    for (unsigned from = 0; from < LOAD_NODES; from++) {
        load->network.sites[from] = (uint8_t)from;
        for (unsigned to = 0; to < LOAD_NODES; to++) {
            load->network.lines[from][to].bytes_per_s = LINK_BYTES_PER_S;
            load->network.lines[from][to].queue_us = 20000;
        }
    }
}

/* --- the clients --- */

struct sent_request *load_request(const struct load *load, uint64_t index)
{
    if (index >= load->requests.size / sizeof(struct sent_request))
        return NULL;
    return (struct sent_request *)load->requests.data + index;
}

static void choose_work(enum work work, struct rpc_request *request)
{
    static const uint8_t value[HOT_VALUE_SIZE], add_one[] = {0x81, 0xa3, 'a', 'd', 'd', 1};
    struct rpc_options *options = &request->options;

    request->method = RPC_PUT;
    request->value = bytes_of(value, VALUE_SIZE);
    switch (work) {
    case WORK_PLAIN:
        request->method = prng_mix(request->id) % 2 ? RPC_GET : RPC_PUT;
        break;
    case WORK_COUNTERS:
        request->method = RPC_CHANGE;
        request->change.type = DATA_COUNTER;
        request->value = bytes_of(add_one, sizeof(add_one));
        break;
    case WORK_REGISTERS:
        request->method = RPC_REGISTER_PUT;
        break;
    case WORK_SYNCED:
        options->set |= RPC_OPTION_DW;
        options->dw = RPC_QUORUM_MAJORITY;
        break;
    case WORK_ALL:
        options->set |= RPC_OPTION_W;
        options->w = RPC_QUORUM_ALL;
        break;
    case WORK_HOT_KEY:
        options->set |= RPC_OPTION_LWW;
        options->lww = true;
        request->key = bytes_of_string("hot");
        request->value.size = HOT_VALUE_SIZE;
        break;
    }
}

static void send_request(struct load *load, struct flow *flow, unsigned connection)
{
    const unsigned node = connection % (flow->nodes ? flow->nodes : LOAD_NODES);
    const struct sent_request sent = {
        .flow = flow, .deadline_us = load->heap.now_us + flow->timeout_ms * UINT64_C(1000)};
    CLEANUP(buffer_fini) struct buffer message = {0};
    uint8_t key[LOAD_KEY_SIZE];
    struct rpc_request request = {
        .id = (uint32_t)(load->requests.size / sizeof(sent)),
        .bucket = bytes_of_string("b"),
        .key = bytes_of(key, sizeof(key)),
        .options = {
            .set = RPC_OPTION_TIMEOUT_MS | (flow->no_deadlines ? 0 : RPC_OPTION_DEADLINE_MS),
            .timeout_ms = flow->timeout_ms,
            .deadline_ms = (load->driver.machines[node].clock_us + sent.deadline_us) / 1000}};

    bytes_store64(key, request.id);
    choose_work(flow->work, &request);
    buffer_append(&load->requests, &sent, sizeof(sent));
    flow->tally.sent++;
    flow->under_way++;
    if (flow->at[connection].stream == 0)
        flow->at[connection].stream = driver_connect(&load->driver, CLIENTS, node, 0);
    rpc_request_encode(&request, &message);
    network_write(&load->network, flow->at[connection].stream, CLIENTS, buffer_bytes(&message));
}

static void beat(struct load *load)
{
    for (struct flow *flow = load->flows; flow < load->flows + LOAD_FLOWS_MAX; flow++) {
        for (flow->due += (uint64_t)flow->per_s * BEAT_US; flow->due >= SECOND_US;
             flow->due -= SECOND_US)
            send_request(load, flow, flow->turn++ % flow->connections);
        while (flow->under_way < flow->depth)
            send_request(load, flow, flow->turn++ % flow->connections);
    }
    heap_push_at(&load->heap, load->heap.now_us + BEAT_US, BEAT, 0, 0);
}

static void take_answer(struct load *load, struct flow *flow, struct bytes answer)
{
    const enum rpc_error error = rpc_answer_code(answer);
    struct rpc_response response;
    struct sent_request *request;

    if (rpc_response_decode(answer, &response) != 0 || !load_request(load, response.id)) {
        load_expect(load, false, "an answer is malformed");
        return;
    }
    request = load_request(load, response.id);
    flow->under_way--;
    if (error == RPC_OVERLOADED) {
        flow->tally.refused++;
        checker_note_refusal(load, request);
    } else if (response.failed) {
        flow->tally.failed++;
    } else if (load->heap.now_us > request->deadline_us) {
        flow->tally.late++;
    } else {
        flow->tally.in_time++;
    }
}

static void take_bytes(struct load *load, struct flow *flow, struct buffer *input,
                       struct bytes bytes)
{
    size_t size;

    buffer_append(input, bytes.data, bytes.size);
    while (input->size > 0 && message_size(buffer_bytes(input), &scan_answer, &size, NULL) == 0) {
        take_answer(load, flow, bytes_of(input->data, size));
        buffer_consume(input, size);
    }
}

static void on_client_event(struct load *load, const struct network_event *event)
{
    load_expect(load, event->kind != NETWORK_CLOSED && event->kind != NETWORK_BROKEN,
                "node %u closes a connection", event->from);
    for (struct flow *flow = load->flows; flow < load->flows + LOAD_FLOWS_MAX; flow++) {
        for (unsigned i = 0; event->kind == NETWORK_BYTES && i < flow->connections; i++) {
            if (flow->at[i].stream == event->stream)
                take_bytes(load, flow, &flow->at[i].input, event->bytes);
        }
    }
}

/* --- running --- */

static void dispatch(struct load *load, const struct heap_event *event)
{
    struct network_event arrived;

    if (event->kind == BEAT) {
        beat(load);
    } else if (event->kind == SERVE) {
        serve(load, event->node);
    } else if (!network_owns(event)) {
        driver_event(&load->driver, event);
    } else {
        network_deliver(&load->network, event, &arrived);
        if (arrived.kind != NETWORK_NOTHING && arrived.at == CLIENTS)
            on_client_event(load, &arrived);
        else if (arrived.kind != NETWORK_NOTHING && arrived.at < DRIVER_MACHINES)
            arrive(load, &arrived);
    }
}

void load_run(struct load *load, uint64_t us)
{
    const uint64_t until_us = load->heap.now_us + us;
    struct heap_event event;

    while (heap_next_us(&load->heap) <= until_us && heap_pop(&load->heap, &event))
        dispatch(load, &event);
}

struct tally load_count(struct load *load, uint64_t us)
{
    for (unsigned i = 0; i < LOAD_FLOWS_MAX; i++)
        load->flows[i].tally = (struct tally){0};
    load_run(load, us);
    return load->flows[0].tally;
}

void load_drain(struct load *load)
{
    for (unsigned i = 0; i < LOAD_FLOWS_MAX; i++)
        load->flows[i].per_s = load->flows[i].depth = 0;
    for (unsigned i = 0; i < LOAD_FLOWS_MAX; i++) {
        for (unsigned tenths = 0; tenths < 1000 && load->flows[i].under_way > 0; tenths++)
            load_run(load, SECOND_US / 10);
        load_expect(load, load->flows[i].under_way == 0, "a request is never answered");
    }
}

struct load *load_new(enum bottleneck bottleneck, uint64_t seed)
{
    struct driver_config config = {.nodes = LOAD_NODES,
                                   .nodes_max = DRIVER_FEW_NODES,
                                   .partitions = 16,
                                   .n_max = LOAD_NODES,
                                   .zones = LOAD_NODES,
                                   .segment_bytes = 4 << 20,
                                   .turn_us_max = 50};
    struct load *load = mem_alloc(sizeof(*load));

    for (unsigned i = 0; i < DRIVER_NODES; i++)
        config.loops[i] = 1;
    network_init(&load->network, &load->heap, CLIENTS + 1, seed);
    driver_init(&load->driver, &load->heap, &load->network, &config, prng_mix(seed));
    load->driver.hooks = (struct driver_hooks){.context = load,
                                               .frame = on_frame,
                                               .stored = on_stored,
                                               .stepped = on_step,
                                               .written = on_written,
                                               .synced = on_synced,
                                               .appended = on_appended,
                                               .controlled = on_controlled,
                                               .purge = on_purge,
                                               .erasing = on_erasing,
                                               .broken = on_broken};
    for (unsigned i = 0; i < LOAD_NODES; i++) {
        load->driver.machines[i].knobs = (struct driver_machine_knobs){.write_us_max = 100,
                                                                       .sync_us_max = 2000,
                                                                       .read_us_max = 100,
                                                                       .free_bytes = DRIVER_SPACE};
        node_init(&load->nodes[i]);
        driver_start(&load->driver, i);
    }
    beat(load);
    load_run(load, 10 * (uint64_t)SECOND_US);
    for (unsigned i = 0; i < LOAD_NODES; i++)
        load_expect(load, driver_serving(&load->driver.machines[i]), "node %u does not serve", i);
    load->bottleneck = bottleneck;
    if (bottleneck == BY_LINKS)
        narrow_links(load);
    return load;
}

void load_free(struct load *load)
{
    struct heap_event event;

    driver_fini(&load->driver);
    while (heap_pop(&load->heap, &event)) {
        if (!network_owns(&event))
            mem_free(event.data);
    }
    for (unsigned i = 0; i < LOAD_NODES; i++) {
        while (!STAILQ_EMPTY(&load->nodes[i].readable))
            mem_free(take_arrival(&load->nodes[i], 0));
    }
    network_fini(&load->network);
    heap_fini(&load->heap);
    for (unsigned i = 0; i < LOAD_FLOWS_MAX; i++) {
        for (unsigned j = 0; j < LOAD_CONNECTIONS_MAX; j++)
            buffer_fini(&load->flows[i].at[j].input);
    }
    buffer_fini(&load->requests);
    mem_free(load);
}
