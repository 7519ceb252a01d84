/* SPDX-License-Identifier: Apache-2.0
 *
 * A *query* is a scan of a secondary index. Its range is one of entries (proto/model/terms.h)
 * instead of keys, so each record comes under a term. Votes, levels, regions and moves work as for
 * any scan. node/INDEXES.md has the design.
 *
 * query_plan.c turns the option `query` into an index and a range, query_cursor.c makes and checks
 * cursors, and query_page.c decides which of the merged records a page shows. */
#pragma once

#include "proto/base/map.h"
#include "proto/model/indexes.h"
#include "proto/model/terms.h"
#include "proto/wire/rpc.h"

/* What a cursor is tied to. A cursor stays valid on all nodes, and through restarts. */
struct cursor_scope {
    uint8_t bucket_key[HASH_KEY_SIZE];
    uint32_t query; /* a digest of the index, the kind of key, and the values in `where` */
};

struct query {
    struct buffer fields;    /* of the index */
    struct buffer low, high; /* the entries that are left for this page: low <= entry < high */
    struct buffer start;     /* the entry that the request's cursor names; empty without one */
    struct cursor_scope scope;
    struct map shown; /* the digests of the keys that the page has */
};

/* Chooses the index, and finds the range. Returns NULL if it refuses the request. */
struct query *query_plan(const struct indexes *indexes, struct bytes bucket,
                         const struct rpc_options *options, struct rpc_refusal *ret_refusal);
void query_free(struct query *query);

/* `equalities` are the scalars with which all entries of the query begin. */
struct cursor_scope query_cursor_scope(struct bytes bucket, bool registers, struct bytes fields,
                                       struct bytes equalities);
/* Appends the cursor that continues behind this entry. It is text that fits into a URL. */
void query_cursor_encode(const struct cursor_scope *scope, struct bytes entry,
                         struct buffer *ret_cursor);
/* Returns false unless the cursor was made in this scope. */
MUST_CHECK bool query_cursor_decode(const struct cursor_scope *scope, struct bytes cursor,
                                    struct buffer *ret_entry);
/* Whether any query of the bucket has made this cursor. A plain scan would take it for a key. */
bool query_cursor_is_of(struct bytes bucket, struct bytes cursor);
