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

    size_t equalities_size;      /* of the scalars with which all its entries begin */
    bool is_ordered;             /* it has `order_by`, whose scalar comes next */
    bool is_misordered;          /* the page has met strings that the index cannot sort */
    struct buffer misordered[2]; /* the keys of the first two of those */
    /* The page's last entry, while a later one may still belong before it. Otherwise it is empty.
     */
    struct buffer unproven;
    bool is_proving; /* the page is complete, and its rounds only search for such an entry */
};

/* Chooses the index, and finds the range. Returns NULL if it refuses the request. If the refusal
 * advises a new index, its fields are packed into `ret_needed` as an array. */
struct query *query_plan(const struct indexes *indexes, struct bytes bucket,
                         const struct rpc_options *options, struct buffer *ret_needed,
                         struct rpc_refusal *ret_refusal);
void query_free(struct query *query);

/* query_order.c. Sets `is_misordered` if the entries have strings that the index cannot sort. */
void query_check_pair(struct query *query, struct bytes a, struct bytes b);
/* Sets `is_misordered` and `unproven` from the page's entries. `has_ended`: no others are left. */
void query_check_order(struct query *query, bool has_ended);
/* The range of the later entries that may belong before `unproven`. */
void query_rest_of_family(const struct query *query, bool reverse, struct term *ret_low,
                          struct term *ret_high);
void query_refuse_order(const struct query *query, struct rpc_refusal *why);

/* Whether the page's entries may be sent. `query` is NULL if the page is no query. */
static inline bool query_is_in_order(const struct query *query)
{
    return !query || (!query->is_misordered && query->unproven.size == 0);
}

struct listing;
struct page;
struct scan_part;

/* query_page.c. Takes a round that only searches, and sets `is_misordered` if it has a match that
 * may belong before `unproven`. Returns where the round ends, as `last` of its part does. */
struct bytes query_take_proof(struct listing *listing, struct page *page, struct scan_part part);
