/* SPDX-License-Identifier: Apache-2.0
 *
 * What the core costs for one operation: three whole nodes in a node_rig, whose links, clients and
 * disks are memory; nothing is sealed. Prints microseconds of CPU for an operation, summed over
 * the nodes; the rig's own time is not counted. First every key is inserted, then put with the
 * context of its last put, then read from two copies and from one. Then registers are written,
 * read, and used in pairs by commits and snapshots.
 * At last, JSON documents of 360 bytes are put: without an index, and then with an index of one
 * field, whose term first stays and then changes.
 * deploy/build trains the optimiser with this program, and treats as rare what it leaves out.
 *
 *     bench_core [operations] [keys] [waiting] [value size] [phase]
 *
 * The phases are put, get, get-one, register, register-get, commit, snapshot, document, same-term
 * and new-term.
 * `waiting` requests are under way at once. Instructions, of the nodes alone and of one phase:
 *
 *     valgrind --tool=callgrind --toggle-collect=counted_turn bench_core 20000 20000 48 100 put */
#include "node/env/settings.h"
#include "node/machine.h"
#include "node/requests/private.h"
#include "proto/base/memory.h"
#include "proto/wire/rpc.h"
#include "tests/unit/support/node_rig.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

enum {
    NODES = 3,
    PARTITIONS = 1024,
    CONTEXT_SIZE_MAX = 255,
    NAME_SIZE = 24,
    DOCUMENT_SIZE_MAX = 400,
    CITIES = 400,
    CLIENTS = 16, /* of each node */
    TURN_US = 20,
    SYNC_TURNS = 64, /* between two syncs */
    BUILD_WAITS_MAX = 100,
    REST_MS = 900, /* after the cluster has formed */
};

struct key {
    uint8_t context_size; /* 0: none yet */
    uint8_t context[CONTEXT_SIZE_MAX];
};

struct phase {
    const char *name; /* NULL: it only creates the keys, and is not counted */
    enum rpc_method method;
    bool reads_one; /* `r: 1` */
    bool has_pairs; /* it is a transaction of two registers */
    bool has_documents;
    bool changes_term; /* each put gives its document another city */
};

struct options {
    unsigned operations, keys, waiting, value_size;
    const char *only; /* the name of a phase; NULL: all */
};

struct bench {
    struct node_rig rig; /* first, for take_answer */
    struct options options;
    uint64_t told_written[NODES], told_synced[NODES];
    uint64_t now_us, turns;
    struct phase phase;
    uint64_t begun, done, limit; /* requests of this phase */
    unsigned *at;                /* by slot: how many of its keys it has gone through */
    struct key *keys;
    uint8_t *value;
    struct buffer scratch, items;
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

/* --- clients --------------------------------------------------------------------------------- */

static unsigned key_of(const struct bench *bench, unsigned slot)
{
    unsigned share = bench->options.keys / bench->options.waiting;

    return slot * share + bench->at[slot] % share;
}

/* Clients send the requests for a register to its first owner, and transactions to that of their
 * last register. */
static unsigned node_for(const struct bench *bench, const struct rpc_request *request)
{
    const struct cluster *cluster = &bench->rig.machines[0].whole.node->cluster;
    struct key_preflist preflist;
    unsigned node = 0;

    if (request->method == RPC_GET || request->method == RPC_PUT)
        return request->id % NODES;
    operation_of(&(struct rpc_request){.method = RPC_REGISTER_GET})
        ->preflist(cluster, cluster->epoch, request->bucket, request->key, &preflist);
    while (node_rig_id(node) != preflist_member(&preflist, 0)->id)
        node++;
    return node;
}

static struct bytes document_of(const struct bench *bench, unsigned slot, char *room)
{
    const unsigned number = key_of(bench, slot);
    const unsigned round = bench->at[slot] / (bench->options.keys / bench->options.waiting);
    const int size = snprintf(
        room, DOCUMENT_SIZE_MAX,
        "{\"id\": \"ord-%012u\", \"customer\": \"cus-%06u\", \"status\": \"open\", "
        "\"created\": 1767225600123, \"city\": \"city%04u\", \"total\": 129.5, \"paid\": false, "
        "\"tags\": [\"gift\", \"express\"], \"items\": [{\"sku\": \"sku-00000\", \"count\": 1, "
        "\"price\": 19.9, \"title\": \"A fairly ordinary product name\"}, {\"sku\": \"sku-00001\", "
        "\"count\": 2, \"price\": 20.9, \"title\": \"A fairly ordinary product name\"}]}",
        number, number % 999, (number + (bench->phase.changes_term ? 1 + round * 37 : 0)) % CITIES);

    return bytes_of(room, (size_t)size);
}

/* The items of a transaction: the request's register, and that of the same key in another bucket.
 */
static struct bytes pair_of(struct bench *bench, const struct rpc_request *request)
{
    const struct bytes buckets[] = {bytes_of_string("accounts"), request->bucket};
    const bool writes = request->method == RPC_REGISTER_COMMIT;
    struct buffer *items = &bench->items;

    buffer_clear(items);
    pack_array(items, ARRAY_SIZE(buckets));
    for (size_t i = 0; i < ARRAY_SIZE(buckets); i++) {
        struct map_writer item = pack_map_open(items);

        pack_bin(pack_key(&item, "bucket"), buckets[i]);
        pack_bin(pack_key(&item, "key"), request->key);
        if (writes)
            pack_bin(pack_key(&item, "put"), request->value);
        pack_map_close(&item);
    }
    return buffer_bytes(items);
}

static void send_request(struct bench *bench, unsigned slot)
{
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = 1 + slot / NODES % CLIENTS};
    struct rpc_request request = {.id = slot, .method = bench->phase.method};
    char name[NAME_SIZE], document[DOCUMENT_SIZE_MAX];
    const struct key *key;

    if (bench->begun == bench->limit)
        return;
    bench->begun++;
    key = &bench->keys[key_of(bench, slot)];
    (void)snprintf(name, sizeof(name), bench->phase.has_documents ? "ord-%012u" : "key-%08u",
                   key_of(bench, slot));
    rpc_options_default(&request.options);
    request.bucket = bytes_of_string(bench->phase.has_documents ? "orders" : "bench");
    request.key = bytes_of_string(name);
    if (bench->phase.reads_one) {
        request.options.r = 1;
        request.options.set = RPC_OPTION_R;
    }
    if (bench->phase.method == RPC_PUT) {
        request.options.context = bytes_of(key->context, key->context_size);
        request.options.set = key->context_size ? RPC_OPTION_CONTEXT : 0;
    }
    if (rpc_methods[request.method].role != AUTH_READ) {
        request.value = bench->phase.has_documents
                            ? document_of(bench, slot, document)
                            : bytes_of(bench->value, bench->options.value_size);
        request.options.set |= RPC_OPTION_REQUEST_ID; /* as libshoal sends it */
        request_id_stamp(&request.options.request_id, node_rig_wall_ms(&bench->rig));
        bytes_store64(request.options.request_id.bytes + 8, bench->begun);
    }
    if (bench->phase.has_pairs)
        request.value = pair_of(bench, &request);
    buffer_clear(&bench->scratch);
    rpc_request_encode(&request, &bench->scratch);
    event.bytes = buffer_bytes(&bench->scratch);
    node_rig_deliver(&bench->rig, node_for(bench, &request), &event);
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

static void take_answer(struct node_rig *rig, struct bytes bytes)
{
    struct bench *bench = (struct bench *)rig;
    struct rpc_response response;
    int r = rpc_response_decode(bytes, &response);

    if (r != 0 || response.failed) {
        (void)fprintf(stderr, "a request failed: %.*s\n", (int)response.message.size,
                      (const char *)response.message.data);
        exit(1);
    }
    if (bench->phase.method == RPC_PUT)
        keep_context(&bench->keys[key_of(bench, response.id)], response.result);
    bench->at[response.id]++;
    bench->done++;
    send_request(bench, response.id);
}

/* --- turns ----------------------------------------------------------------------------------- */

static void step(struct bench *bench, struct node_rig_machine *machine, struct event *event)
{
    event->now_us = bench->now_us;
    event->now_ms = bench->rig.now_ms;
    event->wall_ms = node_rig_wall_ms(&bench->rig);
    whole_step(&machine->whole, event, &machine->effects);
}

/* All that one node sees in one turn of its loop. */
static void turn(struct bench *bench, unsigned index)
{
    struct node_rig_machine *machine = &bench->rig.machines[index];
    struct event event = {.kind = EVENT_TICK};

    if (whole_wake_ms(&machine->whole) <= bench->rig.now_ms)
        step(bench, machine, &event);
    event = (struct event){.kind = EVENT_WRITTEN, .write = machine->written};
    if (bench->told_written[index] < machine->written)
        step(bench, machine, &event);
    bench->told_written[index] = machine->written;
    event.kind = EVENT_SYNCED;
    if (bench->turns % SYNC_TURNS == 0 && bench->told_synced[index] < machine->written) {
        step(bench, machine, &event);
        bench->told_synced[index] = machine->written;
    }
    for (struct node_rig_item *at = TAILQ_FIRST(&machine->inbox); at; at = TAILQ_NEXT(at, next))
        step(bench, machine, &at->event);
    event = (struct event){.kind = EVENT_TURN_END};
    step(bench, machine, &event);
}

/* A function of its own, for callgrind to count. */
static __attribute__((noinline)) void counted_turn(struct bench *bench, unsigned index)
{
    turn(bench, index);
}

static void run_turns(struct bench *bench)
{
    bench->now_us += TURN_US;
    bench->rig.now_ms = bench->now_us / 1000;
    bench->turns++;
    for (unsigned i = 0; i < NODES; i++) {
        const uint64_t start_ns = clock_ns(CLOCK_MONOTONIC);

        if (bench->counting)
            counted_turn(bench, i);
        else
            turn(bench, i);
        bench->core_ns += clock_ns(CLOCK_MONOTONIC) - start_ns;
        node_rig_flush(&bench->rig, i);
    }
}

/* --- phases ---------------------------------------------------------------------------------- */

static void run_phase(struct bench *bench, struct phase phase)
{
    const char *name = phase.name, *only = bench->options.only;
    const uint64_t count = name ? bench->options.operations : bench->options.keys;
    uint64_t cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID), wall_ns = clock_ns(CLOCK_MONOTONIC);
    double share;

    bench->phase = phase;
    if (name && only && strcmp(name, only) != 0)
        return;
    bench->counting = name != NULL;
    bench->begun = bench->done = bench->core_ns = 0;
    bench->limit = count;
    for (unsigned slot = 0; slot < bench->options.waiting; slot++)
        send_request(bench, slot);
    while (bench->done < count)
        run_turns(bench);
    cpu_ns = clock_ns(CLOCK_PROCESS_CPUTIME_ID) - cpu_ns;
    wall_ns = clock_ns(CLOCK_MONOTONIC) - wall_ns;
    share = (double)bench->core_ns / (double)wall_ns;
    if (bench->counting) {
        printf("%-12s %6.2f us, beside %.2f us of the driver\n", name,
               (double)cpu_ns * share / 1e3 / (double)count,
               (double)cpu_ns * (1 - share) / 1e3 / (double)count);
    }
    bench->counting = false;
}

/* The rig's own settings suit small tests. The benchmark takes shoald's defaults. */
static void configure(struct node_config *config)
{
    config->partitions = PARTITIONS;
    config->read_repair_chance = (uint32_t)setting_find("read_repair_chance")->by_default.number;
    config->store.segment_bytes = 0;
    config->default_consistency = CONSISTENCY_LOCAL_QUORUM;
    config->default_dw = (uint32_t)setting_find("default_dw")->by_default.number;
}

static void form(struct bench *bench)
{
    node_rig_init(&bench->rig, NODES, NODES);
    bench->rig.configure = configure;
    bench->rig.answered = take_answer;
    node_rig_form(&bench->rig);
    for (unsigned i = 0; i < NODES; i++) {
        struct event space = {.kind = EVENT_DISK_SPACE,
                              .free_bytes = UINT64_C(1) << 40,
                              .total_bytes = UINT64_C(1) << 40};
        struct event client = {.kind = EVENT_CLIENT_OPEN};

        node_rig_feed(&bench->rig, i, &space);
        for (client.from = NODE_RIG_CLIENT + 1; client.from <= CLIENTS; client.from++)
            node_rig_feed(&bench->rig, i, &client);
    }
    node_rig_run(&bench->rig, REST_MS);
    bench->now_us = bench->rig.now_ms * 1000;
}

/* Returns when all nodes have built the index. */
static void declare_index(struct bench *bench)
{
    CLEANUP(buffer_fini) struct buffer fields = {0};
    struct rpc_request request = {.method = RPC_DECLARE_INDEX, .bucket = bytes_of_string("orders")};
    struct event event = {.kind = EVENT_CLIENT_BYTES, .from = NODE_RIG_CLIENT};

    pack_array(&fields, 1);
    pack_str(&fields, "city");
    request.value = buffer_bytes(&fields);
    rpc_options_default(&request.options);
    buffer_clear(&bench->scratch);
    rpc_request_encode(&request, &bench->scratch);
    event.bytes = buffer_bytes(&bench->scratch);
    bench->rig.answered = node_rig_take;
    node_rig_feed(&bench->rig, 0, &event);
    for (unsigned i = 0, waits = 0; i < NODES; waits++) {
        const struct sorted_sets *sets = &bench->rig.machines[i].whole.node->replica.sorted.sets;

        if (waits == BUILD_WAITS_MAX)
            abort();
        node_rig_run(&bench->rig, REST_MS);
        i += sets->count == 2 && sets->at[0]->whole && sets->at[1]->whole;
    }
    bench->rig.answered = take_answer;
    bench->now_us = bench->rig.now_ms * 1000;
}

static void run_registers(struct bench *bench)
{
    const char *only = bench->options.only;

    if (only && strncmp(only, "register", strlen("register")) != 0)
        return;
    run_phase(bench, (struct phase){.method = RPC_REGISTER_PUT});
    run_phase(bench, (struct phase){.name = "register", .method = RPC_REGISTER_PUT});
    run_phase(bench, (struct phase){.name = "register-get", .method = RPC_REGISTER_GET});
}

static void run_transactions(struct bench *bench)
{
    const char *only = bench->options.only;
    struct phase phase = {.method = RPC_REGISTER_COMMIT, .has_pairs = true};

    if (only && strcmp(only, "commit") != 0 && strcmp(only, "snapshot") != 0)
        return;
    run_phase(bench, phase);
    phase.name = "commit";
    run_phase(bench, phase);
    phase.name = "snapshot";
    phase.method = RPC_REGISTER_SNAPSHOT;
    run_phase(bench, phase);
}

static void run_documents(struct bench *bench)
{
    const char *only = bench->options.only;
    struct phase phase = {.method = RPC_PUT, .has_documents = true};

    if (only && strcmp(only, "document") != 0 && !strstr(only, "-term"))
        return;
    memset(bench->keys, 0, bench->options.keys * sizeof(struct key));
    run_phase(bench, phase);
    phase.name = "document";
    run_phase(bench, phase);
    declare_index(bench);
    phase.name = "same-term";
    run_phase(bench, phase);
    phase.name = "new-term";
    phase.changes_term = true;
    run_phase(bench, phase);
}

static void stop(struct bench *bench)
{
    node_rig_fini(&bench->rig);
    buffer_fini(&bench->scratch);
    buffer_fini(&bench->items);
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
        options.only = argv[5];
    if (hash_start() < 0 || options.waiting == 0 || options.keys < options.waiting)
        return 2;
    bench->options = options;
    bench->keys = mem_alloc(options.keys * sizeof(struct key));
    bench->at = mem_alloc(options.waiting * sizeof(*bench->at));
    bench->value = mem_alloc(options.value_size);
    form(bench);
    run_phase(bench, (struct phase){.method = RPC_PUT});
    run_phase(bench, (struct phase){.name = "put", .method = RPC_PUT});
    run_phase(bench, (struct phase){.name = "get", .method = RPC_GET});
    run_phase(bench, (struct phase){.name = "get-one", .method = RPC_GET, .reads_one = true});
    run_registers(bench);
    run_transactions(bench);
    run_documents(bench);
    stop(bench);
    return 0;
}
