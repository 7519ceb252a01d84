/* SPDX-License-Identifier: Apache-2.0
 *
 * The gateway's HTTP interface; ../openapi.yaml describes it. A connection works on one request at
 * a time. protocol.c receives it, routes.c admits it and finds its handler, query.c reads its
 * options, and the handler answers through answer.c, at once or when its calls have ended.
 * request_memory.c keeps a request within the memory budget, and repeats.c handles the header
 * Idempotency-Key. */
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

#define HTTP_MEMORY_IS_FULL "other large requests and answers fill the gateway's memory"

/* Stands in Shoal-Context for a context that would take the headers past a proxy's limit. Without
 * the header, a client would send its next put without a context, and overwrite what it never saw.
 */
#define HTTP_CONTEXT_TOO_LARGE "too-large"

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
    uint64_t given; /* a bit for each row of query.c that was given */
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
    bool admitted;      /* its body may be received */
    bool owes_continue; /* the client waits for 100 Continue */
    size_t declared;    /* by Content-Length */
    bool waits;         /* it waits for a change, until a stop or the client's close */
    int field;          /* the header whose value comes next; -1: one that is ignored */
    size_t length;      /* of the message so far */
    struct bytes target, fields[FIELD_COUNT]; /* `data` is NULL for a header that is absent */
    struct buffer tags[2];                    /* all lines of If-Match, and of If-None-Match */
    struct buffer body, context;
    struct buffer headers; /* of the answer */

    struct shoal_bytes bucket, key;
    struct http_options options;
    json_t *json;     /* the body of a POST */
    size_t json_size; /* an estimate of its memory */

    size_t reserved; /* bytes reserved in the budget for its body, and later for its answer */
    /* The request waits until it can reserve this much, and then calls `resume`. 0: no wait. */
    size_t wanted;
    void (*resume)(struct http_request *request);
    void (*reread)(struct http_request *request); /* the handler of a GET */
    uint64_t id_mask; /* turns its Idempotency-Key into the request id, and back */

    /* What a handler keeps between its calls. */
    enum shoal_type type;
    struct shoal_register_request write;
    unsigned attempts;
    bool removes; /* elements or fields of a data type */
    struct http_lock *lock;
    struct http_batch *batch;

    size_t head_size;
    uint8_t head[]; /* the views above point into it */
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
/* Checks the token before a large body is kept. It also returns false while a node is being asked
 * about the token. */
MUST_CHECK bool http_admit(struct http_request *request);
/* Returns the text before the separator, and leaves the text after it in `rest`. Without a
 * separator it returns all, and sets rest->data to NULL. */
struct bytes http_split(struct bytes *rest, char separator);
struct bytes http_trim(struct bytes text);

/* request_memory.c. These return false also if the request has to wait. */
void http_count_memory(struct http_request *request);
/* Raises `reserved` to `size`. If there is no room now, it neither waits nor answers. */
MUST_CHECK bool http_try_reserve(struct http_request *request, size_t size);
/* The same, but if there is no room, the request waits, and `resume` is called when there is.
 * `resume` may be NULL. */
MUST_CHECK bool http_reserve(struct http_request *request, size_t size,
                             void (*resume)(struct http_request *request));
MUST_CHECK bool http_reserve_body(struct http_request *request, size_t size);
MUST_CHECK bool http_reserve_answer(struct http_request *request, size_t size);

/* repeats.c. The nodes take a write with a known id for a repeat, so the id must depend on all that
 * decides what is written. A mask is a digest of that. */
uint64_t http_register_mask(const struct shoal_register_request *write);
uint64_t http_plain_mask(const struct shoal_options *options);
uint64_t http_change_mask(const struct shoal_change_request *change);
/* Turns an Idempotency-Key into the write's request id, or back; zeroes stay. */
void http_toggle_id(uint64_t mask, uint8_t id[static SHOAL_REQUEST_ID_SIZE]);
MUST_CHECK bool http_read_idempotency_key(struct http_request *request, struct bytes text);
bool http_may_apply(const struct http_request *request, const struct shoal_reply *reply);
/* Whether a register has refused the write for the time in its Idempotency-Key. If so, this writes
 * the message for the client. */
enum { HTTP_MESSAGE_SIZE = 512 };
bool http_explain_key(const struct http_request *request, const struct shoal_reply *reply,
                      char ret_message[static HTTP_MESSAGE_SIZE]);

/* query.c. `accepted` names parameters and headers, with a space before and after each. */
MUST_CHECK bool http_read_options(struct http_request *request, struct bytes query,
                                  const char *accepted);
bool http_has_option(const struct http_request *request, const char *name);
/* Decodes a bucket or key of the path, in place. */
MUST_CHECK bool http_read_name(struct http_request *request, struct bytes text,
                               struct shoal_bytes *ret_name);
/* Unlike the others, this does not answer the request if it fails. */
MUST_CHECK bool http_decode_base64(struct bytes text, struct buffer *ret_bytes);

/* answer.c */
void http_header(struct http_request *request, const char *name, struct bytes value);
void http_header_number(struct http_request *request, const char *name, uint64_t number);
/* Says why the node that answered is unfit, if it is. */
void http_header_unfit(struct http_request *request, const struct shoal_reply *reply);
/* Says how many owners and fallbacks took part, if the node has told that. */
void http_header_counts(struct http_request *request, struct shoal_counts counts);
void http_header_context(struct http_request *request, struct shoal_bytes context);
/* For HEAD, only the size of `body` counts. */
void http_answer(struct http_request *request, unsigned status, const char *type,
                 struct shoal_bytes body);
/* Writes all but the body. True: append its `size` bytes to the connection's output now. */
MUST_CHECK bool http_answer_head(struct http_request *request, unsigned status, const char *type,
                                 size_t size);
/* Appends as much of the text as fits into `size_max` bytes, and returns the size of all of it. */
size_t http_encode_json(const json_t *json, struct buffer *text, size_t size_max);
void http_answer_json(struct http_request *request, unsigned status, json_t *json); /* takes it */
bool http_refuse(struct http_request *request, unsigned status, const char *code,
                 const char *format, ...) __attribute__((format(printf, 4, 5)));
#define HTTP_BAD(request, ...) http_refuse(request, 400, "bad_request", __VA_ARGS__)
void http_fail(struct http_request *request, const struct shoal_reply *reply);
json_t *http_json_error(const char *code, const char *message);
json_t *http_json_failure(const struct http_request *request, const struct shoal_reply *reply);

/* json.c */
MUST_CHECK bool http_read_json(struct http_request *request); /* frees the body */
void http_free_json(struct http_request *request);
/* Refuses anything but an object whose members are among `members`, a list like `accepted`. */
MUST_CHECK bool http_read_object(struct http_request *request, json_t *object, const char *members);
/* The view lives as long as `json`. Base64 is decoded in place, so read each value only once. */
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
void http_follow(struct http_request *request);
void http_typed_get(struct http_request *request);
void http_typed_change(struct http_request *request);
void http_register_get(struct http_request *request);
void http_register_write(struct http_request *request);
void http_lock(struct http_request *request);
void http_batch(struct http_request *request);

void http_batch_free(struct http_batch *batch);
/* Makes a put without a context overwrite, and refuses a named delete without one. */
MUST_CHECK bool http_complete_write(struct http_request *request, struct shoal_request *write);
/* Returns a register request with this request's bucket, key, timeout_ms, ttl_ms and
 * Idempotency-Key. */
struct shoal_register_request http_register_request(const struct http_request *request,
                                                    enum shoal_method method);
