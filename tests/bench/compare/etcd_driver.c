/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives the leader of etcd with conditional writes: transactions that put a value if the key's
 * `mod_revision` is the known one. A pipeline is one transaction, which loads etcd many times
 * faster than single writes do. The reads of a transfer are one transaction too, and are
 * linearizable.
 *
 * etcd speaks gRPC, which is protocol buffers over HTTP/2 (RFC 9113). A client here has one small
 * call under way, always of the same method, so it needs very little of either. A gRPC library
 * would take so much of the cores, which the generator shares with the servers, that etcd would
 * look slower than it is. */
#include "tests/bench/compare/load.h"

#include <err.h>
#include <stdlib.h>

enum { FRAME_HEAD_SIZE = 9, GRPC_HEAD_SIZE = 5, PING_SIZE = 8, FRAME_SIZE_MAX = 16 << 10 };
enum { CALL_SIZE_MAX = 32 << 10 }; /* always fits the windows of flow control */
enum { DATA = 0, HEADERS = 1, RESET = 3, SETTINGS = 4, PING = 6, GO_AWAY = 7, WINDOW_UPDATE = 8 };
enum { END_STREAM = 1, ACK = 1, END_HEADERS = 4 };

/* The numbers of fields in etcd's rpc.proto. */
enum {
    TXN_COMPARE = 1,
    TXN_SUCCESS = 2,
    COMPARE_TARGET = 2,
    COMPARE_KEY = 3,
    COMPARE_MOD_REVISION = 6,
    TARGET_MOD_REVISION = 2, /* a value of COMPARE_TARGET */
    OPERATION_RANGE = 1,
    OPERATION_PUT = 2,
    RANGE_KEY = 1,
    PUT_KEY = 1,
    PUT_VALUE = 2,
    RESPONSE_HEADER = 1,
    RESPONSE_SUCCEEDED = 2,
    RESPONSE_RESULTS = 3,
    HEADER_REVISION = 3,
    RANGE_RECORDS = 2,
    RECORD_MOD_REVISION = 3,
    RECORD_VALUE = 5,
};

static struct {
    uint32_t calls;
    const struct pipeline *transfer; /* NULL unless the present call belongs to a transfer */
    struct buffer answer;
} connections[CLIENTS];

static struct buffer output;

/* --- protocol buffers --- */

static void append_varint(struct buffer *buffer, uint64_t number)
{
    for (; number >= 128; number >>= 7)
        buffer_append_u8(buffer, (uint8_t)(number | 128));
    buffer_append_u8(buffer, (uint8_t)number);
}

static void append_number(struct buffer *buffer, unsigned field, uint64_t number)
{
    append_varint(buffer, field << 3);
    append_varint(buffer, number);
}

static void append_bytes(struct buffer *buffer, unsigned field, const void *data, size_t size)
{
    append_varint(buffer, field << 3 | 2);
    append_varint(buffer, size);
    buffer_append(buffer, data, size);
}

/* Appends `inner` as a field, and empties it. */
static void append_message(struct buffer *buffer, unsigned field, struct buffer *inner)
{
    append_bytes(buffer, field, inner->data, inner->size);
    buffer_clear(inner);
}

static uint64_t take_varint(struct bytes *message)
{
    uint64_t number = 0;

    for (unsigned shift = 0; message->size > 0 && shift < 64; shift += 7) {
        const uint8_t byte = message->data[0];

        *message = bytes_of(message->data + 1, message->size - 1);
        number |= (uint64_t)(byte & 127) << shift;
        if (byte < 128)
            break;
    }
    return number;
}

/* Moves past the next field with this number. Returns its value if it is numeric, or 0 if there is
 * none. An inner message goes to `ret_inner`. */
static uint64_t take_field(struct bytes *message, unsigned field, struct bytes *ret_inner)
{
    while (message->size > 0) {
        const uint64_t tag = take_varint(message), number = take_varint(message);
        const struct bytes inner =
            bytes_of(message->data, tag & 2 ? MIN(number, message->size) : 0);

        *message = bytes_of(message->data + inner.size, message->size - inner.size);
        if (tag >> 3 == field) {
            *ret_inner = inner;
            return number;
        }
    }
    *ret_inner = bytes_of(NULL, 0);
    return 0;
}

static uint64_t find_number(struct bytes message, unsigned field)
{
    struct bytes inner;

    return take_field(&message, field, &inner);
}

static struct bytes find_inner(struct bytes message, unsigned field)
{
    struct bytes inner;

    (void)take_field(&message, field, &inner);
    return inner;
}

/* --- HTTP/2 --- */

static void append_big_endian(uint64_t number, unsigned size)
{
    while (size-- > 0)
        buffer_append_u8(&output, (uint8_t)(number >> 8 * size));
}

static void begin_frame(unsigned type, unsigned flags, uint32_t stream, size_t size)
{
    append_big_endian(size, 3);
    append_big_endian(type, 1);
    append_big_endian(flags, 1);
    append_big_endian(stream, 4);
}

static void flush(unsigned client)
{
    sockets_send(client, output.data, output.size);
    buffer_clear(&output);
}

/* The first call adds its headers to the server's table (RFC 7541), and later calls name them by
 * their places there, as a gRPC library does. */
static void append_headers(uint32_t stream)
{
    static const char first[] = "\203\206" /* POST, http */
                                "\104\024/etcdserverpb.KV/Txn"
                                "\101\004etcd"
                                "\137\020application/grpc"
                                "\100\002te\010trailers";
    const char *block = stream == 1 ? first : "\203\206\301\300\277\276";

    begin_frame(HEADERS, END_HEADERS, stream, strlen(block));
    buffer_append(&output, block, strlen(block));
}

static void open_etcd(const struct setup *setup)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

    if (setup->port_count != 1)
        errx(EXIT_FAILURE, "give only the port of the leader");
    sockets_open(setup->ports, 1);
    for (unsigned client = 0; client < CLIENTS; client++) {
        buffer_append(&output, preface, strlen(preface));
        begin_frame(SETTINGS, 0, 0, 0);
        begin_frame(WINDOW_UPDATE, 0, 0, 4); /* room for all answers of a run */
        append_big_endian(1 << 30, 4);
        flush(client);
    }
}

static void append_write(struct buffer *transaction, const struct operation *operation)
{
    static struct buffer part, put;

    if (operation->kind == OPERATION_READ)
        errx(EXIT_FAILURE, "the driver for etcd has only writes");
    if (operation->kind == OPERATION_CONDITIONAL) {
        append_number(&part, COMPARE_TARGET, TARGET_MOD_REVISION);
        append_bytes(&part, COMPARE_KEY, operation->key, KEY_SIZE);
        append_number(&part, COMPARE_MOD_REVISION, operation->version);
        append_message(transaction, TXN_COMPARE, &part);
    }
    append_bytes(&put, PUT_KEY, operation->key, KEY_SIZE);
    append_bytes(&put, PUT_VALUE, operation->value.data, operation->value.size);
    append_message(&part, OPERATION_PUT, &put);
    append_message(transaction, TXN_SUCCESS, &part);
}

static void append_read(struct buffer *transaction, const struct operation *operation)
{
    static struct buffer part, range;

    append_bytes(&range, RANGE_KEY, operation->key, KEY_SIZE);
    append_message(&part, OPERATION_RANGE, &range);
    append_message(transaction, TXN_SUCCESS, &part);
}

static void send_call(unsigned client, const struct pipeline *pipeline)
{
    static struct buffer transaction;
    const uint32_t stream = 2 * connections[client].calls++ + 1;

    buffer_clear(&transaction);
    for (unsigned i = 0; i < pipeline->count; i++) {
        if (connections[client].transfer && pipeline->at[i].kind == OPERATION_READ)
            append_read(&transaction, &pipeline->at[i]);
        else
            append_write(&transaction, &pipeline->at[i]);
    }
    if (transaction.size > CALL_SIZE_MAX)
        errx(EXIT_FAILURE, "a pipeline for etcd may have at most %d bytes", CALL_SIZE_MAX);

    append_headers(stream);
    for (size_t sent = 0; sent < transaction.size;) {
        const unsigned head_size = sent == 0 ? GRPC_HEAD_SIZE : 0;
        const size_t size = MIN(transaction.size - sent, (size_t)FRAME_SIZE_MAX - head_size);

        begin_frame(DATA, sent + size == transaction.size ? END_STREAM : 0, stream,
                    head_size + size);
        append_big_endian(transaction.size, head_size); /* its first byte: not compressed */
        buffer_append(&output, transaction.data + sent, size);
        sent += size;
    }
    flush(client);
}

static void send_etcd(unsigned client, const struct pipeline *pipeline)
{
    connections[client].transfer = NULL;
    send_call(client, pipeline);
}

static void transact_etcd(unsigned client, const struct pipeline *pipeline)
{
    connections[client].transfer = pipeline;
    send_call(client, pipeline);
}

static void take_reads(unsigned client, struct bytes response)
{
    struct bytes result;

    while (take_field(&response, RESPONSE_RESULTS, &result) > 0) {
        const struct bytes record = find_inner(find_inner(result, OPERATION_RANGE), RANGE_RECORDS);

        transfers_read(client, find_inner(record, RECORD_VALUE),
                       find_number(record, RECORD_MOD_REVISION));
    }
}

static void take_answer(unsigned client, struct bytes answer)
{
    const struct pipeline *transfer = connections[client].transfer;
    struct bytes response, header;
    bool succeeded;

    if (answer.size <= GRPC_HEAD_SIZE)
        errx(EXIT_FAILURE, "etcd answered a call with an error; its log may say why");
    response = bytes_of(answer.data + GRPC_HEAD_SIZE, answer.size - GRPC_HEAD_SIZE);
    succeeded = find_number(response, RESPONSE_SUCCEEDED) != 0;
    header = find_inner(response, RESPONSE_HEADER);
    if (transfer && transfer->at[0].kind == OPERATION_READ)
        take_reads(client, response);
    else if (transfer)
        transfers_committed(client, succeeded);
    else if (succeeded)
        load_all_answered(client, find_number(header, HEADER_REVISION));
    else
        errx(EXIT_FAILURE, "the condition of a write did not hold");
}

static void take_frame(unsigned client, unsigned type, unsigned flags, struct bytes body)
{
    if (type == DATA) {
        buffer_append(&connections[client].answer, body.data, body.size);
    } else if (type == HEADERS && (flags & END_STREAM)) {
        take_answer(client, buffer_bytes(&connections[client].answer));
        buffer_clear(&connections[client].answer);
    } else if ((type == SETTINGS || type == PING) && !(flags & ACK)) {
        begin_frame(type, ACK, 0, type == PING ? PING_SIZE : 0);
        buffer_append(&output, body.data, type == PING ? PING_SIZE : 0);
        flush(client);
    } else if (type == RESET || type == GO_AWAY) {
        errx(EXIT_FAILURE, "etcd has ended a call or a connection");
    }
}

static void take_frames(unsigned client, struct buffer *input)
{
    while (input->size >= FRAME_HEAD_SIZE) {
        const uint8_t *head = input->data;
        const size_t size = bytes_load_big64(head) >> 40;

        if (input->size < FRAME_HEAD_SIZE + size)
            return;
        take_frame(client, head[3], head[4], bytes_of(head + FRAME_HEAD_SIZE, size));
        buffer_consume(input, FRAME_HEAD_SIZE + size);
    }
}

static void wait_etcd(void)
{
    sockets_wait(take_frames);
}

const struct driver etcd_driver = {open_etcd, send_etcd, wait_etcd, transact_etcd};
