/* SPDX-License-Identifier: Apache-2.0
 *
 * Receives HTTP/1.1 requests with llhttp. A head is collected whole before it is parsed, so each
 * header arrives in one piece. */
#include "proto/base/memory.h"
#include "proto/base/text.h"
#include "proto/base/value_limit.h"
#include "proto/gateway/http/http.h"

enum {
    HEAD_SIZE_MAX = 128 << 10,                       /* the largest context of a plain key fits */
    MESSAGE_SIZE_MAX = 2 * GATEWAY_REQUEST_SIZE_MAX, /* with the framing of chunks */
    SHORT_HEAD_SIZE = 8 << 10, /* a longer head is read on only when there is memory for it */
    /* Input is read this far ahead of the current request, so that a close behind pipelined
     * requests is noticed. */
    READ_AHEAD_SIZE = 4 << 10,
};

const char *const http_field_names[FIELD_COUNT] = {
    [FIELD_HOST] = "Host",
    [FIELD_AUTHORIZATION] = "Authorization",
    [FIELD_ORIGIN] = "Origin",
    [FIELD_FETCH_SITE] = "Sec-Fetch-Site",
    [FIELD_EXPECT] = "Expect",
    [FIELD_CONTENT_TYPE] = "Content-Type",
    [FIELD_CONTENT_ENCODING] = "Content-Encoding",
    [FIELD_CONTENT_RANGE] = "Content-Range",
    [FIELD_TRANSFER_ENCODING] = "Transfer-Encoding",
    [FIELD_CONTEXT] = "Shoal-Context",
    [FIELD_IDEMPOTENCY_KEY] = "Idempotency-Key",
    [FIELD_IF_MATCH] = "If-Match",
    [FIELD_IF_NONE_MATCH] = "If-None-Match",
};

struct http_state {
    struct http_request *request; /* NULL until the head of a request has arrived */
    size_t scanned;               /* bytes of that head scanned so far */
    bool waits;                   /* it waits for memory before it reads more of that head */
};

static struct http_request *request_of(llhttp_t *parser)
{
    return CONTAINER_OF(parser, struct http_request, parser);
}

static int on_url(llhttp_t *parser, const char *at, size_t size)
{
    request_of(parser)->target = bytes_of(at, size);
    return 0;
}

static int on_field(llhttp_t *parser, const char *at, size_t size)
{
    struct http_request *request = request_of(parser);

    request->field = -1;
    for (int i = 0; i < FIELD_COUNT && !request->has_head; i++) { /* trailers do not count */
        if (text_is(bytes_of(at, size), http_field_names[i]))
            request->field = i;
    }
    if (request->field < 0)
        return 0;
    if (request->fields[request->field].data && request->field < FIELD_IF_MATCH)
        return HTTP_BAD(request, "%s is given twice", http_field_names[request->field]) - 1;
    request->fields[request->field] = bytes_of(at, 0);
    return 0;
}

static int on_value(llhttp_t *parser, const char *at, size_t size)
{
    struct http_request *request = request_of(parser);

    if (request->field >= 0)
        request->fields[request->field] = http_trim(bytes_of(at, size));
    if (request->field >= FIELD_IF_MATCH) {
        buffer_append(&request->tags[request->field - FIELD_IF_MATCH], at, size);
        buffer_append_u8(&request->tags[request->field - FIELD_IF_MATCH], ',');
    }
    return 0;
}

static bool admit_size(struct http_request *request, uint64_t size)
{
    return size <= GATEWAY_REQUEST_SIZE_MAX ||
           http_refuse(request, 413, "too_large",
                       "a body has at most 16 MiB, and " VALUE_LIMIT_TEXT);
}

static int on_head(llhttp_t *parser)
{
    struct http_request *request = request_of(parser);
    const struct bytes coding = request->fields[FIELD_TRANSFER_ENCODING];

    request->has_head = true;
    if (parser->http_major != 1)
        return http_refuse(request, 505, "bad_request", "the gateway speaks HTTP/1.1") - 1;
    if (coding.data && (!text_is(coding, "chunked") || parser->http_minor == 0))
        return HTTP_BAD(request, "the only Transfer-Encoding is chunked, in HTTP/1.1") - 1;
    if (!admit_size(request, parser->content_length))
        return -1;
    request->declared = parser->content_length;
    request->owes_continue =
        parser->http_minor > 0 && text_is(request->fields[FIELD_EXPECT], "100-continue");
    return 0;
}

static int on_body(llhttp_t *parser, const char *at, size_t size)
{
    struct http_request *request = request_of(parser);

    if (!admit_size(request, request->body.size + size))
        return -1;
    buffer_append(&request->body, at, size);
    return 0;
}

static int on_complete(llhttp_t *parser)
{
    request_of(parser)->complete = true;
    request_of(parser)->keep_alive = llhttp_should_keep_alive(parser);
    return HPE_PAUSED;
}

static const llhttp_settings_t callbacks = {.on_url = on_url,
                                            .on_header_field = on_field,
                                            .on_header_value = on_value,
                                            .on_headers_complete = on_head,
                                            .on_body = on_body,
                                            .on_message_complete = on_complete};

/* Feeds bytes to the parser. Returns how many of them belong to this request. */
static size_t parse(struct http_request *request, struct bytes bytes)
{
    const char *data = (const char *)bytes.data;
    const llhttp_errno_t error = llhttp_execute(&request->parser, data, bytes.size);

    request->length += bytes.size;
    if (request->complete)
        return (size_t)(llhttp_get_error_pos(&request->parser) - data);
    if (error != HPE_OK)
        HTTP_BAD(request, "this is not HTTP/1.1: %s", llhttp_get_error_reason(&request->parser));
    else if (request->length > MESSAGE_SIZE_MAX)
        http_refuse(request, 413, "too_large", "the chunks of this body are too small");
    return bytes.size;
}

static struct http_request *request_new(struct gateway_connection *connection, struct bytes head)
{
    struct http_request *request = mem_alloc(sizeof(*request) + head.size);

    request->call.connection = connection;
    request->call.is_awaited = request->call.is_optional = true;
    request->gateway = connection->gateway;
    request->began_us = connection->gateway->now_us;
    request->head_size = head.size;
    if (head.size > 0)
        memcpy(request->head, head.data, head.size);
    llhttp_init(&request->parser, HTTP_REQUEST, &callbacks);
    return request;
}

static void end(struct gateway_connection *connection)
{
    struct http_state *state = connection->state;
    struct http_request *request = TAKE(state->request);

    if (!request)
        return;
    buffer_fini(&request->tags[0]);
    buffer_fini(&request->tags[1]);
    buffer_fini(&request->body);
    buffer_fini(&request->context);
    buffer_fini(&request->headers);
    http_free_json(request);
    http_batch_free(request->batch);
    json_items_fini(&request->items);
    mem_free(request->lock);
    mem_free(request);
    connection->held = 0;
}

enum head_scan { HEAD_PARTIAL, HEAD_WHOLE, HEAD_MALFORMED };

/* Looks for the end of a request's head, and rejects a lone CR or LF, or a folded line. Some
 * versions of llhttp accept those. A proxy in front might read them differently, and so let one
 * client add a request to another's. */
static enum head_scan scan_head(struct bytes input, size_t *scanned)
{
    for (size_t i = *scanned; i < MIN(input.size, (size_t)HEAD_SIZE_MAX); *scanned = ++i) {
        const uint8_t byte = input.data[i], before = i ? input.data[i - 1] : 0;

        if (byte > ' ' && before != '\r' && i > 0)
            continue;
        if ((before == '\r') != (byte == '\n') || (i == 0 && (byte < 'A' || byte > 'Z')) ||
            (before == '\n' && byte != '\r'))
            return HEAD_MALFORMED;
        if (byte == '\n' && i >= 3 && input.data[i - 2] == '\n') {
            *scanned = i + 1;
            return HEAD_WHOLE;
        }
    }
    return HEAD_PARTIAL;
}

static void skip(struct bytes *input, size_t size)
{
    *input = bytes_of(input->data + size, input->size - size);
}

/* A long head is in memory twice: as input, and as the request's copy. */
static bool reserve_head(struct gateway_connection *connection, size_t arrived)
{
    if (arrived <= SHORT_HEAD_SIZE || connection->held > 0)
        return true;
    if (!gateway_has_room(connection, 2 * (size_t)HEAD_SIZE_MAX, GATEWAY_TO_FINISH))
        return false;
    connection->held = 2 * (size_t)HEAD_SIZE_MAX;
    return true;
}

static void take_head(struct gateway_connection *connection, struct bytes *input)
{
    struct http_state *state = connection->state;
    enum head_scan scan;

    while (input->size > 0 && (input->data[0] == '\r' || input->data[0] == '\n'))
        skip(input, 1);
    state->waits = false;
    scan = scan_head(*input, &state->scanned);
    if (scan == HEAD_WHOLE) {
        state->request = request_new(connection, bytes_of(input->data, state->scanned));
        skip(input, parse(state->request, bytes_of(state->request->head, state->scanned)));
        state->scanned = 0;
        if (!state->request->has_head)
            HTTP_BAD(state->request, "this is not HTTP/1.1");
        return;
    }
    if (scan == HEAD_PARTIAL && input->size < HEAD_SIZE_MAX) {
        state->waits = !reserve_head(connection, input->size);
        if (!state->waits || !gateway_has_waited_too_long(connection))
            return;
    }
    state->request = request_new(connection, bytes_of(NULL, 0));
    if (scan == HEAD_MALFORMED) {
        HTTP_BAD(state->request, "this is not plain HTTP/1.1, whose lines end with CR LF and are "
                                 "not folded");
    } else if (input->size >= HEAD_SIZE_MAX) {
        http_refuse(state->request, 431, "too_large", "a request's head has at most 128 KiB");
    } else {
        http_refuse(state->request, 503, "overloaded", HTTP_MEMORY_IS_FULL);
    }
}

/* Returns false if the request was refused, or if it must wait for memory or for a node to check
 * its token. */
static bool may_receive_body(struct http_request *request, size_t arrived)
{
    const bool chunked = request->fields[FIELD_TRANSFER_ENCODING].data;

    if (!http_admit(request) ||
        !http_reserve_body(request, chunked ? request->body.size + arrived : request->declared))
        return false;
    if (request->body.capacity < request->declared)
        buffer_reserve(&request->body, request->declared);
    if (request->owes_continue)
        text_append(&request->call.connection->output, "HTTP/1.1 100 Continue\r\n\r\n");
    request->owes_continue = false;
    return true;
}

/* Receives until the request is whole, and then begins it. */
static void receive(struct gateway_connection *connection, struct bytes *input)
{
    struct http_state *state = connection->state;
    struct http_request *request = state->request;

    if (request && request->complete) {
        if (request->wanted && !request->answered &&
            http_reserve(request, request->wanted, request->resume))
            request->resume(request);
        return;
    }
    if (!request)
        take_head(connection, input);
    request = state->request;
    if (request && !request->complete && !request->answered &&
        may_receive_body(request, input->size) && input->size > 0)
        skip(input, parse(request, *input));
    if (request && request->complete) {
        gateway_request_began(connection);
        request->began_us = connection->gateway->now_us;
        request->reserved = 0; /* the body has arrived, so its actual size is counted from now on */
        http_route(request);
    }
}

/* Answers a waiting request early if the gateway stops or the client has closed. The call to the
 * cluster goes on, so the connection cannot take another request. */
static void end_wait_early(struct http_request *request)
{
    if (request->gateway->stopping) {
        http_refuse(request, 503, "not_ready", "the gateway stops; ask another");
    } else if (request->call.connection->input_ended) {
        request->keep_alive = false;
        HTTP_BAD(request, "a wait ends when its client closes the connection");
    }
}

static unsigned work(struct gateway_connection *connection, struct bytes *input)
{
    struct http_state *state = connection->state;
    const unsigned held_back = GATEWAY_PARTIAL | GATEWAY_WORKING | GATEWAY_PAUSED;

    while (connection->output.size < GATEWAY_OUTPUT_MAX) {
        struct http_request *request;

        receive(connection, input);
        request = state->request;
        if (!request && state->waits)
            return held_back;
        if (!request)
            return input->size > 0 ? GATEWAY_PARTIAL : 0;
        if (!request->complete && !request->answered)
            return request->admitted && !request->wanted ? GATEWAY_PARTIAL : held_back;
        if (request->waits && !request->answered)
            end_wait_early(request);
        if (!request->answered)
            return GATEWAY_WORKING | (input->size > READ_AHEAD_SIZE ? GATEWAY_PAUSED : 0);
        if (!request->keep_alive)
            return GATEWAY_CLOSE;
        assert(connection->calls == 0);
        end(connection);
        (void)gateway_login(connection, bytes_of(NULL, 0)); /* each request has its own token */
    }
    return GATEWAY_WORKING;
}

static unsigned advance(struct gateway_connection *connection)
{
    struct bytes input = buffer_bytes(&connection->input);
    const unsigned progress = work(connection, &input);
    struct http_request *request = ((struct http_state *)connection->state)->request;

    if (input.size < connection->input.size)
        buffer_consume(&connection->input, connection->input.size - input.size);
    if (request)
        http_count_memory(request);
    return progress;
}

#define CLOSING(status, length, body)                                                              \
    "HTTP/1.1 " status "\r\nConnection: close\r\nContent-Type: " HTTP_JSON                         \
    "\r\nContent-Length: " length "\r\n\r\n" body "\n"

const struct gateway_protocol http_protocol = {
    .name = "http",
    .state_size = sizeof(struct http_state),
    .needs_tls = CLOSING("400 Bad Request", "66",
                         "{\"code\":\"bad_request\",\"message\":\"use https://\","
                         "\"may_apply\":false}"),
    .advance = advance,
    .end = end};
