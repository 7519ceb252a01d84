/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's HTTP interface; ../openapi.yaml describes it. A connection works on one request at
 * a time. protocol.c receives it, routes.c admits it and finds its handler, query.c reads its
 * options, and the handler answers through answer.c, at once or when its calls have ended. */
#pragma once

#include "proto/client/shoal.h"
#include "proto/client/shoal_register.h"
#include "proto/client/shoal_types.h"
#include "proto/gateway/gateway.h"

#include <llhttp.h>

#include <jansson.h>
#include <sodium.h>

#define HTTP_JSON  "application/json"
#define HTTP_BYTES "application/octet-stream"

#define HTTP_TOKEN_ADVICE                                                                          \
    "the token is missing or unknown; send the last word of its file as Authorization: Bearer "    \
    "TOKEN"

/* The headers that the gateway reads. */
enum http_field {
    FIELD_HOST,
    FIELD_AUTHORIZATION,
    FIELD_ORIGIN,
    FIELD_FETCH_SITE,
    FIELD_EXPECT,
    FIELD_CONTENT_TYPE,
    FIELD_CONTENT_ENCODING,
    FIELD_CONTENT_RANGE,
    FIELD_TRANSFER_ENCODING,
    FIELD_CONTEXT,
    FIELD_IDEMPOTENCY_KEY,
    FIELD_IF_MATCH,
    FIELD_IF_NONE_MATCH,
    FIELD_COUNT
};
extern const char *const http_field_names[FIELD_COUNT];

/* The query's parameters, and the headers that act like them. */
struct http_options {
    struct shoal_options plain;
    uint64_t given; /* a bit for each row of query.c */
    bool base64, registers, reverse, force;
    uint64_t wait_ms, version, limit, key_ttl_ms, expires_ms;
    struct shoal_bytes prefix, after, before, cursor, holder, lease;
};

struct http_request {
    struct gateway_call call;
    struct gateway *gateway;
    uint64_t began_us;

    llhttp_t parser;
    bool has_head, complete, keep_alive, answered;
    bool waits;    /* for a change; a stop or the client's close ends that */
    int field;     /* whose value comes next; -1: one that is not read */
    size_t length; /* of the message so far */
    struct bytes target, fields[FIELD_COUNT]; /* `data` is NULL for a header that is absent */
    struct buffer tags[2];                    /* all lines of If-Match, and of If-None-Match */
    struct buffer body, context;
    struct buffer headers; /* of the answer */

    struct shoal_bytes bucket, key;
    struct http_options options;
    json_t *json; /* the body of a POST */

    /* What a handler keeps between its calls. */
    enum shoal_type type;
    struct shoal_register_request write;
    unsigned attempts;
    struct http_lock *lock;
    struct http_batch *batch;

    size_t head_size;
    uint8_t head[]; /* the views above look into it */
};

static inline struct http_request *http_request_of(struct gateway_call *call)
{
    return CONTAINER_OF(call, struct http_request, call);
}

static inline bool http_is_named(const struct http_request *request) /* has an Idempotency-Key */
{
    return request->options.plain.set & SHOAL_OPTION_REQUEST_ID;
}

/* For a write that cannot be repeated under its id, so that its error offers no Idempotency-Key. */
static inline void http_forget_id(struct shoal_reply *reply)
{
    memset(reply->request_id, 0, sizeof(reply->request_id));
}

static inline struct bytes http_bytes(struct shoal_bytes view)
{
    return bytes_of(view.data, view.size);
}

static inline struct shoal_bytes http_view(const struct buffer *buffer)
{
    return shoal_view(buffer->data, buffer->size);
}

/* Functions that return bool have answered the request if they return false. */

/* routes.c */
void http_route(struct http_request *request);
/* Returns what precedes the separator, or all, and leaves what follows it; NULL if it is absent. */
struct bytes http_split(struct bytes *rest, char separator);
struct bytes http_trim(struct bytes text);

/* query.c. `accepted` names parameters and headers, with a space before and after each. */
MUST_CHECK bool http_read_options(struct http_request *request, struct bytes query,
                                  const char *accepted);
bool http_has_option(const struct http_request *request, const char *name);
/* Decodes a bucket or key of the path, in place. */
MUST_CHECK bool http_read_name(struct http_request *request, struct bytes text,
                               struct shoal_bytes *ret_name);
/* This does not answer. */
MUST_CHECK bool http_decode_base64(struct bytes text, struct buffer *ret_bytes);

/* answer.c */
void http_header(struct http_request *request, const char *name, struct bytes value);
void http_header_number(struct http_request *request, const char *name, uint64_t number);
void http_header_context(struct http_request *request, struct shoal_bytes context);
/* For HEAD, only the size of `body` counts. */
void http_answer(struct http_request *request, unsigned status, const char *type,
                 struct shoal_bytes body);
void http_answer_json(struct http_request *request, unsigned status, json_t *json); /* takes it */
bool http_refuse(struct http_request *request, unsigned status, const char *code,
                 const char *format, ...) __attribute__((format(printf, 4, 5)));
#define HTTP_BAD(request, ...) http_refuse(request, 400, "bad_request", __VA_ARGS__)
void http_fail(struct http_request *request, const struct shoal_reply *reply);
json_t *http_json_error(const char *code, const char *message);
json_t *http_json_failure(const struct shoal_reply *reply);

/* json.c */
MUST_CHECK bool http_read_json(struct http_request *request);
/* Refuses all but an object with some of these members, which are written like `accepted`. */
MUST_CHECK bool http_read_object(struct http_request *request, json_t *object, const char *members);
/* The view lives as long as `json`, which it changes, so it is read once. */
MUST_CHECK bool http_read_bytes(struct http_request *request, json_t *json, const char *name,
                                struct shoal_bytes *ret_bytes);
MUST_CHECK bool http_read_integer(struct http_request *request, const json_t *json,
                                  const char *name, int64_t *ret_number);
/* Puts the object's member `context`, if it has one, into the options. */
MUST_CHECK bool http_read_context(struct http_request *request, json_t *object,
                                  struct shoal_options *options);
bool http_lists(const char *words, struct bytes word);
json_t *http_json_bytes(struct shoal_bytes bytes);
json_t *http_json_count(int64_t count);
void http_set_number(json_t *object, const char *name, uint64_t number);
void http_set_items(json_t *object, struct shoal_typed typed, unsigned types); /* bits of types */
json_t *http_json_state(const struct shoal_reply *reply); /* of a key, data type or register */

/* The handlers. */
void http_key_get(struct http_request *request);
void http_key_put(struct http_request *request);
void http_key_delete(struct http_request *request);
void http_wait(struct http_request *request);
void http_list(struct http_request *request);
void http_scan(struct http_request *request);
void http_typed_get(struct http_request *request);
void http_typed_change(struct http_request *request);
void http_register_get(struct http_request *request);
void http_register_write(struct http_request *request);
void http_lock(struct http_request *request);
void http_batch(struct http_request *request);

void http_batch_free(struct http_batch *batch);
size_t http_batch_size(const struct http_batch *batch);
/* Makes a put without a context overwrite, and refuses a named delete without one. */
MUST_CHECK bool http_complete_write(struct http_request *request, struct shoal_request *write);
/* With the request's bucket, key, timeout_ms, ttl_ms and Idempotency-Key. */
struct shoal_register_request http_register_request(const struct http_request *request,
                                                    enum shoal_method method);
/* Turns an Idempotency-Key into the write's request id, or back; zeroes stay. A register takes any
 * write with a known id for a repeat, so the id must depend on what is written. Gateways of all
 * versions must compute the same. */
void http_toggle_id(const struct shoal_register_request *write,
                    uint8_t id[static SHOAL_REQUEST_ID_SIZE]);
