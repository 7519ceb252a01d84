/* SPDX-License-Identifier: Apache-2.0 */
#include "tests/sim/world/testbed.h"

#include "proto/base/memory.h"
#include "proto/wire/message.h"

#include <stdarg.h>
#include <stdio.h>

enum {
    /* What work costs a processor. A step is also what it takes to read and refuse a request. */
    STEP_COST = 25,
    FRAME_COST = 500,
    FRAME_BYTES_PER_COST = 16,
    READ_COST = 200,
    RECORD_COST = 1000,
    RECORD_BYTES_PER_COST = 4,
    SHARE_US = 20000, /* for how long a node reads one socket while others wait */
    FORMING_US = 10 * SECOND_US,
};

struct testbed_arrival {
    struct network_event event;
    struct heap_event local; /* instead of that, if its kind is not 0 */
    STAILQ_ENTRY(testbed_arrival) in_socket;
    uint8_t bytes[];
};

void testbed_expect(struct testbed *bed, bool truth, const char *format, ...)
{
    va_list arguments;

    if (truth || bed->failed)
        return;
    bed->failed = true;
    printf("BROKEN PROMISE at %.3f s: ", (double)bed->heap.now_us / 1e6);
    va_start(arguments, format);
    (void)vprintf(format, arguments);
    va_end(arguments);
    printf("\n");
}

/* --- the driver's hooks --- */

static void spend(struct testbed *bed, unsigned node, uint64_t cost)
{
    struct testbed_processor *processor = &bed->processors[node];
    struct machine *machine = &bed->driver.machines[node];

    processor->spent += cost;
    processor->owed_ns += cost * processor->ns_per_cost;
    if (machine->busy_until_us < bed->heap.now_us)
        machine->busy_since_us = machine->busy_until_us = bed->heap.now_us;
    machine->busy_until_us += processor->owed_ns / 1000;
    processor->owed_ns %= 1000;
}

static bool on_frame(void *context, unsigned from, unsigned, network_stream, struct bytes content)
{
    struct testbed *bed = context;
    struct message message;

    spend(bed, from, FRAME_COST + content.size / FRAME_BYTES_PER_COST);
    if (bed->config.on_work && message_decode(content, &message) && message.kind == MESSAGE_READ)
        bed->config.on_work(bed, message.key);
    return true;
}

static void on_stored(void *context, unsigned machine, const struct store_record *record, uint64_t)
{
    struct testbed *bed = context;

    spend(bed, machine, RECORD_COST + record->object.size / RECORD_BYTES_PER_COST);
    if (bed->config.on_work)
        bed->config.on_work(bed, record->key.key);
}

static void on_step(void *context, const struct driver_part *part)
{
    struct testbed *bed = context;
    uint64_t *paid = &bed->processors[part->machine->index].paid_reads[part->number];

    spend(bed, part->machine->index, STEP_COST + (part->reads - *paid) * READ_COST);
    *paid = part->reads;
}

static void on_broken(void *context, const char *format, ...)
{
    char text[1024];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    testbed_expect(context, false, "%s", text);
}

/* The driver needs the next six hooks, but no check here does. */
static void on_written(void *, unsigned, unsigned, uint64_t, struct bytes)
{
}

static void on_synced(void *, unsigned, unsigned, uint64_t)
{
}

static void on_appended(void *, const struct driver_part *, const struct driver_write *)
{
}

static void on_controlled(void *, const struct machine *)
{
}

static void on_purge(void *, const struct driver_part *, const struct purge_answer *)
{
}

static void on_erasing(void *, const struct driver_part *, const struct merkle_item *, unsigned)
{
}

/* --- the processors --- */

/* What reaches a node waits until the node has spent the time for its earlier work. */
static void arrive(struct testbed *bed, unsigned node, network_stream stream,
                   struct testbed_arrival *arrival)
{
    struct testbed_processor *processor = &bed->processors[node];
    struct testbed_socket *socket = &processor->sockets[stream % TESTBED_SOCKETS];

    if (STAILQ_EMPTY(&processor->readable))
        heap_push_at(&bed->heap, bed->heap.now_us, TESTBED_SERVE, node, 0);
    if (STAILQ_EMPTY(&socket->arrivals))
        STAILQ_INSERT_TAIL(&processor->readable, socket, in_readable);
    STAILQ_INSERT_TAIL(&socket->arrivals, arrival, in_socket);
}

static void arrive_by_network(struct testbed *bed, const struct network_event *event)
{
    struct testbed_arrival *arrival = mem_alloc(sizeof(*arrival) + event->bytes.size);
    uint8_t *bytes = arrival->bytes;

    arrival->event = *event;
    arrival->event.bytes = bytes_copy_to(&bytes, event->bytes);
    arrive(bed, event->at, event->stream, arrival);
}

/* Reads and the mail between loops wait too. Otherwise work that needs no peer would take no time.
 */
static void arrive_locally(struct testbed *bed, const struct heap_event *event)
{
    struct testbed_arrival *arrival = mem_alloc(sizeof(*arrival));

    arrival->local = *event;
    arrive(bed, event->node, 0, arrival);
}

/* Sockets take turns, as in node/io/net/connection.c. */
static struct testbed_arrival *take_arrival(struct testbed_processor *processor, uint64_t now_us)
{
    struct testbed_socket *socket = STAILQ_FIRST(&processor->readable);
    struct testbed_arrival *arrival = STAILQ_FIRST(&socket->arrivals);

    STAILQ_REMOVE_HEAD(&socket->arrivals, in_socket);
    if (!STAILQ_EMPTY(&socket->arrivals) && now_us < processor->share_until_us)
        return arrival;
    processor->share_until_us = now_us + SHARE_US;
    STAILQ_REMOVE_HEAD(&processor->readable, in_readable);
    if (!STAILQ_EMPTY(&socket->arrivals))
        STAILQ_INSERT_TAIL(&processor->readable, socket, in_readable);
    return arrival;
}

static void serve(struct testbed *bed, unsigned node)
{
    struct testbed_processor *processor = &bed->processors[node];
    const struct machine *machine = &bed->driver.machines[node];

    if (STAILQ_EMPTY(&processor->readable))
        return;
    if (bed->heap.now_us >= machine->busy_until_us) {
        struct testbed_arrival *arrival = take_arrival(processor, bed->heap.now_us);

        if (arrival->local.kind)
            driver_event(&bed->driver, &arrival->local);
        else
            driver_network(&bed->driver, &arrival->event);
        mem_free(arrival);
    }
    if (!STAILQ_EMPTY(&processor->readable)) {
        heap_push_at(&bed->heap, MAX(bed->heap.now_us, machine->busy_until_us), TESTBED_SERVE, node,
                     0);
    }
}

static void drop_arrivals(struct testbed_processor *processor)
{
    while (!STAILQ_EMPTY(&processor->readable)) {
        struct testbed_arrival *arrival = take_arrival(processor, 0);

        mem_free(arrival->local.data);
        mem_free(arrival);
    }
}

void testbed_kill(struct testbed *bed, unsigned node)
{
    driver_kill(&bed->driver, node);
    drop_arrivals(&bed->processors[node]);
}

/* --- running --- */

static void dispatch(struct testbed *bed, const struct heap_event *event)
{
    struct network_event arrived;

    if (event->kind >= TESTBED_KIND_END) {
        bed->config.on_event(bed, event);
    } else if (event->kind == TESTBED_SERVE) {
        serve(bed, event->node);
    } else if (event->kind == DRIVER_READ || event->kind == DRIVER_MAIL) {
        arrive_locally(bed, event);
    } else if (!network_owns(event)) {
        driver_event(&bed->driver, event);
    } else {
        network_deliver(&bed->network, event, &arrived);
        if (arrived.kind != NETWORK_NOTHING && arrived.at >= TESTBED_FIRST_CLIENT)
            bed->config.on_client(bed, &arrived);
        else if (arrived.kind != NETWORK_NOTHING && arrived.at < bed->config.nodes)
            arrive_by_network(bed, &arrived);
    }
}

void testbed_run(struct testbed *bed, uint64_t us)
{
    const uint64_t until_us = bed->heap.now_us + us;
    struct heap_event event;

    while (heap_next_us(&bed->heap) <= until_us && heap_pop(&bed->heap, &event))
        dispatch(bed, &event);
    bed->heap.now_us = until_us;
}

void testbed_limit_lines(struct testbed *bed, uint64_t bytes_per_s, uint32_t queue_us)
{
    for (unsigned from = 0; from < NETWORK_SITES; from++) {
        for (unsigned to = 0; to < NETWORK_SITES; to++) {
            bed->network.lines[from][to].bytes_per_s = bytes_per_s;
            bed->network.lines[from][to].queue_us = queue_us;
        }
    }
}

static void start_node(struct testbed *bed, unsigned node)
{
    struct testbed_processor *processor = &bed->processors[node];
    struct machine *machine = &bed->driver.machines[node];

    machine->site = bed->config.two_regions ? node % 2 : 0;
    machine->knobs = (struct driver_machine_knobs){
        .write_us_max = 100, .sync_us_max = 2000, .read_us_max = 100, .free_bytes = DRIVER_SPACE};
    bed->network.sites[node] = (uint8_t)(bed->config.two_regions ? machine->site : node);
    STAILQ_INIT(&processor->readable);
    for (unsigned i = 0; i < TESTBED_SOCKETS; i++)
        STAILQ_INIT(&processor->sockets[i].arrivals);
    driver_start(&bed->driver, node);
}

void testbed_init(struct testbed *bed, const struct testbed_config *config, uint64_t seed)
{
    struct driver_config cluster = {.nodes = config->nodes,
                                    .nodes_max = DRIVER_FEW_NODES,
                                    .partitions = 16,
                                    .n_max = 3,
                                    .zones = 3,
                                    .segment_bytes = 4 << 20,
                                    .turn_us_max = 50,
                                    .default_consistency = CONSISTENCY_LOCAL_QUORUM,
                                    .default_dw = !config->unsynced};

    assert(config->nodes <= (config->two_regions ? TESTBED_NODES_MAX : NETWORK_SITES));
    *bed = (struct testbed){.config = *config};
    for (unsigned i = 0; i < DRIVER_NODES; i++)
        cluster.loops[i] = config->loops;
    if (config->two_regions) {
        cluster.regions[0] = "eu";
        cluster.regions[1] = "us";
    }
    network_init(&bed->network, &bed->heap, TESTBED_FIRST_CLIENT + TESTBED_CLIENTS_MAX, seed);
    bed->network.lines[0][1].delay_us = config->round_trip_us / 2;
    bed->network.lines[1][0].delay_us = config->round_trip_us / 2;
    driver_init(&bed->driver, &bed->heap, &bed->network, &cluster, prng_mix(seed));
    bed->driver.hooks = (struct driver_hooks){.context = bed,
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
    for (unsigned i = 0; i < config->nodes; i++)
        start_node(bed, i);
    testbed_run(bed, FORMING_US);
    for (unsigned i = 0; i < config->nodes; i++)
        testbed_expect(bed, driver_serving(&bed->driver.machines[i]), "node %u does not serve", i);
}

void testbed_fini(struct testbed *bed)
{
    struct heap_event event;

    driver_fini(&bed->driver);
    while (heap_pop(&bed->heap, &event)) {
        if (!network_owns(&event))
            mem_free(event.data);
    }
    for (unsigned i = 0; i < bed->config.nodes; i++)
        drop_arrivals(&bed->processors[i]);
    network_fini(&bed->network);
    heap_fini(&bed->heap);
}
