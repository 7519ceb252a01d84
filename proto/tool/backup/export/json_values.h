/* SPDX-License-Identifier: Apache-2.0
 *
 * JSON as programs write it for `shoal load`: in arrays, over several lines, and with numbers that
 * the parser does not take. */
#pragma once

#include "proto/tool/cli/lines.h"

#include <jansson.h>

/* Whether a file holds JSON objects, judged by its first bytes (`text`), not by its extension. */
bool json_values_recognise(struct bytes text);
/* Whether the objects are in an array, or spread over lines. Otherwise each line is one object. */
bool json_values_span_lines(struct bytes sample);

struct json_values { /* The state of json_values_next. It begins as all zeroes. */
    bool in_array;
    const char *error; /* why reading stopped early */
};

/* Appends the next object or array element to `text`. One that spans several lines loses the white
 * space outside its strings. Returns false at the end of the file, or with `error` set. */
MUST_CHECK bool json_values_next(struct json_values *values, struct lines *lines,
                                 struct buffer *text, uint64_t *ret_line);

/* Parses as json_loadb does, but also accepts numbers that jansson refuses. NaN, Infinity and
 * numbers too large for a double become null, and integers of more than 64 bits become strings. */
json_t *json_values_parse(struct bytes text, json_error_t *ret_error);
