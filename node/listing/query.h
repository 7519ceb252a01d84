/* SPDX-License-Identifier: Apache-2.0
 *
 * A *query* is a scan of a secondary index. Its range is one of entries (proto/model/terms.h)
 * instead of keys, so each record comes under a term. Votes, levels, regions and moves work as for
 * any scan. node/INDEXES.md has the design.
 *
 * query_plan.c turns the option `query` into an index and a range, and query_page.c decides which
 * of the merged records a page shows. */
#pragma once

#include "proto/base/map.h"
#include "proto/model/indexes.h"
#include "proto/model/query_cursor.h"
#include "proto/model/terms.h"
#include "proto/wire/rpc.h"

struct query {
    struct buffer fields;    /* of the index */
    struct buffer low, high; /* the entries that are left for this page: low <= entry < high */
    struct buffer start;     /* the entry that the request's cursor names; empty without one */
    struct cursor_scope scope;
    /* For each entry of the page, in order: u16 size, its place | u32 size in the answer. */
    struct buffer places;
    struct map shown; /* by the digest of a key: how the page has shown it */
};

/* Chooses the index, and finds the range. Returns NULL if it refuses the request. If the refusal
 * advises a new index, its fields are packed into `ret_needed` as an array. */
struct query *query_plan(const struct indexes *indexes, struct bytes bucket,
                         const struct rpc_options *options, struct buffer *ret_needed,
                         struct rpc_refusal *ret_refusal);
void query_free(struct query *query);
