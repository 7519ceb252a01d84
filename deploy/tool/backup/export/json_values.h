/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON as programs write it for `shoal load`: in arrays, over several lines, and with numbers that
 * the parser does not take. */
#pragma once

#include "deploy/tool/cli/lines.h"

#include <jansson.h>

/* Whether a file that begins so holds JSON objects, whatever its name says. */
bool json_values_recognise(struct bytes sample);
/* Whether the objects are in an array, or spread over lines. Otherwise each line is one object. */
bool json_values_span_lines(struct bytes sample);

struct json_values { /* all zeroes at first */
    bool in_array;
    const char *error; /* why reading stopped early */
};

/* Appends the next object or array element to `text`. One that spans several lines loses the white
 * space outside its strings. Returns false at the end of the file, or with `error` set. */
MUST_CHECK bool json_values_next(struct json_values *values, struct lines *lines,
                                 struct buffer *text, uint64_t *ret_line);

/* As json_loadb. NaN, Infinity and numbers beyond a double become null, and integers beyond 64 bits
 * strings. */
json_t *json_values_parse(struct bytes text, json_error_t *ret_error);
