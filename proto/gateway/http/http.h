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
#include "proto/gateway/http/items.h"
#include "proto/model/index_fields.h"
#include "proto/model/query_parts.h"

#include <llhttp.h>

#include <jansson.h>
#include <sodium.h>

#define HTTP_JSON  "application/json"
#define HTTP_BYTES "application/octet-stream"

#define HTTP_TOKEN_ADVICE                                                                          \
    "the token is missing or unknown; send the last word of its file as Authorization: Bearer "    \
    "TOKEN, or as the password of Basic authentication"

#define HTTP_MEMORY_IS_FULL "other large requests and answers fill the gateway's memory"

/* The header Shoal-Context has this text if the real context would exceed a proxy's limit for
 * headers. If the header were left out, a client would send its next put without a context, and
 * overwrite values that it never saw. */
#define HTTP_CONTEXT_TOO_LARGE "too-large"

/* The status of a batch in which a write has failed. Others may have been applied, so it must be
 * one that HTTP libraries do not repeat. Some repeat 408, 409, 413, 429 and most from 500 on. */
enum { HTTP_WRITES_FAILED = 424 };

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

/* The values of a parameter that is repeated for each field of a secondary index. */
struct http_index_fields {
    struct bytes at[INDEX_FIELDS_MAX];
    unsigned count;
};

/* The query's parameters, and the headers that act like them. */
struct http_options {
    struct shoal_options plain;
    uint64_t given; /* has a bit for each parameter that was given, by its row in query.c */
    bool base64, registers, reverse, force;
    uint64_t wait_ms, version, limit, key_ttl_ms, expires_ms;
    struct shoal_bytes prefix, after, before, cursor, holder, lease;
    struct query_parts parts; /* all but `missing` */
    struct http_index_fields missing, field;
};

struct http_request {
    struct gateway_call call;
    struct gateway *gateway;
    uint64_t began_us;

    llhttp_t parser;
    bool has_head, complete, keep_alive, answered;
    bool admitted;      /* its body may be received */
    bool owes_continue; /* the client waits for 100 Continue */
    size_t declared;    /* the body's size according to Content-Length */
    bool waits;         /* it waits for a change; a stop or the client's close ends that early */
    int field;          /* the header whose value comes next; -1: one that is ignored */
    size_t length;      /* the bytes of the request that were parsed so far */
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
    /* For a read, the function that repeats it if its answer had to be dropped for lack of memory.
     * It is NULL for a write. */
    void (*reread)(struct http_request *request);
    uint64_t id_mask; /* XORed into the Idempotency-Key to get the request id (http_toggle_id) */

    /* What a handler keeps between its calls. */
    enum shoal_type type;
    struct shoal_register_request write;
    unsigned attempts;
    bool removes; /* the request removes elements or fields of a set or map */
    struct http_lock *lock;
    struct http_batch *batch;
    unsigned item_status;    /* the highest status that a failed write of a batch would get alone */
    struct json_items items; /* of a transaction */

    size_t head_size;
    uint8_t head[]; /* the views above point into it */
};

static inline struct http_request *http_request_of(struct gateway_call *call)
{
    return CONTAINER_OF(call, struct http_request, call);
}

static inline bool http_has_idempotency_key(const struct http_request *request)
{
    return request->options.plain.set & SHOAL_OPTION_REQUEST_ID;
}

/* Go's library repeats any request that has the header, even with the value `none`. */
static inline bool http_may_be_repeated(const struct http_request *request)
{
    return request->fields[FIELD_IDEMPOTENCY_KEY].data;
}

/* Clears the request id in a reply, so that the error offers the client no Idempotency-Key. Use it
 * for a write that cannot safely be repeated under its id. */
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

/* Unless noted otherwise, a function below that returns false has already answered the request with
 * an error. */

/* routes.c */
void http_route(struct http_request *request);
/* Checks the token before a large body is kept. It also returns false while a node is being asked
 * about the token. */
MUST_CHECK bool http_admit(struct http_request *request);
/* Returns the text before the separator, and leaves the text after it in `rest`. Without a
 * separator it returns all, and sets rest->data to NULL. */
struct bytes http_split(struct bytes *rest, char separator);
struct bytes http_trim(struct bytes text);

/* request_memory.c. The functions that reserve memory also return false if the request has to wait
 * for it. */
void http_count_memory(struct http_request *request);
/* Raises `reserved` to `size`. If there is no room now, it neither waits nor answers. */
MUST_CHECK bool http_try_reserve(struct http_request *request, size_t size);
/* Works like http_try_reserve, but if there is no room, the request waits, and `resume` is called
 * once there is. `resume` may be NULL. */
MUST_CHECK bool http_reserve(struct http_request *request, size_t size,
                             void (*resume)(struct http_request *request));
MUST_CHECK bool http_reserve_body(struct http_request *request, size_t size);
MUST_CHECK bool http_reserve_answer(struct http_request *request, size_t size);

/* repeats.c. The nodes treat a write with a known request id as a repeat. So the id must depend not
 * only on the Idempotency-Key, but also on everything that determines what is written. These four
 * functions return a digest of those parts, which is called the mask. */
uint64_t http_register_mask(const struct shoal_register_request *write);
uint64_t http_plain_mask(const struct shoal_options *options);
uint64_t http_change_mask(const struct shoal_change_request *change);
uint64_t http_commit_mask(const struct shoal_commit_request *commit);
/* XORs the mask into `id`. That turns an Idempotency-Key into the write's request id, or back. An
 * id of all zeroes stays unchanged. */
void http_toggle_id(uint64_t mask, uint8_t id[static SHOAL_REQUEST_ID_SIZE]);
MUST_CHECK bool http_read_idempotency_key(struct http_request *request, struct bytes text);
/* Refuses an add to a register unless the request has an Idempotency-Key, which may be `none`. */
MUST_CHECK bool http_allow_add(struct http_request *request);
bool http_may_apply(const struct http_request *request, const struct shoal_reply *reply);
/* http_explain_key_refusal returns whether a register has refused the write because the time in its
 * Idempotency-Key is too old or too far ahead. If so, it writes the message for the client. */
enum { HTTP_MESSAGE_SIZE = 512 };
bool http_explain_key_refusal(const struct http_request *request, const struct shoal_reply *reply,
                              char ret_message[static HTTP_MESSAGE_SIZE]);

/* query.c. `accepted` lists the parameters and headers that the route allows, with a space before
 * and after each name. Only a route with names in its path takes `base64`. */
MUST_CHECK bool http_read_options(struct http_request *request, struct bytes query,
                                  const char *accepted, bool has_names);
bool http_has_option(const struct http_request *request, const char *name);
/* Decodes a bucket or key of the path, in place. */
MUST_CHECK bool http_read_name(struct http_request *request, struct bytes text,
                               struct shoal_bytes *ret_name);
/* Unlike the others, this does not answer the request if it fails. */
MUST_CHECK bool http_decode_base64(struct bytes text, struct buffer *ret_bytes);

/* answer.c */
void http_header(struct http_request *request, const char *name, struct bytes value);
void http_header_number(struct http_request *request, const char *name, uint64_t number);
/* Adds the header Shoal-Unfit, if the node that answered is unfit. */
void http_header_unfit(struct http_request *request, const struct shoal_reply *reply);
/* Adds the headers Shoal-Owners and Shoal-Fallbacks, if the node has reported those counts. */
void http_header_counts(struct http_request *request, struct shoal_counts counts);
void http_header_context(struct http_request *request, struct shoal_bytes context);
/* Writes a complete answer. For a HEAD request, only the size of `body` is used. */
void http_answer(struct http_request *request, unsigned status, const char *type,
                 struct shoal_bytes body);
/* Writes the status line and the headers. If it returns true, the caller must append the `size`
 * bytes of the body to the connection's output at once. */
MUST_CHECK bool http_answer_head(struct http_request *request, unsigned status, const char *type,
                                 size_t size);
/* Encodes `json`, and appends at most `size_max` bytes of it to `text`. Returns the size of the
 * whole encoding. */
size_t http_encode_json(const json_t *json, struct buffer *text, size_t size_max);
/* Answers with `json` as the body, and releases the caller's reference to it. */
void http_answer_json(struct http_request *request, unsigned status, json_t *json);
bool http_refuse(struct http_request *request, unsigned status, const char *code,
                 const char *format, ...) __attribute__((format(printf, 4, 5)));
#define HTTP_BAD(request, ...) http_refuse(request, 400, "bad_request", __VA_ARGS__)
unsigned http_status_of(const struct http_request *request, const struct shoal_reply *reply);
void http_fail(struct http_request *request, const struct shoal_reply *reply);
json_t *http_json_error(const char *code, const char *message);
json_t *http_json_failure(const struct http_request *request, const struct shoal_reply *reply);

/* json.c */
MUST_CHECK bool http_read_json(struct http_request *request); /* also frees the body */
void http_free_json(struct http_request *request);
/* Refuses the request unless `object` is a JSON object whose members are all named in `members`, a
 * list with spaces between the names. */
MUST_CHECK bool http_read_object(struct http_request *request, json_t *object, const char *members);
/* Reads a JSON string, or an object {"base64": ...}, as bytes. The view lives as long as `json`.
 * Base64 is decoded in place, so read each value only once. */
MUST_CHECK bool http_read_bytes(struct http_request *request, json_t *json, const char *name,
                                struct shoal_bytes *ret_bytes);
MUST_CHECK bool http_read_integer(struct http_request *request, const json_t *json,
                                  const char *name, int64_t *ret_number);
/* Puts the object's member `context`, if it has one, into the options. */
MUST_CHECK bool http_read_context(struct http_request *request, json_t *object,
                                  struct shoal_options *options);
bool http_words_contain(const char *words, struct bytes word);
json_t *http_json_bytes(struct shoal_bytes bytes);
json_t *http_json_count(int64_t count);
void http_set_number(json_t *object, const char *name, uint64_t number);
/* Adds a key's count, elements or fields to `object`. `types` has the bit 1 << type for each type
 * to show. */
void http_set_items(json_t *object, struct shoal_typed typed, unsigned types);
json_t *http_json_register(const struct shoal_register *found);
/* Returns the state of a key or register in a reply as a JSON object. */
json_t *http_json_state(const struct shoal_reply *reply);

/* The handlers. */
void http_key_get(struct http_request *request);
void http_key_put(struct http_request *request);
void http_key_delete(struct http_request *request);
void http_wait(struct http_request *request);
void http_list(struct http_request *request);
void http_scan(struct http_request *request);
void http_follow(struct http_request *request);
void http_index_list(struct http_request *request);
void http_index_change(struct http_request *request);
void http_typed_get(struct http_request *request);
void http_typed_change(struct http_request *request);
void http_register_get(struct http_request *request);
void http_register_write(struct http_request *request);
void http_lock(struct http_request *request);
void http_batch(struct http_request *request);
void http_commit(struct http_request *request);
void http_snapshot(struct http_request *request);

void http_batch_free(struct http_batch *batch);
/* Handles a write without a context. A put becomes an overwrite, unless it has `lww` or sets
 * `overwrite` itself. A delete is refused if it has an Idempotency-Key. */
MUST_CHECK bool http_complete_write(struct http_request *request, struct shoal_request *write);
/* Returns a register request with this request's bucket, key, timeout_ms, ttl_ms and
 * Idempotency-Key. */
struct shoal_register_request http_register_request(const struct http_request *request,
                                                    enum shoal_method method);
