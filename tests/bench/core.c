/* SPDX-License-Identifier: Apache-2.0
 *
 * What the core costs for one operation: three whole nodes behind their steps; links, clients and
 * disks are memory, nothing is sealed. Prints microseconds of CPU for an operation, summed over
 * the nodes; what this driver takes is not counted. First every key is inserted, then put with the
 * context of its last put, then read.
 *
 *     bench_core [operations] [keys] [waiting] [value size] [put|get]
 *
 * `waiting` requests are under way at once. Instructions, of the nodes alone and of one phase:
 *
 *     valgrind --tool=callgrind --toggle-collect=counted_turn bench_core 20000 20000 48 100 put */
#include "node/env/settings.h"
#include "proto/base/memory.h"
#include "proto/wire/rpc.h"
#include "tests/sim/world/whole.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    NODES = 3,
    PORT = 7000,
    PARTITIONS = 1024,
    SEGMENTS_MAX = 64,
    LINKS_MAX = 64,
    CONTEXT_SIZE_MAX = 255,
    NAME_SIZE = 16,
    CLIENTS = 16, /* of each node */
    TURN_US = 20,
    SYNC_TURNS = 64, /* between two syncs */
    FORM_US = 1000,  /* a turn while the cluster forms */
    FORM_TURNS_MAX = 10000,
    LINK_TURNS = 1000, /* then all links are up */
};

struct item {
    struct event event;
    size_t bytes_at; /* in the inbox's bytes, unless event.bytes is set already */
};

/* What happened to a node and it has not seen yet. */
struct inbox {
    unsigned count, capacity;
    struct item *at;
    struct buffer bytes;
};

struct segment {
    uint64_t id;
    struct buffer bytes;
};

struct machine {
    struct whole whole;
    struct effects effects;
    struct inbox inbox, next; /* `next` is filled while `inbox` is read */
    struct segment segments[SEGMENTS_MAX];
    uint64_t written, told_written, told_synced;
};

struct key {
    uint8_t context_size; /* 0: none yet */
    uint8_t context[CONTEXT_SIZE_MAX];
};

struct options {
    unsigned operations, keys, waiting, value_size;
    enum rpc_method only; /* 0: all phases */
};

struct bench {
    struct options options;
    struct machine machines[NODES];
    unsigned links[LINKS_MAX][2]; /* the machines at its ends; [0] dialled */
    unsigned link_count;
    uint64_t now_us, turns;
    enum rpc_method method;
    uint64_t begun, done, limit; /* requests of this phase */
    unsigned *at;                /* by slot: how many of its keys it has gone through */
    struct key *keys;
    uint8_t *value;
    struct buffer scratch;
    bool counting;
    uint64_t core_ns;
};

static uint64_t clock_ns(clockid_t clock)
{
    struct timespec now;

    if (clock_gettime(clock, &now) != 0)
        abort();
    return (uint64_t)now.tv_sec * 1000000000U + (uint64_t)now.tv_nsec;
}

static struct address address_of(unsigned machine)
{
    return address_ipv4(0x0a000001U + machine, PORT);
}

static unsigned machine_at(const struct address *address)
{
    unsigned machine = 0;

    for (struct address at = address_of(0); !address_equal(address, &at); at = address_of(machine))
        machine++;
    assert(machine < NODES);
    return machine;
}

static struct item *push(struct machine *to, const struct event *event)
{
    struct inbox *inbox = &to->next;

    if (inbox->count == inbox->capacity) {
        inbox->capacity = MAX(256U, inbox->capacity * 2);
        inbox->at = mem_resize(inbox->at, inbox->capacity, sizeof(*inbox->at));
    }
    inbox->at[inbox->count] = (struct item){.event = *event, .bytes_at = inbox->bytes.size};
    return &inbox->at[inbox->count++];
}

static void deliver(struct machine *to, const struct event *event)
{
    struct item *item = push(to, event);

    buffer_append(&to->next.bytes, event->bytes.data, event->bytes.size);
    item->event.bytes.data = NULL;
}

/* --- the disk -------------------------------------------------------------------------------- */

static struct segment *segment_of(struct machine *machine, uint64_t id)
{
    struct segment *spare = NULL;

    for (unsigned i = 0; i < SEGMENTS_MAX; i++) {
        if (machine->segments[i].id == id)
            return &machine->segments[i];
        if (machine->segments[i].id == 0)
            spare = &machine->segments[i];
    }
    assert(spare != NULL);
    spare->id = id;
    return spare;
}

static void disk_write(struct machine *machine, const struct effect *effect, struct bytes bytes)
{
    struct buffer *file = &segment_of(machine, effect->file)->bytes;

    if (file->capacity == 0) /* whole: what is read points into it */
        buffer_reserve(file, (size_t)SEGMENT_SIZE_DEFAULT + (32 << 20));
    assert(effect->offset + bytes.size <= file->capacity);
    memcpy(file->data + effect->offset, bytes.data, bytes.size);
    file->size = MAX(file->size, effect->offset + bytes.size);
    machine->written = MAX(machine->written, effect->write);
}

static void disk_read(struct machine *machine, const struct effect *effect)
{
    const struct buffer *file = &segment_of(machine, effect->file)->bytes;
    struct event event = {.kind = EVENT_DISK_READ, .from = effect->to};

    assert(effect->offset + effect->size <= file->size);
    event.bytes = bytes_of(file->data + effect->offset, effect->size);
    (void)push(machine, &event);
}

static void disk_unlink(struct machine *machine, uint64_t id)
{
    struct segment *segment = segment_of(machine, id);

    buffer_fini(&segment->bytes);
    segment->id = 0;
}

/* --- clients --------------------------------------------------------------------------------- */

static unsigned key_of(const struct bench *bench, unsigned slot)
{
    unsigned share = bench->options.keys / bench->options.waiting;

    return slot * share + bench->at[slot] % share;
}

static void send_request(struct bench *bench, unsigned slot)
{
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = 1 + slot / NODES % CLIENTS};
    struct rpc_request request = {.id = slot, .method = bench->method};
    char name[NAME_SIZE];
    const struct key *key;

    if (bench->begun == bench->limit)
        return;
    bench->begun++;
    key = &bench->keys[key_of(bench, slot)];
    (void)snprintf(name, sizeof(name), "key-%08u", key_of(bench, slot));
    rpc_options_default(&request.options);
    request.bucket = bytes_of_string("bench");
    request.key = bytes_of_string(name);
    if (bench->method == RPC_PUT) {
        request.value = bytes_of(bench->value, bench->options.value_size);
        request.options.context = bytes_of(key->context, key->context_size);
        request.options.set = key->context_size ? RPC_OPTION_CONTEXT : 0;
        request.options.set |= RPC_OPTION_REQUEST_ID; /* as libshoal sends it */
        request_id_stamp(&request.options.request_id,
                         UINT64_C(1700000000000) + bench->now_us / 1000);
        bytes_store64(request.options.request_id.bytes + 8, bench->begun);
    }
    buffer_clear(&bench->scratch);
    rpc_request_encode(&request, &bench->scratch);
    event.bytes = buffer_bytes(&bench->scratch);
    deliver(&bench->machines[slot % NODES], &event);
}

static void keep_context(struct key *key, struct bytes answer)
{
    static const uint8_t name[] = {0xa7, 'c', 'o', 'n', 't', 'e', 'x', 't', 0xc4};
    const uint8_t *at = memmem(answer.data, answer.size, name, sizeof(name));

    if (!at)
        abort(); /* every put of this driver is told one */
    at += sizeof(name);
    key->context_size = *at;
    memcpy(key->context, at + 1, key->context_size);
}

static void take_answer(struct bench *bench, struct bytes bytes)
{
    struct rpc_response response;
    int r = rpc_response_decode(bytes, &response);

    if (r != 0 || response.failed) {
        (void)fprintf(stderr, "a request failed: %.*s\n", (int)response.message.size,
                      (const char *)response.message.data);
        exit(1);
    }
    if (bench->method == RPC_PUT)
        keep_context(&bench->keys[key_of(bench, response.id)], response.result);
    bench->at[response.id]++;
    bench->done++;
    send_request(bench, response.id);
}

/* --- turns ----------------------------------------------------------------------------------- */

static void dial(struct bench *bench, unsigned from, const struct effect *effect)
{
    unsigned to = machine_at(&effect->address);
    struct event up = {.kind = EVENT_LINK_UP, .from = ++bench->link_count};

    assert(bench->link_count < LINKS_MAX);
    bench->links[bench->link_count][0] = from;
    bench->links[bench->link_count][1] = to;
    up.address = address_of(from);
    deliver(&bench->machines[to], &up);
    up.peer = effect->to;
    up.lane = effect->lane;
    up.address = address_of(to);
    deliver(&bench->machines[from], &up);
}

static void send_frame(struct bench *bench, unsigned from, uint64_t link, struct bytes bytes)
{
    struct event event = {.kind = EVENT_LINK_BYTES, .from = link, .bytes = bytes};
    const unsigned *ends = bench->links[link];

    deliver(&bench->machines[ends[0] == from ? ends[1] : ends[0]], &event);
}

static void carry_out(struct bench *bench, unsigned index, const struct effect *effect,
                      struct bytes bytes)
{
    struct machine *machine = &bench->machines[index];
    struct event datagram = {.kind = EVENT_DATAGRAM, .address = address_of(index), .bytes = bytes};

    assert(effect->after.write <= machine->written);
    if (effect->kind == EFFECT_LINK_SEND)
        send_frame(bench, index, effect->to, bytes);
    else if (effect->kind == EFFECT_CLIENT_SEND)
        take_answer(bench, bytes);
    else if (effect->kind == EFFECT_DISK_READ)
        disk_read(machine, effect);
    else if (effect->kind == EFFECT_DISK_UNLINK)
        disk_unlink(machine, effect->file);
    else if (effect->kind == EFFECT_LINK_OPEN)
        dial(bench, index, effect);
    else if (effect->kind == EFFECT_DATAGRAM)
        deliver(&bench->machines[machine_at(&effect->address)], &datagram);
    else if (effect->kind == EFFECT_LOG && effect->to < LOG_INFO)
        (void)fprintf(stderr, "%.*s\n", (int)bytes.size, (const char *)bytes.data);
}

static void step(struct bench *bench, struct machine *machine, struct event *event)
{
    event->now_us = bench->now_us;
    event->now_ms = bench->now_us / 1000;
    event->wall_ms = UINT64_C(1700000000000) + event->now_ms;
    whole_step(&machine->whole, event, &machine->effects);
}

/* All that one node sees in one turn of its loop. */
static void turn(struct bench *bench, struct machine *machine)
{
    struct event event = {.kind = EVENT_TICK};

    if (whole_wake_ms(&machine->whole) <= bench->now_us / 1000)
        step(bench, machine, &event);
    event = (struct event){.kind = EVENT_WRITTEN, .write = machine->written};
    if (machine->told_written < machine->written)
        step(bench, machine, &event);
    machine->told_written = machine->written;
    event.kind = EVENT_SYNCED;
    if (bench->turns % SYNC_TURNS == 0 && machine->told_synced < machine->written) {
        step(bench, machine, &event);
        machine->told_synced = machine->written;
    }
    for (unsigned i = 0; i < machine->inbox.count; i++) {
        struct item *item = &machine->inbox.at[i];

        if (!item->event.bytes.data)
            item->event.bytes.data = machine->inbox.bytes.data + item->bytes_at;
        step(bench, machine, &item->event);
    }
    event = (struct event){.kind = EVENT_TURN_END};
    step(bench, machine, &event);
}

/* A function of its own, for callgrind to count. */
static __attribute__((noinline)) void counted_turn(struct bench *bench, struct machine *machine)
{
    turn(bench, machine);
}

static void run_turn(struct bench *bench, unsigned index)
{
    struct machine *machine = &bench->machines[index];
    const struct inbox read = machine->inbox;
    uint64_t start_ns;

    machine->inbox = machine->next;
    machine->next = (struct inbox){.capacity = read.capacity, .at = read.at, .bytes = read.bytes};
    buffer_clear(&machine->next.bytes);
    start_ns = clock_ns(CLOCK_MONOTONIC);
    if (bench->counting)
        counted_turn(bench, machine);
    else
        turn(bench, machine);
    bench->core_ns += clock_ns(CLOCK_MONOTONIC) - start_ns;
    for (unsigned i = 0; i < machine->effects.count; i++) {
        const struct effect *effect = &machine->effects.at[i];

        if (effect->kind == EFFECT_DISK_WRITE)
            disk_write(machine, effect, effect_bytes(&machine->effects, effect));
    }
    for (unsigned i = 0; i < machine->effects.count; i++)
        carry_out(bench, index, &machine->effects.at[i],
                  effect_bytes(&machine->effects, &machine->effects.at[i]));
    effects_clear(&machine->effects);
}

static void run_turns(struct bench *bench, unsigned us)
{
    bench->now_us += us;
    bench->turns++;
    for (unsigned i = 0; i < NODES; i++)
        run_turn(bench, i);
}

/* --- phases ---------------------------------------------------------------------------------- */

static void run_phase(struct bench *bench, enum rpc_method method, uint64_t count, const char *name)
{
    bool alone = bench->options.only == 0 || bench->options.only == method;
    uint64_t cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID), wall_ns = clock_ns(CLOCK_MONOTONIC);
    double share;

    bench->method = method;
    bench->counting = name != NULL && alone;
    bench->begun = bench->done = bench->core_ns = 0;
    bench->limit = count;
    for (unsigned slot = 0; slot < bench->options.waiting; slot++)
        send_request(bench, slot);
    while (bench->done < count)
        run_turns(bench, TURN_US);
    cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_ns;
    wall_ns = clock_ns(CLOCK_MONOTONIC) - wall_ns;
    share = (double)bench->core_ns / (double)wall_ns;
    if (bench->counting) {
        printf("%-4s %6.2f us, beside %.2f us of the driver\n", name,
               (double)cpu_ns * share / 1e3 / (double)count,
               (double)cpu_ns * (1 - share) / 1e3 / (double)count);
    }
    bench->counting = false;
}

static void start(struct bench *bench, unsigned index)
{
    static const char *const names[NODES] = {"alpha", "beta", "gamma"};
    struct machine *machine = &bench->machines[index];
    struct address seeds[NODES];
    struct node_config config = {
        .node_id = 1000 + index,
        .weight = 1,
        .node_address = address_of(index),
        .cluster_name = "bench",
        .partitions = PARTITIONS,
        .n_max = NODES,
        .expect.count = NODES,
        .has_seeds = true,
        .read_repair_chance = (uint32_t)setting_find("read_repair_chance")->by_default.number,
        .run = index + 1,
        .seed = index + 1,
        .new_store_id = 77 + index,
        .boot_id = "boot",
    };
    struct event event = {.kind = EVENT_START};
    char error[NODE_ERROR_SIZE];

    memset(seeds, 0, sizeof(seeds));
    for (unsigned i = 0; i < NODES; i++) {
        config.expect.at[i] = names[i];
        seeds[i] = address_of(i);
    }
    (void)snprintf(config.name, sizeof(config.name), "%s", names[index]);
    if (whole_new(&config, &machine->whole, error) != 0)
        abort();
    step(bench, machine, &event);
    event = (struct event){.kind = EVENT_DISK_SPACE,
                           .free_bytes = UINT64_C(1) << 40,
                           .total_bytes = UINT64_C(1) << 40};
    step(bench, machine, &event);
    event = (struct event){.kind = EVENT_SEEDS, .bytes = bytes_of(seeds, sizeof(seeds))};
    step(bench, machine, &event);
    for (unsigned i = 0; i < CLIENTS; i++) {
        event = (struct event){.kind = EVENT_CLIENT_OPEN, .from = 1 + i};
        step(bench, machine, &event);
    }
}

static void form(struct bench *bench)
{
    unsigned serving = 0;

    for (unsigned i = 0; i < NODES; i++)
        start(bench, i);
    for (unsigned i = 0; i < FORM_TURNS_MAX && serving < NODES; i++) {
        run_turns(bench, FORM_US);
        serving = 0;
        for (unsigned m = 0; m < NODES; m++)
            serving += node_serving(bench->machines[m].whole.node);
    }
    for (unsigned i = 0; i < LINK_TURNS; i++)
        run_turns(bench, FORM_US);
}

static void stop(struct bench *bench)
{
    for (unsigned i = 0; i < NODES; i++) {
        struct machine *machine = &bench->machines[i];

        whole_free(&machine->whole);
        effects_fini(&machine->effects);
        mem_free(machine->inbox.at);
        mem_free(machine->next.at);
        buffer_fini(&machine->inbox.bytes);
        buffer_fini(&machine->next.bytes);
        for (unsigned s = 0; s < SEGMENTS_MAX; s++)
            buffer_fini(&machine->segments[s].bytes);
    }
    buffer_fini(&bench->scratch);
    mem_free(bench->keys);
    mem_free(bench->at);
    mem_free(bench->value);
}

static unsigned number(int argc, char **argv, int index, unsigned otherwise)
{
    return argc > index ? (unsigned)strtoul(argv[index], NULL, 10) : otherwise;
}

int main(int argc, char **argv)
{
    struct options options = {.operations = number(argc, argv, 1, 200000),
                              .keys = number(argc, argv, 2, 100000),
                              .waiting = number(argc, argv, 3, 48),
                              .value_size = number(argc, argv, 4, 100)};
    CLEANUP(mem_freep) struct bench *bench = mem_alloc(sizeof(*bench));

    if (argc > 5)
        options.only = strcmp(argv[5], "get") == 0 ? RPC_GET : RPC_PUT;
    if (hash_start() < 0 || options.waiting == 0 || options.keys < options.waiting)
        return 2;
    bench->options = options;
    bench->now_us = 1000000;
    bench->keys = mem_alloc(options.keys * sizeof(struct key));
    bench->at = mem_alloc(options.waiting * sizeof(*bench->at));
    bench->value = mem_alloc(options.value_size);
    form(bench);
    run_phase(bench, RPC_PUT, options.keys, NULL);
    run_phase(bench, RPC_PUT, options.operations, "put");
    run_phase(bench, RPC_GET, options.operations, "get");
    stop(bench);
    return 0;
}
