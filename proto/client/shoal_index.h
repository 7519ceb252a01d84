/* SPDX-License-Identifier: Apache-2.0
 *
 * Secondary indexes: finding JSON values by their fields. shoal.h explains handles, replies,
 * options and pages. A program declares its index at each start, and can then query it:
 *
 *     #include <shoal.h>
 *     #include <shoal_index.h>
 *
 *     const struct shoal_bytes fields[] = {shoal_text("owner"), shoal_text("created")};
 *     const struct shoal_index_request index = {.size = sizeof(index),
 *                                               .method = SHOAL_DECLARE_INDEX, .bucket = bucket,
 *                                               .fields = fields, .field_count = 2};
 *     if (shoal_index_call(shoal, &index, NULL, &reply) || reply.failed)
 *         ...
 *     shoal_reply_fini(&reply);
 *
 *     const struct shoal_bytes owner = shoal_text(name_from_user);
 *     struct shoal_query_request request = {
 *         .size = sizeof(request), .bucket = bucket, .strings = &owner, .string_count = 1,
 *         .query = shoal_text("{\"where\": {\"owner\": ?}, \"order_by\": \"created\"}")};
 *     struct shoal_query_page page;
 *     struct shoal_entry entry;
 *     do {
 *         if (shoal_query_call(shoal, &request, &reply) || !shoal_query_open(&reply, &page))
 *             ...                                      // the same request may be sent again
 *         while (shoal_page_next(&page.keys, &entry))
 *             use(entry.key);
 *         request.cursor = shoal_text(page.cursor);
 *         shoal_reply_fini(&reply);
 *     } while (page.cursor[0]);
 *
 * Both kinds of request begin with their own size, which you must set with sizeof. So a later
 * release can append members. A library that is older than your program returns SHOAL_E_OPTIONS if
 * you use a member that it does not know. */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum {
    SHOAL_QUERY_SIZE_MAX = 16384, /* with its strings filled in */
    SHOAL_QUERY_CURSOR_SIZE_MAX = 2048
};

/* QUERIES. A query is the text of a JSON object. It has at least one of the first three members:
 *
 *     "where": {"status": "open", "paid": true}    fields that equal a string, number or boolean
 *     "missing": ["assignee"]                      fields that are null or missing
 *     "order_by": "created"                        the field that gives the order
 *     "at_least", "above", "at_most", "below"      a number or a string that limits that field
 *     "starts_with"                                a string with which that field begins
 *
 * Types never convert, so 3 is not "3". Integers from -2^63 to 2^64 - 1 are exact.
 *
 * Danger: never paste a user's text into the query, because a quote in it could change the
 * conditions. Write a question mark in place of the string and its quotes, as in SQL, and put the
 * text into `strings`. The library escapes it, so it always becomes one JSON string. Numbers are
 * safe to write with snprintf.
 *
 * An index fits if `where` and `missing` name its first fields, and `order_by` the next. Without
 * one, the query fails with `bad_request` and the reason `no_index`, and the message gives the
 * declaration that it needs. A cursor of another query, or one of a scan, gives `bad_cursor`. */
struct shoal_query_request {
    size_t size; /* sizeof(struct shoal_query_request) */
    struct shoal_bytes bucket;
    struct shoal_bytes query;
    const struct shoal_bytes *strings; /* in UTF-8; one for each `?` outside the query's quotes */
    size_t string_count;
    struct shoal_bytes cursor;    /* of a page or of an entry; empty: the first page */
    uint32_t limit;               /* the most keys in the page, up to 1,000; 0 means 1,000 */
    bool reverse;                 /* the highest value first */
    bool once;                    /* never repeat it, as in struct shoal_request */
    struct shoal_options options; /* consistency or r, return_body, timeout_ms, registers */
    uint64_t tag;                 /* comes back in the reply */
};

/* As shoal_submit and shoal_call; the reply's method is SHOAL_SCAN. They return SHOAL_E_QUERY if
 * the query is empty or too long, if `string_count` is not the number of its question marks, or if
 * a string is NULL or not UTF-8. The empty string is shoal_text(""). The node checks all else. */
SHOAL_MUST_CHECK int shoal_query_submit(struct shoal *shoal,
                                        const struct shoal_query_request *request,
                                        uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_query_call(struct shoal *shoal,
                                      const struct shoal_query_request *request,
                                      struct shoal_reply *ret_reply);

/* A page may have fewer keys than `limit`, or none, although more follow. Cursors are ASCII text
 * that needs no escaping in a URL, and work at any node. They contain the indexed values, so keep
 * them out of logs. */
struct shoal_query_page {
    struct shoal_page keys; /* for shoal_page_next; its own cursor is not used */
    char cursor[SHOAL_QUERY_CURSOR_SIZE_MAX + 1]; /* a string; "": this is the last page */
};

/* Opens the reply to a query. Returns false, and leaves `ret_page` unchanged, if the reply is a
 * failure or has no page. */
SHOAL_MUST_CHECK bool shoal_query_open(const struct shoal_reply *reply,
                                       struct shoal_query_page *ret_page);
/* Returns the cursor of the entry that shoal_page_next will give next. A query with it continues
 * behind that entry, so a program can stop in the middle of a page. The view lives as long as the
 * reply. It is empty at the end of the page, and for a page that no query has made. */
struct shoal_bytes shoal_page_entry_cursor(const struct shoal_page *page);

/* DECLARING AND DROPPING. An index has one to three fields. A field is a path with dots, such as
 * "address.city". One of them may be marked as an array, as in "tags[]", and then matches by each
 * of its elements. An index covers the bucket's plain keys and its registers, also those that exist
 * already.
 *
 * A new declaration or a drop needs all members, and a token with the role `operate` or `admin`.
 * Repeating a declaration needs neither. */
struct shoal_index_request {
    size_t size;              /* sizeof(struct shoal_index_request) */
    enum shoal_method method; /* SHOAL_DECLARE_INDEX or SHOAL_DROP_INDEX */
    struct shoal_bytes bucket;
    const struct shoal_bytes *fields;
    size_t field_count;
    uint32_t timeout_ms; /* of each request to a node; 0: SHOAL_TIMEOUT_MS_DEFAULT */
    uint32_t wait_ms;    /* only for shoal_index_call: how long it repeats; 0: 60,000 */
    uint64_t tag;        /* comes back in the reply */
};

/* Repeats the request until the members have agreed on it, or a node refuses it. If `wait_ms`
 * passes first, the reply is a `timeout`. After any failure, `may_apply` says whether the change
 * may still happen. The call does not wait for the index to be built; queries do.
 *
 * `ret_changed` may be NULL. It becomes false if there was nothing to do, because the index was
 * declared already or, for a drop, did not exist. */
SHOAL_MUST_CHECK int shoal_index_call(struct shoal *shoal,
                                      const struct shoal_index_request *request, bool *ret_changed,
                                      struct shoal_reply *ret_reply);
/* For an event loop: sends the request once, as shoal_submit does. While its reply is neither a
 * failure nor done, wait 50 ms and submit it again. If the first reply is done, there was nothing
 * to do. */
SHOAL_MUST_CHECK int shoal_index_submit(struct shoal *shoal,
                                        const struct shoal_index_request *request,
                                        uint64_t *ret_id);
bool shoal_index_is_done(const struct shoal_reply *reply);

/* LISTING. Send a struct shoal_request with the method SHOAL_INDEXES. With an empty `bucket`, it
 * lists the indexes of all buckets that the token may see, in the order of their declaration.
 *
 *     if (shoal_call(shoal, &request, &reply) || !shoal_indexes_open(&reply, &indexes))
 *         ...
 *     while (shoal_indexes_next(&indexes, &index))
 *         while (shoal_index_next_field(&index, &field))
 *             use(index.bucket, field);
 *
 * The views live as long as the reply. The command `shoal index` also shows the indexes' progress
 * and sizes, which it gathers from all nodes. */
struct shoal_indexes {
    struct shoal_bytes rest; /* private */
};

struct shoal_index {
    struct shoal_bytes bucket;
    struct shoal_bytes rest; /* private */
};

/* Returns false, and leaves `ret_indexes` unchanged, if the reply is a failure or has no list. */
SHOAL_MUST_CHECK bool shoal_indexes_open(const struct shoal_reply *reply,
                                         struct shoal_indexes *ret_indexes);
/* These return false at the end. A field has its mark at the end, as in "items.sku[]". */
SHOAL_MUST_CHECK bool shoal_indexes_next(struct shoal_indexes *indexes,
                                         struct shoal_index *ret_index);
SHOAL_MUST_CHECK bool shoal_index_next_field(struct shoal_index *index,
                                             struct shoal_bytes *ret_field);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
