/* SPDX-License-Identifier: Apache-2.0
 *
 * RESP, the protocol of Redis: reads requests and writes answers. A request is an array of bulk
 * strings, or an inline request, which is a line of words. */
#pragma once

#include "proto/base/text.h"

#include <stdarg.h>

enum { RESP_ARGUMENTS_MAX = 1 << 17, RESP_LINE_SIZE_MAX = 64 << 10 };

enum resp_outcome { RESP_E_MORE = 1, RESP_E_MALFORMED };

/* The progress of scanning one request, so that a request that arrives in pieces is scanned only
 * once. It begins as zeroes. */
struct resp_scanner {
    size_t size;         /* bytes of the request's complete parts */
    size_t needed;       /* the request has at least so many bytes */
    unsigned count;      /* the number of arguments; an empty line has none */
    unsigned seen;       /* the number of arguments that have arrived completely */
    const char *problem; /* says what is wrong, after RESP_E_MALFORMED */
    bool is_too_long;    /* the request is valid RESP, but exceeds RESP_ARGUMENTS_MAX */
};

/* Scans the request at the start of `input`. Returns 0 if it is complete, and otherwise an enum
 * resp_outcome. Zero the scanner before the next request. */
MUST_CHECK int resp_scan(struct resp_scanner *scanner, struct bytes input);
/* Copies the arguments of a complete request into `room`, which must be as large as the request.
 * `ret_arguments` gets views of the copies. */
void resp_arguments(struct bytes request, uint8_t *room, struct bytes *ret_arguments);

/* Accepts only the shortest decimal form, as Redis does. */
MUST_CHECK bool resp_to_integer(struct bytes text, int64_t *ret_number);

void resp_status(struct buffer *answer, const char *text);
void resp_integer(struct buffer *answer, int64_t number);
void resp_bulk(struct buffer *answer, struct bytes value);
void resp_text(struct buffer *answer, const char *text);
void resp_array(struct buffer *answer, size_t count);
void resp_map(struct buffer *answer, size_t pairs, bool resp3);
void resp_null(struct buffer *answer, bool resp3);
void resp_null_array(struct buffer *answer, bool resp3);
/* Appends an error, whose text must begin with a code in capitals. Control characters are
 * replaced. */
void resp_error(struct buffer *answer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void resp_error_list(struct buffer *answer, const char *format, va_list arguments)
    __attribute__((format(printf, 2, 0)));

/* Expands to the two arguments of "%.*s" that show the first 128 bytes of a client's argument. */
#define RESP_SHOWN(argument) (int)MIN((argument).size, 128), (const char *)(argument).data

#define RESP_SYNTAX_ERROR "ERR syntax error"
#define RESP_NO_INTEGER   "ERR value is not an integer or out of range"
