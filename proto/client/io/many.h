/* SPDX-License-Identifier: Apache-2.0
 *
 * Drives a blocking call with many requests: it keeps up to a thousand under way, and puts each
 * reply into the place of its request. Plain keys (call_many.c) and registers (register_many.c)
 * have different types of request, and different rules for several requests of one key. */
#pragma once

#include "proto/base/bytes.h"
#include "proto/client/shoal.h"
#include "proto/client/shoal_batch.h"

constexpr size_t MANY_NONE = SIZE_MAX;

/* What the driver needs to know of a request of either type. */
struct many_summary {
    enum shoal_method method;
    struct shoal_bytes bucket, key;
    uint64_t tag;
    bool writes;
    bool is_retry; /* an earlier call may have applied it */
};

struct many_row {
    /* This request begins only when the request with that index is done. MANY_NONE: it need not
     * wait. */
    size_t earlier;
    /* This request is not sent, and gets a copy of the reply to the request with that index.
     * MANY_NONE: it is sent. */
    size_t replaced_by;
    bool done;
    /* This write, or an earlier one of the same key, has failed but may still apply. */
    bool in_doubt;
};

struct many;

struct many_kind {
    int (*check)(const struct many *many, size_t index);
    struct many_summary (*summary)(const struct many *many, size_t index);
    /* The request is sent with `index` as its tag. */
    int (*submit)(struct shoal *shoal, const struct many *many, size_t index, uint64_t *ret_id);
    /* Sets `earlier` or `replaced_by` of requests that have the same bucket and key. */
    void (*order)(struct many *many, const size_t *indexes, size_t count);
};

struct many {
    const struct many_kind *kind;
    size_t count;
    /* An array of `count` requests, whose type depends on `kind`. If `keys` or `pairs` is set, it
     * is a single request, which serves as the template for all keys. */
    const void *requests;
    const struct shoal_bytes *keys;
    const struct shoal_pair *pairs;
    struct shoal_reply *replies;
    bool has_pinged; /* `order` has tried to connect, to learn the defaults of buckets */

    /* These belong to the driver. */
    struct shoal *shoal;
    struct many_row *rows;
    size_t begun, done, failed_in_a_row;
    uint64_t first_id;
    const char *stopped; /* why no more requests are submitted; NULL: the call goes on */
};

/* Returns the position in `requests` of the request with this index. */
static inline size_t many_request_index(const struct many *many, size_t index)
{
    return many->keys || many->pairs ? 0 : index;
}

/* Sets the key and value of the request with this index, if they come from `keys` or `pairs`. */
void many_fill_key_and_value(const struct many *many, size_t index, struct shoal_bytes *key,
                             struct shoal_bytes *value);
MUST_CHECK int many_call(struct shoal *shoal, struct many *many);
