/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's Redis port, on registers in memory. A client gets the same answers whether its
 * bytes arrive at once, so that commands share turns, or one by one. Then two clients send them
 * while requests fail, and no memory may stay behind. The linker replaces libshoal's requests. */
#include "proto/base/memory.h"
#include "proto/client/lib/reply.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_transaction.h"
#include "proto/gateway/driver.h"
#include "proto/gateway/io/watchdog.h"
#include "proto/model/register_state.h"
#include "proto/msgpack/write.h"

#include <stdlib.h>

enum { REGISTERS_MAX = 64, REPLIES_MAX = 4096, INPUT_SIZE_MAX = 2048, VALUE_SIZE = 64 << 10 };
#define NOW_MS UINT64_C(1800000000000)

struct stored {
    struct buffer name, value;
    struct register_state state;
};

static struct {
    struct stored registers[REGISTERS_MAX];
    struct shoal_reply replies[REPLIES_MAX];
    unsigned first, last; /* of `replies` */
    uint64_t ids;
    bool fails;
    bool incomparable; /* the answers may depend on which commands share a turn */
    struct prng prng;
} world;

static void must(bool holds)
{
    if (!holds)
        abort();
}

static int answer(uint64_t tag, enum shoal_method method, const char *code, struct bytes result)
{
    struct shoal_reply *reply = &world.replies[world.last++ % REPLIES_MAX];

    must(world.last - world.first <= REPLIES_MAX);
    reply_init(reply, method);
    if (code)
        reply_fail(reply, code, REASON_NONE, "", "planted");
    else
        (void)reply_fill(reply, &(struct rpc_response){.result = result}, false, "");
    reply->may_apply = code && strcmp(code, "timeout") == 0;
    reply->tag = tag;
    return 0;
}

static struct stored *find(const struct shoal_register_request *request)
{
    CLEANUP(buffer_fini) struct buffer name = {0};

    buffer_append_u8(&name, (uint8_t)request->bucket.size);
    buffer_append(&name, request->bucket.data, request->bucket.size);
    buffer_append(&name, request->key.data, request->key.size);
    for (struct stored *at = world.registers; at < world.registers + REGISTERS_MAX; at++) {
        if (at->name.size == 0)
            buffer_append(&at->name, name.data, name.size);
        if (bytes_equal(buffer_bytes(&at->name), buffer_bytes(&name)))
            return at;
    }
    return NULL;
}

static struct register_outcome apply(struct stored *stored,
                                     const struct shoal_register_request *request)
{
    const struct shoal_register_options *options = &request->options;
    struct register_request change = {
        .action = (enum register_action)(request->method - SHOAL_REGISTER_GET),
        .condition =
            (enum register_condition[]){REGISTER_ALWAYS, REGISTER_IF_MATCH, REGISTER_IF_EXISTS,
                                        REGISTER_IF_MATCH}[options->condition],
        .match = options->version,
        .value = bytes_of(request->value.data, request->value.size),
        .ttl_ms = options->ttl_ms == SHOAL_TTL_KEEP ? 0 : options->ttl_ms,
        .keep_ttl = options->ttl_ms == SHOAL_TTL_KEEP,
        .amount = request->amount,
        .min = options->has_min ? options->min : INT64_MIN,
        .max = options->has_max ? options->max : INT64_MAX};
    struct register_outcome outcome;
    struct buffer copy = {0};

    bytes_store_big64(change.id.bytes, (NOW_MS << 16) + ++world.ids);
    outcome =
        register_state_apply(&stored->state, &change, &(struct register_rules){.wall_ms = NOW_MS});
    buffer_append(&copy, stored->state.value.data, stored->state.value.size);
    buffer_fini(&stored->value);
    stored->value = copy;
    stored->state.value = buffer_bytes(&copy);
    return outcome;
}

/* Returns the code with which a request for this register fails, or NULL. */
static const char *refusal(struct stored *stored, const struct shoal_register_request *request,
                           unsigned rarity)
{
    static const char *const faults[] = {"timeout", "overloaded", "too_large", "unavailable"};
    const uint64_t fault = world.fails ? prng_next(&world.prng) % (24 * rarity) : UINT64_MAX;

    must(request->options.ttl_ms <= TTL_MS_MAX || request->options.ttl_ms == SHOAL_TTL_KEEP);
    world.incomparable |= !stored || request->value.size > VALUE_SIZE;
    if (request->value.size > VALUE_SIZE)
        return "too_large";
    if (!stored || fault < ARRAY_SIZE(faults))
        return stored ? faults[fault] : "memory_full";
    stored->state.version += fault < 12; /* another writer */
    return NULL;
}

static void pack_register(struct buffer *result, const struct stored *stored,
                          struct register_outcome outcome, bool has_sum)
{
    pack_map(result, 3);
    pack_entry_uint(result, "version", outcome.version);
    pack_entry_uint(result, "expires_ms", stored->state.expires_ms);
    pack_str(result, "value");
    if (has_sum)
        pack_int(result, outcome.sum);
    else if (stored->state.has_value)
        pack_bin(result, stored->state.value);
    else
        pack_nil(result);
}

static struct shoal_register_request write_of(const struct shoal_op *op)
{
    return (struct shoal_register_request){
        .method = op->action == SHOAL_OP_PUT ? SHOAL_REGISTER_PUT : SHOAL_REGISTER_DELETE,
        .bucket = op->bucket,
        .key = op->key,
        .value = op->value,
        .options.ttl_ms = op->ttl_ms};
}

static bool condition_holds(const struct stored *stored, const struct shoal_op *op)
{
    const uint64_t version = stored->state.has_value ? stored->state.version : 0;

    if (op->condition == SHOAL_IF_MATCH)
        return version == op->version;
    return op->condition == SHOAL_ALWAYS || (op->condition == SHOAL_IF_EXISTS) == (version > 0);
}

/* NOLINTBEGIN(*-reserved-identifier,readability-identifier-naming,cert-dcl*): the linker's names.
 */
uint64_t __wrap_shoal_unix_ms(const struct shoal *shoal);
bool __wrap_shoal_next(struct shoal *shoal, struct shoal_reply *ret_reply);
int __wrap_shoal_submit(struct shoal *shoal, const struct shoal_request *request,
                        const uint64_t *id);
int __wrap_shoal_register_submit(struct shoal *shoal, const struct shoal_register_request *request,
                                 const uint64_t *id);
int __wrap_shoal_register_batch_submit(struct shoal *shoal,
                                       const struct shoal_register_request *request,
                                       const uint64_t *id);
int __wrap_shoal_commit_submit(struct shoal *shoal, const struct shoal_commit_request *request,
                               const uint64_t *id);
int __wrap_shoal_snapshot_submit(struct shoal *shoal, const struct shoal_snapshot_request *request,
                                 const uint64_t *id);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

uint64_t __wrap_shoal_unix_ms(const struct shoal *)
{
    return NOW_MS;
}

bool __wrap_shoal_next(struct shoal *, struct shoal_reply *ret_reply)
{
    if (world.first == world.last)
        return false;
    *ret_reply = world.replies[world.first++ % REPLIES_MAX];
    return true;
}

/* Every token is good, and every listing has one key. */
int __wrap_shoal_submit(struct shoal *, const struct shoal_request *request, const uint64_t *)
{
    CLEANUP(buffer_fini) struct buffer result = {0};

    pack_map(&result, 3);
    pack_str(&result, "cursor");
    pack_nil(&result);
    pack_entry_uint(&result, "done_ppm", 1000000);
    pack_entry_array(&result, "entries", 1);
    pack_map(&result, 2);
    pack_str(&result, "bucket");
    pack_bin(&result, bytes_of_string("redis"));
    pack_str(&result, "key");
    pack_bin(&result, bytes_of_string("a-b]c"));
    return answer(request->tag, request->method, NULL, buffer_bytes(&result));
}

int __wrap_shoal_register_submit(struct shoal *, const struct shoal_register_request *request,
                                 const uint64_t *)
{
    CLEANUP(buffer_fini) struct buffer result = {0};
    struct stored *stored = find(request);
    const char *code = refusal(stored, request, 1);
    struct register_outcome outcome;

    must(request->options.timeout_ms > 0);
    if (code)
        return answer(request->tag, request->method, code, bytes_of(NULL, 0));
    outcome = apply(stored, request);
    if (outcome.verdict != REGISTER_DONE) {
        return answer(request->tag, request->method,
                      outcome.verdict <= REGISTER_OUT_OF_BOUNDS ? "conflict" : "bad_request",
                      bytes_of(NULL, 0));
    }
    pack_register(&result, stored, outcome, request->method == SHOAL_REGISTER_ADD);
    return answer(request->tag, request->method, NULL, buffer_bytes(&result));
}

int __wrap_shoal_register_batch_submit(struct shoal *shoal,
                                       const struct shoal_register_request *request,
                                       const uint64_t *id)
{
    return __wrap_shoal_register_submit(shoal, request, id);
}

int __wrap_shoal_commit_submit(struct shoal *, const struct shoal_commit_request *request,
                               const uint64_t *)
{
    CLEANUP(buffer_fini) struct buffer result = {0};

    must(request->timeout_ms > 0 && request->op_count > 0);
    for (const struct shoal_op *op = request->ops; op < request->ops + request->op_count; op++) {
        const struct shoal_register_request write = write_of(op);
        struct stored *stored = find(&write);
        const char *code = refusal(stored, &write, (unsigned)request->op_count);

        if (code || !condition_holds(stored, op))
            return answer(request->tag, SHOAL_REGISTER_COMMIT, code ? code : "conflict",
                          bytes_of(NULL, 0));
    }
    for (const struct shoal_op *op = request->ops; op < request->ops + request->op_count; op++) {
        const struct shoal_register_request write = write_of(op);

        must(op->action == SHOAL_OP_CHECK || apply(find(&write), &write).verdict == REGISTER_DONE);
    }
    pack_map(&result, 0);
    return answer(request->tag, SHOAL_REGISTER_COMMIT, NULL, buffer_bytes(&result));
}

int __wrap_shoal_snapshot_submit(struct shoal *, const struct shoal_snapshot_request *request,
                                 const uint64_t *)
{
    CLEANUP(buffer_fini) struct buffer result = {0};

    must(request->timeout_ms > 0 && request->name_count > 0);
    pack_map(&result, 1);
    pack_entry_array(&result, "results", (uint32_t)request->name_count);
    for (size_t i = 0; i < request->name_count; i++) {
        const struct shoal_register_request get = {.method = SHOAL_REGISTER_GET,
                                                   .bucket = request->names[i].bucket,
                                                   .key = request->names[i].key};
        struct stored *stored = find(&get);
        const char *code = refusal(stored, &get, (unsigned)request->name_count);

        if (code)
            return answer(request->tag, SHOAL_REGISTER_SNAPSHOT, code, bytes_of(NULL, 0));
        pack_register(&result, stored, apply(stored, &get), false);
    }
    return answer(request->tag, SHOAL_REGISTER_SNAPSHOT, NULL, buffer_bytes(&result));
}
/* NOLINTEND(*-reserved-identifier,readability-identifier-naming,cert-dcl*) */

static bool open_tenant(struct gateway *, struct gateway_tenant *tenant, const char *)
{
    tenant->shoal = NULL;
    return true;
}

static void close_tenant(struct gateway *, struct gateway_tenant *)
{
}

static bool flush(struct gateway_connection *connection)
{
    buffer_append(connection->socket, connection->output.data, connection->output.size);
    buffer_clear(&connection->output);
    return true;
}

static void hang_up(struct gateway_connection *)
{
}

static void log_line(const char *)
{
}

static uint64_t run_limited(void (*work)(void *context), void *context, uint64_t limit_us)
{
    static bool has_watchdog;
    uint64_t used_us;

    must(has_watchdog || watchdog_open() == 0);
    has_watchdog = true;
    used_us = watchdog_run(work, context, limit_us);
    world.incomparable |= used_us >= limit_us;
    return used_us;
}

/* Whether a script could show random numbers, or addresses and the order that depends on them. */
static bool may_vary(struct bytes input)
{
    static const char *const words[] = {"random", "tostring", "pairs", "next"};
    bool found = false;

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        found |= memmem(input.data, input.size, words[i], strlen(words[i])) != NULL;
    return found;
}

static bool contains(const struct buffer *answers, const char *text)
{
    return answers->size > 0 && memmem(answers->data, answers->size, text, strlen(text));
}

/* A client that waits for each answer is told of a refused transaction in another way. */
static bool may_refuse_transaction(const struct buffer *whole, const struct buffer *single)
{
    return contains(single, "+QUEUED") &&
           (contains(whole, "-UNSUPPORTED ") || contains(whole, "-LIMIT ") ||
            contains(whole, "another database"));
}

static void settle(struct gateway *gateway)
{
    struct gateway_tenant tenant = {0};

    while (world.first != world.last || gateway_wake_us(gateway) != UINT64_MAX) {
        gateway->now_us += 100 * 1000;
        gateway_take_replies(&tenant);
        gateway_run(gateway);
    }
}

static void feed(struct gateway_connection *connection, struct bytes bytes)
{
    buffer_append(&connection->input, bytes.data, bytes.size);
    gateway_received(connection, bytes.size);
}

/* Returns whether the answers can be compared. */
static bool serve(struct bytes input, size_t piece, bool fails, struct buffer *answers)
{
    static const struct gateway_driver driver = {.open = open_tenant,
                                                 .close = close_tenant,
                                                 .flush = flush,
                                                 .hang_up = hang_up,
                                                 .log = log_line,
                                                 .run_limited = run_limited,
                                                 .shield = watchdog_shield};
    const struct gateway_settings settings = {
        .redis_bucket = "redis", .redis_non_atomic = input.size % 2, .connections_max = 2};
    struct gateway_connection *client;
    struct gateway gateway;

    world.fails = fails;
    world.incomparable = may_vary(input);
    world.prng = (struct prng){input.size};
    gateway_init(&gateway, &settings, &driver);
    client = gateway_accept(&gateway, GATEWAY_REDIS, answers);
    if (fails) {
        struct gateway_connection *leaves = gateway_accept(&gateway, GATEWAY_REDIS, answers);

        feed(leaves, input);
        gateway_run(&gateway);
        gateway_hang_up(leaves);
    }
    for (size_t at = 0; at < input.size; at += piece) {
        feed(client, bytes_of(input.data + at, MIN(piece, input.size - at)));
        settle(&gateway);
    }
    must(client->calls == 0 && !(client->progress & GATEWAY_WORKING));
    gateway_fini(&gateway);
    must(gateway.memory == 0 && !gateway.redis);
    for (struct stored *at = world.registers; at < world.registers + REGISTERS_MAX; at++) {
        buffer_fini(&at->name);
        buffer_fini(&at->value);
        register_state_fini(&at->state);
        *at = (struct stored){0};
    }
    return !world.incomparable;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    CLEANUP(buffer_fini) struct buffer whole = {0};
    CLEANUP(buffer_fini) struct buffer single = {0};
    const struct bytes input = bytes_of(data, MIN(size, (size_t)INPUT_SIZE_MAX));
    bool comparable;

    if (size == 0)
        return 0;
    comparable = serve(input, input.size, false, &whole);
    comparable &= serve(input, 1, false, &single) && !may_refuse_transaction(&whole, &single);
    must(!comparable || bytes_equal(buffer_bytes(&whole), buffer_bytes(&single)));
    (void)serve(input, input.size, true, &whole);
    return 0;
}
