/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives plain keys of Shoal in the way that redis_driver.c drives Valkey: each client writes its
 * pipeline to one socket, and does little more than find the ends of the answers. A client library
 * would take as much processor time as the nodes do, and slow them down on shared cores.
 *
 * An update is a put with the context of the record's last put, so only the client that owns a
 * record may update it. If the driver's name has "-r1", gets ask for `r: 1`. */
#include "proto/base/memory.h"
#include "proto/msgpack/read.h"
#include "proto/wire/rpc.h"
#include "tests/bench/compare/load.h"

#include <err.h>
#include <stdlib.h>

enum { CONTEXT_SIZE_MAX = 127 };

static struct {
    bool reads_one;
    size_t value_size;
    struct last_put {
        uint8_t size, context[CONTEXT_SIZE_MAX];
    } *puts; /* by record */
    struct buffer requests;
    const struct pipeline *pipelines[CLIENTS];
} driver;

static void open_shoal(const struct setup *setup)
{
    driver.reads_one = strstr(setup->driver, "-r1");
    driver.value_size = setup->value_size;
    driver.puts = mem_alloc(setup->records * sizeof(*driver.puts));
    sockets_open(setup->ports, setup->port_count);
}

/* The id of a request is its place in the pipeline. */
static void append_request(const struct operation *operation, unsigned place)
{
    struct rpc_request request = {
        .id = place,
        .method = RPC_GET,
        .bucket = bytes_of_string("ycsb"),
        .key = bytes_of(operation->key, KEY_SIZE),
        .options = {.set = RPC_OPTION_TIMEOUT_MS, .timeout_ms = SILENCE_MS}};

    if (operation->kind == OPERATION_UPDATE) {
        const struct last_put *last = &driver.puts[operation->record];

        request.method = RPC_PUT;
        request.value = operation->value;
        request.options.set |= last->size > 0 ? RPC_OPTION_CONTEXT : 0;
        request.options.context = bytes_of(last->context, last->size);
    } else if (operation->kind != OPERATION_READ) {
        errx(EXIT_FAILURE, "this driver has only reads and updates");
    } else if (driver.reads_one) {
        request.options.set |= RPC_OPTION_R;
        request.options.r = 1;
    }
    rpc_request_encode(&request, &driver.requests);
}

static void send_shoal(unsigned client, const struct pipeline *pipeline)
{
    driver.pipelines[client] = pipeline;
    buffer_clear(&driver.requests);
    for (unsigned place = 0; place < pipeline->count; place++)
        append_request(&pipeline->at[place], place);
    sockets_send(client, driver.requests.data, driver.requests.size);
}

/* Returns a reader that stands at the value of this entry, or an empty one. */
static struct reader find_entry(struct bytes map, const char *name)
{
    struct reader reader = {.rest = map};
    struct bytes key, value;
    struct packed head;

    if (!packed_next(&reader, &head) || head.type != PACKED_MAP)
        return (struct reader){0};
    for (uint64_t i = 0; i < head.number && packed_bytes(&reader, &key); i++) {
        if (bytes_equal(key, bytes_of_string(name)))
            return reader;
        if (!packed_take(&reader, &scan_answer, &value))
            break;
    }
    return (struct reader){0};
}

static void check_value(struct bytes result)
{
    struct reader values = find_entry(result, "values");
    struct packed list;
    struct bytes value;

    if (!packed_next(&values, &list) || list.number != 1 || !packed_bytes(&values, &value) ||
        value.size != driver.value_size)
        errx(EXIT_FAILURE, "a get did not find one whole value");
}

static void keep_context(struct bytes result, struct last_put *last)
{
    struct reader siblings = find_entry(result, "siblings"), entry = find_entry(result, "context");
    struct bytes context;
    uint64_t count;

    if (!packed_uint(&siblings, 1, &count) || !packed_bytes(&entry, &context) ||
        context.size > CONTEXT_SIZE_MAX)
        errx(EXIT_FAILURE, "a put did not replace the record's value");
    last->size = (uint8_t)context.size;
    memcpy(last->context, context.data, context.size);
}

static void take_answer(unsigned client, struct bytes answer)
{
    const struct pipeline *pipeline = driver.pipelines[client];
    struct rpc_response response;

    if (rpc_response_decode(answer, &response) != 0 || response.id >= pipeline->count)
        errx(EXIT_FAILURE, "an answer is malformed");
    if (response.failed) {
        errx(EXIT_FAILURE, "a request failed: %.*s", (int)response.message.size,
             (const char *)response.message.data);
    }
    if (pipeline->at[response.id].kind == OPERATION_READ)
        check_value(response.result);
    else
        keep_context(response.result, &driver.puts[pipeline->at[response.id].record]);
    load_answered(client, response.id, 0);
}

static void take_answers(unsigned client, struct buffer *input)
{
    size_t taken = 0, size;

    while (taken < input->size && message_size(bytes_of(input->data + taken, input->size - taken),
                                               &scan_answer, &size, NULL) == 0) {
        take_answer(client, bytes_of(input->data + taken, size));
        taken += size;
    }
    buffer_consume(input, taken);
}

static void wait_shoal(void)
{
    sockets_wait(take_answers);
}

const struct driver shoal_driver = {open_shoal, send_shoal, wait_shoal, NULL};
