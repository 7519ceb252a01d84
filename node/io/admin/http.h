/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of HTTP/1.1 (RFC 9110, 9112) that a scraper or a probe needs. It parses GET and HEAD
 * requests, and formats answers. Requests cannot have a body. There is no keep-alive, so every
 * answer says `Connection: close`. This file does no I/O. */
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
    bool head;         /* the method is HEAD, so the answer must have no body */
    struct bytes path; /* points into the request, and omits the query */
    struct bytes host; /* points to the Host header's value; empty if there is none */
    bool browser;      /* it has a header that browsers send and scrapers do not */
};

enum http_outcome {
    HTTP_E_MORE = 1, /* the request is incomplete, but valid so far */
    HTTP_E_REFUSED,  /* the request is invalid, and *ret_status is the status to answer with */
};

/* Parses a request, and returns 0 or an enum http_outcome. `bytes` must be everything that has
 * arrived on the connection. A refusal is final, whatever bytes arrive later. */
MUST_CHECK int http_parse(struct bytes bytes, struct http_request *ret_request,
                          enum http_status *ret_status);

const char *http_status_text(enum http_status status);

struct http_answer {
    enum http_status status;
    const char *type; /* the value of Content-Type */
    struct bytes body;
    uint64_t now_s; /* Unix time */
    bool head;      /* for a HEAD request: send the body's length, but not the body */
};
void http_answer_append(const struct http_answer *answer, struct buffer *buffer);
