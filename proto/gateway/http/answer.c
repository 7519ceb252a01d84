/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes answers, and turns failures into statuses. */
#include "proto/base/base64.h"
#include "proto/base/text.h"
#include "proto/base/utf8.h"
#include "proto/client/lib/answers/wanted.h"
#include "proto/client/lib/reply.h"
#include "proto/gateway/http/http.h"

#include <stdarg.h>
#include <stdio.h>

/* nginx accepts only 4 KiB of headers, and treats a server that sends more as failed. */
enum { CONTEXT_SIZE_MAX = 1920 };   /* 2,560 in base64 */
enum { JSON_COPIED_MAX = 1 << 20 }; /* longer JSON is measured first, and encoded into the output */

/* These headers keep a browser from guessing a value's type, running it as a script or a page, or
 * caching it. */
static const char fixed_headers[] = "Cache-Control: no-store\r\n"
                                    "X-Content-Type-Options: nosniff\r\n"
                                    "Cross-Origin-Resource-Policy: same-origin\r\n";

static void add_number(struct buffer *buffer, uint64_t number)
{
    uint8_t room[TEXT_DIGITS_SIZE];
    const struct bytes digits = text_digits((int64_t)number, room);

    buffer_append(buffer, digits.data, digits.size);
}

static struct buffer *begin_header(struct http_request *request, const char *name)
{
    text_append(&request->headers, "\r\n");
    text_append(&request->headers, name);
    text_append(&request->headers, ": ");
    return &request->headers;
}

void http_header(struct http_request *request, const char *name, struct bytes value)
{
    struct buffer *headers = begin_header(request, name);

    for (size_t i = 0; i < value.size; i++)
        buffer_append_u8(headers,
                         value.data[i] >= ' ' && value.data[i] < 127 ? value.data[i] : '?');
}

void http_header_number(struct http_request *request, const char *name, uint64_t number)
{
    add_number(begin_header(request, name), number);
}

void http_header_counts(struct http_request *request, struct shoal_counts counts)
{
    if (counts.owners < 0 || counts.fallbacks < 0)
        return;
    http_header_number(request, "Shoal-Owners", (uint64_t)counts.owners);
    http_header_number(request, "Shoal-Fallbacks", (uint64_t)counts.fallbacks);
}

void http_header_unfit(struct http_request *request, const struct shoal_reply *reply)
{
    const struct shoal_bytes word = shoal_unfit_of(reply);

    if (word.size > 0)
        http_header(request, "Shoal-Unfit",
                    bytes_of(word.data, MIN(word.size, (size_t)SHOAL_CODE_SIZE)));
}

void http_header_context(struct http_request *request, struct shoal_bytes context)
{
    if (context.size > CONTEXT_SIZE_MAX)
        text_append(begin_header(request, http_field_names[FIELD_CONTEXT]), HTTP_CONTEXT_TOO_LARGE);
    else if (context.size > 0)
        base64_encode(http_bytes(context), begin_header(request, http_field_names[FIELD_CONTEXT]));
}

static const char *phrase_of(unsigned status)
{
    static const struct {
        unsigned status;
        const char *phrase;
    } phrases[] = {{200, "OK"},
                   {204, "No Content"},
                   {300, "Multiple Choices"},
                   {304, "Not Modified"},
                   {400, "Bad Request"},
                   {401, "Unauthorized"},
                   {403, "Forbidden"},
                   {404, "Not Found"},
                   {409, "Conflict"},
                   {412, "Precondition Failed"},
                   {424, "Failed Dependency"},
                   {503, "Service Unavailable"}};

    for (unsigned i = 0; i < ARRAY_SIZE(phrases); i++) {
        if (phrases[i].status == status)
            return phrases[i].phrase;
    }
    return status < 500 ? "Refused" : "Failed";
}

static enum gateway_result result_of(const struct http_request *request, unsigned status)
{
    if (status == HTTP_WRITES_FAILED)
        status = request->item_status;
    if (status < 400 || status == 404 || status == 409 || status == 412)
        return GATEWAY_DONE;
    return status < 500 ? GATEWAY_CLIENT_ERROR : GATEWAY_SERVER_ERROR;
}

bool http_answer_head(struct http_request *request, unsigned status, const char *type, size_t size)
{
    struct buffer *output = &request->call.connection->output;
    const bool head = request->parser.method == HTTP_HEAD;
    const bool has_body = type && !head && !request->call.connection->gone;

    if (request->answered || (has_body && status < 400 && !http_reserve_answer(request, size)))
        return false;
    request->answered = true;
    request->keep_alive &= !request->gateway->stopping;
    if (type)
        text_append(begin_header(request, "Content-Type"), type);
    if (type && !(head && status == 300)) /* the size is unknown, because HEAD has read no values */
        http_header_number(request, "Content-Length", size);
    if (!request->keep_alive || request->parser.http_minor == 0)
        text_append(begin_header(request, "Connection"),
                    request->keep_alive ? "keep-alive" : "close");
    if (status == 401)
        text_append(begin_header(request, "WWW-Authenticate"), "Bearer");
    text_append(begin_header(request, "Date"), request->gateway->date);
    buffer_reserve(output,
                   request->headers.size + sizeof(fixed_headers) + 64 + (has_body ? size : 0));
    text_append(output, "HTTP/1.1 ");
    add_number(output, status);
    text_append(output, " ");
    text_append(output, phrase_of(status));
    buffer_append(output, request->headers.data, request->headers.size);
    text_append(output, "\r\n");
    text_append(output, fixed_headers);
    text_append(output, "\r\n");
    gateway_request_ended(request->call.connection, result_of(request, status), request->began_us);
    request->reserved = 0;
    http_count_memory(request);
    return has_body;
}

void http_answer(struct http_request *request, unsigned status, const char *type,
                 struct shoal_bytes body)
{
    if (http_answer_head(request, status, type, body.size))
        buffer_append(&request->call.connection->output, body.data, body.size);
    gateway_count_memory(request->call.connection);
}

struct collector {
    struct buffer *text;
    size_t size, size_max;
};

static int collect(const char *text, size_t size, void *context)
{
    struct collector *collector = context;

    collector->size += size;
    if (collector->size <= collector->size_max)
        buffer_append(collector->text, text, size);
    return 0;
}

size_t http_encode_json(const json_t *json, struct buffer *text, size_t size_max)
{
    struct collector collector = {.text = text, .size_max = size_max};
    const int r = json_dump_callback(json, collect, &collector, JSON_COMPACT);

    assert(r == 0);
    return collector.size;
}

/* JSON can be six times as long as the bytes that it encodes, so a long answer is encoded directly
 * into the output once there is room for it. */
void http_answer_json(struct http_request *request, unsigned status, json_t *json)
{
    CLEANUP(buffer_fini) struct buffer text = {0};
    struct buffer *output = &request->call.connection->output;
    const size_t size = http_encode_json(json, &text, JSON_COPIED_MAX);

    if (http_answer_head(request, status, HTTP_JSON, size + 1)) {
        if (text.size == size)
            buffer_append(output, text.data, size);
        else
            (void)http_encode_json(json, output, size);
        text_append(output, "\n");
    }
    json_decref(json);
    gateway_count_memory(request->call.connection);
}

json_t *http_json_error(const char *code, const char *message)
{
    char texts[2][1024];

    (void)snprintf(texts[0], sizeof(texts[0]), "%s", code);
    (void)snprintf(texts[1], sizeof(texts[1]), "%s", message);
    text_make_readable(texts[0], strlen(texts[0]));
    text_make_readable(texts[1], strlen(texts[1]));
    return json_pack("{s:s,s:s,s:b}", "code", texts[0], "message", texts[1], "may_apply", false);
}

bool http_refuse(struct http_request *request, unsigned status, const char *code,
                 const char *format, ...)
{
    char message[HTTP_MESSAGE_SIZE];
    va_list arguments;

    va_start(arguments, format);
    (void)vsnprintf(message, sizeof(message), format, arguments);
    va_end(arguments);
    if (status == 503)
        http_header_number(request, "Retry-After", 1);
    http_answer_json(request, status, http_json_error(code, message));
    return false;
}

json_t *http_json_failure(const struct http_request *request, const struct shoal_reply *reply)
{
    char id[2 * SHOAL_REQUEST_ID_SIZE + 1], message[HTTP_MESSAGE_SIZE];
    const bool for_key = http_explain_key_refusal(request, reply, message);
    const bool may_apply = http_may_apply(request, reply);
    json_t *json = http_json_error(reply->code, for_key ? message : reply->message);

    json_object_set_new(json, "may_apply", json_boolean(may_apply));
    if (*shoal_reason_of(reply))
        json_object_set_new(json, "reason", json_string(shoal_reason_of(reply)));
    if (reply->retry_after_ms >= 0)
        http_set_number(json, "retry_after_ms", (uint64_t)reply->retry_after_ms);
    if (strcmp(reply->code, "conflict") == 0)
        http_set_number(json, "version", shoal_register_of(reply).version);
    if (shoal_failed_index(reply) >= 0)
        http_set_number(json, "index", (uint64_t)shoal_failed_index(reply));
    if (may_apply && !for_key && !sodium_is_zero(reply->request_id, SHOAL_REQUEST_ID_SIZE)) {
        (void)sodium_bin2hex(id, sizeof(id), reply->request_id, SHOAL_REQUEST_ID_SIZE);
        json_object_set_new(json, "idempotency_key", json_string(id));
    }
    return json;
}

unsigned http_status_of(const struct http_request *request, const struct shoal_reply *reply)
{
    static const struct {
        unsigned status;
        const char *codes;
    } rows[] = {
        {400, " bad_request "},
        {409, " conflict context_expired wrong_type too_many_siblings "},
        {413, " too_large "},
        {501, " unknown_method "},
        {503, " unreachable unavailable incomplete stale overloaded not_ready refused no_room "
              "disk_failed "},
        {504, " timeout unknown "},
        {507, " disk_full memory_full "},
    };
    struct wanted needs = {.name = "needs", .type = PACKED_STR};
    struct shoal_bytes details = reply->result;
    char message[HTTP_MESSAGE_SIZE];

    if (http_explain_key_refusal(request, reply, message))
        return 422; /* no 504, because another repeat would not help */
    if (reply_has_reason(reply, REASON_INDEX_CONFLICT))
        return 409; /* no 503, because only a drop helps */
    if (strcmp(reply->code, "unauthorized") == 0) {
        const bool known = wanted_read(&details, &needs, 1) && needs.found &&
                           !bytes_equal(needs.value.bytes, bytes_of_string("token"));

        return known ? 403 : 401;
    }
    for (unsigned i = 0; i < ARRAY_SIZE(rows); i++) {
        if (!http_words_contain(rows[i].codes, bytes_of_string(reply->code)))
            continue;
        /* HTTP libraries repeat any request after a 503, so it must mean that nothing was written.
         */
        return rows[i].status == 503 && http_may_apply(request, reply) ? 504 : rows[i].status;
    }
    return 502;
}

void http_fail(struct http_request *request, const struct shoal_reply *reply)
{
    json_t *failure = http_json_failure(request, reply);
    const unsigned status = http_status_of(request, reply);

    /* libshoal's message about a token names a node, and does not say how HTTP sends one. */
    if (status == 401 && !*shoal_reason_of(reply))
        json_object_set_new(failure, "message", json_string(HTTP_TOKEN_ADVICE));
    if (status == 401)
        gateway_token_was_refused(request->call.connection);
    if (status >= 503)
        http_header_number(request, "Retry-After", (MAX(reply->retry_after_ms, 1) + 999) / 1000);
    http_header_unfit(request, reply);
    http_answer_json(request, status, failure);
}
