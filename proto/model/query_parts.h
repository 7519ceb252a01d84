/* SPDX-License-Identifier: Apache-2.0
 *
 * Joins the parts of a query, which a user has given as flags of the tool or as parameters of a
 * URL, into the JSON text that nodes take. A part that is JSON must be exactly one value, so it
 * cannot add a member to the query. It is copied as it was written, so no number is rounded. The
 * node checks all other rules. */
#pragma once

#include "proto/base/bytes.h"

/* A part is given if its `data` is not NULL, even if it is empty. */
struct query_parts {
    struct bytes where;                           /* a JSON object */
    struct bytes at_least, above, at_most, below; /* a JSON number or string */
    struct bytes order_by, starts_with;           /* plain text */
    const struct bytes *missing;                  /* plain texts */
    size_t missing_count;
};

/* The first two texts form a sentence, such as "where" and "must be one JSON object". Neither
 * quotes the user's values. */
struct query_fault {
    const char *part; /* the name of a member of struct query_parts */
    const char *problem;
    struct bytes text; /* what the user has given for this part */
    char syntax[224];  /* the JSON parser's message, which may quote `text`; empty if it has none */
};

bool query_parts_are_given(const struct query_parts *parts); /* whether at least one is */

/* Appends the query to `ret_json`, which must be empty. */
MUST_CHECK bool query_parts_join(const struct query_parts *parts, struct buffer *ret_json,
                                 struct query_fault *ret_fault);
