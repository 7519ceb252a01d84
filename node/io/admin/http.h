/* SPDX-License-Identifier: Apache-2.0
 *
 * As much of HTTP/1.1 (RFC 9110, 9112) as a scraper or a probe needs: reads the head of a GET or
 * HEAD, writes an answer with a body. No bodies of requests, no keep-alive: every answer says
 * `Connection: close`. Pure. */
#pragma once

#include "proto/base/bytes.h"

enum {
    HTTP_HEAD_SIZE_MAX = 8192,
    HTTP_HEADERS_MAX = 64,
};

enum http_status {
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_BODY_NOT_ALLOWED = 413,
    HTTP_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
    HTTP_VERSION_UNKNOWN = 505,
};

struct http_request {
    bool head;         /* HEAD: the answer goes without its body */
    struct bytes path; /* a view, without the query */
    struct bytes host; /* a view of the Host header; empty: none */
    bool browser;      /* it has a header that browsers send and scrapers do not */
};

enum http_outcome {
    HTTP_E_MORE = 1, /* incomplete, and nothing wrong so far */
    HTTP_E_REFUSED,  /* *ret_status says why; what follows is not worth reading */
};

/* `bytes` is all that has arrived on the connection. More bytes never undo a refusal. */
MUST_CHECK int http_parse(struct bytes bytes, struct http_request *ret_request,
                          enum http_status *ret_status);

const char *http_status_text(enum http_status status);

struct http_answer {
    enum http_status status;
    const char *type; /* of the body, as in Content-Type */
    struct bytes body;
    uint64_t now_s; /* Unix time */
    bool head;      /* the body is counted and left out */
};
void http_answer_append(const struct http_answer *answer, struct buffer *buffer);
