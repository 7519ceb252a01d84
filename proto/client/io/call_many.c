/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_batch.h. */
#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/reply.h"
#include "proto/client/shoal_batch.h"

#include <errno.h>
#include <stdlib.h>

enum { SLICE = 1000 }; /* requests under way; so many failures in a row end the call */

/* The requests are in an array, or `common` is completed from keys or pairs. */
struct many {
    size_t count;
    const struct shoal_request *requests;
    const struct shoal_bytes *keys;
    const struct shoal_pair *pairs;
    struct shoal_request common;

    size_t *winners; /* for each request: the later put that replaces it, or 0; NULL: all are 0 */
    struct shoal_reply *replies;
    size_t submitted, taken, failed_in_a_row;
    uint64_t first_id;
    const char *stopped; /* why no more are submitted */
};

int shoal_batch_submit(struct shoal *shoal, const struct shoal_request *request, uint64_t *ret_id)
{
    uint64_t id = 0;
    int r;

    if (!shoal || !request)
        return SHOAL_E_ARGUMENT;
    r = client_submit_batched(&shoal->client, request, shoal_now_us(), &shoal->effects, &id);
    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

static struct shoal_request request_at(const struct many *many, size_t index)
{
    struct shoal_request request = many->requests ? many->requests[index] : many->common;

    if (many->keys)
        request.key = many->keys[index];
    if (many->pairs) {
        request.key = many->pairs[index].key;
        request.value = many->pairs[index].value;
    }
    return request;
}

static bool replaces_all(const struct shoal_request *request)
{
    const struct shoal_options *options = &request->options;

    return request->method == SHOAL_PUT && !(options->set & SHOAL_OPTION_PLAN) &&
           (options->lww || ((options->set & SHOAL_OPTION_OVERWRITE) && options->overwrite &&
                             options->context.size == 0));
}

struct put_row {
    struct bytes bucket, key;
    size_t index;
};

static int by_name(const struct put_row *a, const struct put_row *b)
{
    const int order = bytes_compare(a->key, b->key);

    return order ? order : bytes_compare(a->bucket, b->bucket);
}

static int by_name_then_latest(const void *left, const void *right)
{
    const struct put_row *a = left, *b = right;
    const int order = by_name(a, b);

    return order ? order : (a->index < b->index) - (a->index > b->index);
}

/* Concurrent puts of one key would leave siblings, although the later one is to replace all. */
static int find_winners(struct many *many)
{
    CLEANUP(mem_freep) struct put_row *rows = NULL;
    size_t count = 0, winner = 0;
    bool replaces = false;

    for (size_t i = 1; !replaces && i < many->count; i++) {
        const struct shoal_request request = request_at(many, i);

        replaces = replaces_all(&request);
    }
    if (!replaces)
        return 0;
    if (many->count > SLICE && !mem_available(many->count * (sizeof(*rows) + sizeof(size_t))))
        return -ENOMEM;
    rows = mem_resize(NULL, many->count, sizeof(*rows));
    many->winners = mem_alloc(many->count * sizeof(size_t));
    for (size_t i = 0; i < many->count; i++) {
        const struct shoal_request put = request_at(many, i);

        if (put.method == SHOAL_PUT)
            rows[count++] = (struct put_row){bytes_of(put.bucket.data, put.bucket.size),
                                             bytes_of(put.key.data, put.key.size), i};
    }
    qsort(rows, count, sizeof(*rows), by_name_then_latest);
    for (size_t i = 0; i < count; i++) {
        const struct shoal_request put = request_at(many, rows[i].index);

        if (i > 0 && by_name(&rows[i - 1], &rows[i]) != 0)
            winner = 0;
        many->winners[rows[i].index] = winner;
        if (winner == 0 && replaces_all(&put))
            winner = rows[i].index;
    }
    return 0;
}

static void share_replies(const struct many *many)
{
    for (size_t i = 0; many->winners && i < many->count; i++) {
        if (many->winners[i] == 0)
            continue;
        shoal_reply_fini(&many->replies[i]);
        reply_copy(&many->replies[i], &many->replies[many->winners[i]]);
        many->replies[i].tag = request_at(many, i).tag;
    }
}

static void submit_some(struct shoal *shoal, struct many *many)
{
    while (!many->stopped && many->submitted < MIN(many->count, many->taken + SLICE)) {
        struct shoal_request request = request_at(many, many->submitted);
        uint64_t id = 0;
        int r;

        if (many->winners && many->winners[many->submitted]) {
            many->submitted++;
            many->taken++;
            continue;
        }
        request.tag = many->submitted;
        r = shoal_batch_submit(shoal, &request, &id);
        if (r && many->taken == many->submitted)
            many->stopped = shoal_outcome_text(r);
        if (r)
            return;
        many->submitted++;
        if (many->first_id == 0)
            many->first_id = id;
    }
}

/* Leaves the replies to earlier requests for shoal_next. False: there was none to take. */
static bool take_some(struct shoal *shoal, struct many *many)
{
    const size_t before = many->taken;
    struct shoal_reply reply;

    while (client_take_since(&shoal->client, many->first_id, &reply)) {
        const size_t index = reply.tag;

        reply.tag = many->requests ? many->requests[index].tag : 0;
        many->replies[index] = reply;
        many->taken++;
        many->failed_in_a_row = reply.failed ? many->failed_in_a_row + 1 : 0;
        if (many->failed_in_a_row == SLICE)
            many->stopped = "a thousand requests before this one have failed";
    }
    return many->taken > before;
}

static void fail_unsent(const struct many *many, size_t index)
{
    const struct shoal_request request = request_at(many, index);
    struct shoal_reply *reply = &many->replies[index];

    reply_init(reply, request.method);
    reply_fail(reply, "not_sent", REASON_NONE, "", many->stopped);
    reply->tag = request.tag;
    if (request.method != SHOAL_GET)
        reply->may_apply = (request.options.set & SHOAL_OPTION_RETRY) && request.options.retry;
}

static int call_many(struct shoal *shoal, struct many *many)
{
    int r = 0;

    if (!shoal ||
        (many->count > 0 && (!many->replies || !(many->requests || many->keys || many->pairs))))
        return SHOAL_E_ARGUMENT;
    for (size_t i = 0; r == 0 && i < many->count; i++) {
        const struct shoal_request request = request_at(many, i);

        r = pending_check_batched(&request);
    }
    if (r == 0)
        r = find_winners(many);
    if (r)
        return r;
    for (size_t i = 0; i < many->count; i++)
        many->replies[i] = (struct shoal_reply){0};
    submit_some(shoal, many);
    while (r == 0 && many->taken < many->submitted) {
        if (!take_some(shoal, many))
            r = shoal_step(shoal, -1);
        else
            submit_some(shoal, many);
    }
    for (size_t i = 0; r && i < many->submitted; i++)
        shoal_reply_fini(&many->replies[i]);
    for (size_t i = many->submitted; r == 0 && i < many->count; i++)
        fail_unsent(many, i);
    if (r == 0)
        share_replies(many);
    mem_free(many->winners);
    return r;
}

int shoal_call_many(struct shoal *shoal, const struct shoal_request *requests, size_t count,
                    struct shoal_reply *ret_replies)
{
    return call_many(shoal,
                     &(struct many){.count = count, .requests = requests, .replies = ret_replies});
}

static int call_alike(struct shoal *shoal, struct many *many, const struct shoal_options *options)
{
    if (options && (options->set & (SHOAL_OPTION_CONTEXT | SHOAL_OPTION_REQUEST_ID)))
        return SHOAL_E_OPTIONS;
    if (options)
        many->common.options = *options;
    return call_many(shoal, many);
}

int shoal_get_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                   const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    struct many many = {.count = keys.count,
                        .keys = keys.at,
                        .common = {.method = SHOAL_GET, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}

int shoal_put_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_pairs pairs,
                   const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    struct many many = {.count = pairs.count,
                        .pairs = pairs.at,
                        .common = {.method = SHOAL_PUT, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}

int shoal_delete_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                      const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    struct many many = {.count = keys.count,
                        .keys = keys.at,
                        .common = {.method = SHOAL_DELETE, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}
