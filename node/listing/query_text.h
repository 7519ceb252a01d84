/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the option `query`, a JSON object such as
 *
 *     {"where": {"status": "open"}, "missing": ["assignee"], "order_by": "created", "below": 1000}
 *
 * `where` takes only strings, numbers and booleans, and missing fields have a member of their own.
 * So a program can pass its callers' data as a value, and no such value widens the query.
 *
 * Refusals reach the log, so they may name fields, but never a value. */
#pragma once

#include "proto/model/terms.h"
#include "proto/wire/rpc.h"

enum query_bound { QUERY_AT_LEAST, QUERY_ABOVE, QUERY_AT_MOST, QUERY_BELOW, QUERY_STARTS_WITH };
enum { QUERY_BOUNDS = QUERY_STARTS_WITH + 1 };

struct query_text {
    /* The fields of the equalities, and then that of `order_by`, as an encoded list. So this is
     * also the index that the query needs. */
    struct buffer fields;
    unsigned equalities;
    struct term values[INDEX_FIELDS_MAX]; /* the scalar of each equality */
    struct term bounds[QUERY_BOUNDS];     /* scalars of one type; empty if not given */
};

/* `ret_text` must be all zeroes, and needs query_text_fini even after a refusal. */
MUST_CHECK int query_text_read(struct bytes json, struct query_text *ret_text,
                               struct rpc_refusal *ret_refusal);
void query_text_fini(struct query_text *text);
