/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that requests do without one owner that has just fallen silent.
 *
 *     sim_silence [CALL_PATTERN [SEED]]
 *
 * A node takes a silent peer for down only after a second. So a request with a timeout of one
 * second must turn to the other owners by itself. For each call in calls.c and each cluster below,
 * one node freezes just before node 0 gets a burst of that call, at all levels that tolerate one
 * owner down. All requests must succeed, except writes that were forwarded to the silent node.
 * Those must succeed with the default timeout, if they can be retried.
 *
 * Each other node is the silent one in turn, but with TESTS_QUICK set only the nodes 1 and 2. */
#include "proto/base/memory.h"
#include "proto/msgpack/tree.h"
#include "proto/wire/message.h"
#include "tests/sim/silence/calls.h"
#include "tests/sim/world/testbed.h"

#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    SHORT_TIMEOUT_MS = 1000,
    ROUND_TRIP_US = 110000, /* between regions; more than the margin of a relay */
    BURST = 128,            /* far more reads than a node may hedge */
    SILENCE_US = 60 * SECOND_US,
    KEY_SIZE = sizeof("key-000"),
};

/* The last two span regions. */
enum { LOCAL_LEVELS = 7, WIDE_LEVELS = 2 };
static const enum consistency levels[LOCAL_LEVELS + WIDE_LEVELS] = {
    CONSISTENCY_NONE,         CONSISTENCY_SLOPPY_QUORUM, CONSISTENCY_ANY,
    CONSISTENCY_ONE,          CONSISTENCY_TWO,           CONSISTENCY_LOCAL_ONE,
    CONSISTENCY_LOCAL_QUORUM, CONSISTENCY_QUORUM,        CONSISTENCY_EACH_QUORUM};

static const struct shape {
    const char *name;
    unsigned nodes, loops;
    bool two_regions; /* the odd nodes are in the other region */
} shapes[] = {
    {"three nodes", .nodes = 3, .loops = 2},
    {"five nodes", .nodes = 5, .loops = 1},
    {"two regions", .nodes = 6, .loops = 1, .two_regions = true},
};

struct trial {
    struct testbed bed;
    const struct shape *shape;
    unsigned silent; /* the node that freezes */
    network_stream stream;
    struct buffer input;
    unsigned size, unanswered; /* requests of a burst */
    struct slot {              /* a key, and the last request for it */
        char key[KEY_SIZE];
        enum consistency level;
        struct buffer context, error;
        bool forwarded_to_silent;
    } slots[BURST];
};

static bool on_frame(void *context, unsigned, unsigned to, network_stream, struct bytes content)
{
    struct trial *trial = CONTAINER_OF(context, struct trial, bed);
    struct message message;

    if (to != trial->silent || !message_decode(content, &message) ||
        message.kind != MESSAGE_FORWARD)
        return true;
    for (struct slot *slot = trial->slots; slot < trial->slots + trial->size; slot++) {
        if (memmem(message.payload.data, message.payload.size, slot->key, KEY_SIZE - 1))
            slot->forwarded_to_silent = true;
    }
    return true;
}

static void take_answer(struct trial *trial, struct bytes answer)
{
    CLEANUP(unpacked_fini) struct unpacked result = {0};
    const msgpack_object *batch, *error;
    struct rpc_response response;
    struct slot *slot;
    struct bytes bytes;

    if (rpc_response_decode(answer, &response) != 0 || response.id >= trial->size ||
        !unpack_part(&result, response.result)) {
        testbed_expect(&trial->bed, false, "an answer is malformed");
        return;
    }
    trial->unanswered--;
    slot = &trial->slots[response.id];
    batch = unpack_find(&result.root, "results");
    error = batch ? unpack_find(&batch->via.array.ptr[0], "error") : NULL;
    if (response.failed)
        buffer_append(&slot->error, response.message.data, response.message.size);
    if (error && unpack_bytes(&error->via.array.ptr[1], &bytes))
        buffer_append(&slot->error, bytes.data, bytes.size);
    buffer_clear(&slot->context);
    if (unpack_bytes(unpack_find(&result.root, "context"), &bytes))
        buffer_append(&slot->context, bytes.data, bytes.size);
}

static void on_client(struct testbed *bed, const struct network_event *event)
{
    struct trial *trial = CONTAINER_OF(bed, struct trial, bed);
    struct buffer *input = &trial->input;
    size_t size;

    if (event->kind == NETWORK_BYTES)
        buffer_append(input, event->bytes.data, event->bytes.size);
    while (input->size > 0 && message_size(buffer_bytes(input), &scan_answer, &size, NULL) == 0) {
        take_answer(trial, bytes_of(input->data, size));
        buffer_consume(input, size);
    }
}

/* Sends the call for all keys at once, and waits for the answers. */
static void send_burst(struct trial *trial, const struct key_call *call, uint32_t timeout_ms)
{
    struct testbed *bed = &trial->bed;
    const uint64_t node_ms = (bed->driver.machines[0].clock_us + bed->heap.now_us) / 1000;

    for (unsigned i = 0; i < trial->size; i++) {
        CLEANUP(buffer_fini) struct buffer message = {0};
        struct slot *slot = &trial->slots[i];
        const struct key_call_arguments arguments = {.id = i,
                                                     .timeout_ms = timeout_ms,
                                                     .node_ms = node_ms,
                                                     .key = bytes_of_string(slot->key),
                                                     .context = buffer_bytes(&slot->context),
                                                     .level = slot->level,
                                                     .wall_ms = driver_wall_ms(&bed->driver)};

        slot->forwarded_to_silent = false;
        key_call_encode(call, &arguments, &message);
        network_write(&bed->network, trial->stream, TESTBED_FIRST_CLIENT, buffer_bytes(&message));
    }
    trial->unanswered = trial->size;
    for (unsigned ms = 0; trial->unanswered > 0 && ms <= timeout_ms; ms += 10)
        testbed_run(bed, 10000);
    testbed_expect(bed, trial->unanswered == 0, "a request outlasts its timeout");
}

/* Fails the trial at any error that is not excused. Returns whether a request was forwarded to the
 * silent node. */
static bool judge(struct trial *trial, bool excuses_forwarded)
{
    bool forwarded = false;

    for (const struct slot *slot = trial->slots; slot < trial->slots + trial->size; slot++) {
        forwarded |= slot->forwarded_to_silent;
        if (slot->error.size == 0)
            continue;
        testbed_expect(&trial->bed, excuses_forwarded && slot->forwarded_to_silent,
                       "%s, node %u is silent: %s fails at the level `%s`: %.*s",
                       trial->shape->name, trial->silent, slot->key, consistency_name(slot->level),
                       (int)slot->error.size, (const char *)slot->error.data);
    }
    return forwarded;
}

/* Forms the cluster, stores what the call needs, and reads the contexts. */
static struct trial *trial_new(const struct key_call *call, const struct shape *shape,
                               uint64_t seed)
{
    const struct key_call storing = key_call_storing(call->held);
    const struct testbed_config config = {.nodes = shape->nodes,
                                          .loops = shape->loops,
                                          .two_regions = shape->two_regions,
                                          .round_trip_us = shape->two_regions ? ROUND_TRIP_US : 0,
                                          .on_client = on_client};
    struct trial *trial = mem_alloc(sizeof(*trial));

    testbed_init(&trial->bed, &config, seed);
    trial->bed.driver.hooks.frame = on_frame;
    trial->shape = shape;
    trial->stream = driver_connect(&trial->bed.driver, TESTBED_FIRST_CLIENT, 0, 0);
    /* A node works on only a few pages at a time. */
    trial->size = rpc_method_is(call->method, RPC_PAGED) ? ARRAY_SIZE(levels) : BURST;
    for (unsigned i = 0; i < BURST; i++) {
        (void)snprintf(trial->slots[i].key, KEY_SIZE, "key-%03u", i % 1000);
        trial->slots[i].level = CONSISTENCY_ALL;
    }
    send_burst(trial, &storing, TIMEOUT_MS_DEFAULT);
    /* A connection's first reads begin only a few at a time, because their size is unknown. A
     * second is too short for several such turns beside a silent owner in another region. */
    if (call->options & RPC_OPTION_CONTEXT || shape->two_regions)
        send_burst(trial, &(struct key_call){.method = RPC_GET}, TIMEOUT_MS_DEFAULT);
    (void)judge(trial, false);
    return trial;
}

static void trial_free(struct trial *trial)
{
    testbed_fini(&trial->bed);
    for (unsigned i = 0; i < BURST; i++) {
        buffer_fini(&trial->slots[i].context);
        buffer_fini(&trial->slots[i].error);
    }
    buffer_fini(&trial->input);
    mem_free(trial);
}

/* Only wide levels can notice silence in another region, and a follower refuses those. */
static enum consistency level_for(const struct trial *trial, const struct key_call *call,
                                  unsigned slot)
{
    if (call->method == RPC_FOLLOW)
        return levels[slot % LOCAL_LEVELS];
    if (trial->shape->two_regions && trial->silent % 2 == 1)
        return levels[LOCAL_LEVELS + slot % WIDE_LEVELS];
    return levels[slot % ARRAY_SIZE(levels)];
}

/* Tries the short timeout, and then the default one if the first has left forwarded writes
 * unjudged. */
static bool run_trials(const struct key_call *call, const struct shape *shape, unsigned silent,
                       uint64_t seed)
{
    static const uint32_t timeouts_ms[] = {SHORT_TIMEOUT_MS, TIMEOUT_MS_DEFAULT};
    const bool writes = rpc_methods[call->method].role == AUTH_WRITE;

    for (unsigned i = 0;; i++) {
        const bool excuses_forwarded = writes && timeouts_ms[i] == SHORT_TIMEOUT_MS;
        struct trial *trial = trial_new(call, shape, seed);
        bool forwarded, kept;

        trial->silent = silent;
        for (unsigned slot = 0; slot < trial->size; slot++)
            trial->slots[slot].level = level_for(trial, call, slot);
        driver_freeze(&trial->bed.driver, silent, trial->bed.heap.now_us + SILENCE_US);
        send_burst(trial, call, timeouts_ms[i]);
        forwarded = judge(trial, excuses_forwarded);
        kept = !trial->bed.failed;
        trial_free(trial);
        if (!kept || !excuses_forwarded || !forwarded || call->only_once)
            return kept;
    }
}

static bool run_call(const struct key_call *call, unsigned long long seed)
{
    const char *quick = getenv("TESTS_QUICK");
    const bool is_quick = quick && *quick != '\0';
    bool kept = true;

    for (const struct shape *shape = shapes; shape < shapes + ARRAY_SIZE(shapes); shape++) {
        for (unsigned silent = 1; silent < (is_quick ? 3 : shape->nodes); silent++)
            kept &= run_trials(call, shape, silent, seed);
    }
    if (kept)
        printf("scenario %s seed %llu: kept\n", call->name, seed);
    else
        printf("FAILED; replay: sim_silence %s %llu\n", call->name, seed);
    return kept;
}

static bool has_row(enum rpc_method method)
{
    for (unsigned i = 0; i < key_call_count; i++) {
        if (key_calls[i].method == method || key_calls[i].batch == method)
            return true;
    }
    return false;
}

int main(int count, char **words)
{
    const char *only = count > 1 ? words[1] : "*";
    const unsigned long long seed = count > 2 ? strtoull(words[2], NULL, 0) : 1;
    bool found = false, kept = true;

    if (hash_start() < 0)
        return 2;
    for (enum rpc_method method = RPC_NO_METHOD + 1; method < RPC_METHOD_END; method++)
        assert(has_row(method) || !rpc_method_is(method, RPC_ON_KEY | RPC_BATCH) ||
               rpc_method_is(method, RPC_INTERNAL));
    for (unsigned i = 0; i < key_call_count; i++) {
        if (fnmatch(only, key_calls[i].name, FNM_EXTMATCH) != 0)
            continue;
        found = true;
        kept &= run_call(&key_calls[i], seed);
    }
    if (!found)
        (void)fprintf(stderr, "sim_silence: there is no call %s\n", only);
    return found && kept ? 0 : 1;
}
