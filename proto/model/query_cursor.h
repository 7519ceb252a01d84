/* SPDX-License-Identifier: Apache-2.0
 *
 * The cursors of queries. Programs put them into the links of their pages, so they are text, and a
 * checksum shows if one was cut off or belongs to another bucket. They are neither secret nor
 * signed: a cursor can only narrow the range of the query with which it is sent.
 *
 *     'q' | in base64url: checksum u64 | the scope's `query` u32 | entry */
#pragma once

#include "proto/base/hash.h"

/* What a cursor is tied to. A cursor stays valid on all nodes, and through restarts. */
struct cursor_scope {
    uint8_t bucket_key[HASH_KEY_SIZE];
    uint32_t query; /* a digest of the index, the kind of key, and the values in `where` */
};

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
