/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_batch.h for registers. */
#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/reply.h"
#include "proto/client/lib/wire/numbers.h"
#include "proto/client/shoal_batch.h"

#include <errno.h>
#include <stdlib.h>

enum { SLICE = 1000 }; /* requests under way; so many failures in a row end the call */
#define NO_ROW SIZE_MAX

struct row {
    size_t earlier; /* the last request before it for the same register; NO_ROW: none */
    bool done;
    bool in_doubt; /* its write, or an earlier one of its register, may still apply */
};

/* The requests are in an array, or `common` is completed from keys or pairs. */
struct many {
    size_t count;
    const struct shoal_register_request *requests;
    const struct shoal_bytes *keys;
    const struct shoal_pair *pairs;
    struct shoal_register_request common;

    struct row *rows;
    struct shoal_reply *replies;
    size_t begun, done, failed_in_a_row;
    uint64_t first_id;
    const char *stopped; /* why no more are submitted */
};

int shoal_register_batch_submit(struct shoal *shoal, const struct shoal_register_request *request,
                                uint64_t *ret_id)
{
    if (!request || !method_has_form(request->method, FORM_REGISTER_BATCHED))
        return SHOAL_E_ARGUMENT;
    return handle_submit_register(shoal, request, CLIENT_BATCHED, ret_id);
}

static struct shoal_register_request request_at(const struct many *many, size_t index)
{
    struct shoal_register_request request = many->requests ? many->requests[index] : many->common;

    if (many->keys)
        request.key = many->keys[index];
    if (many->pairs) {
        request.key = many->pairs[index].key;
        request.value = many->pairs[index].value;
    }
    return request;
}

struct name {
    struct bytes bucket, key;
    size_t index;
};

static int by_name(const struct name *a, const struct name *b)
{
    const int order = bytes_compare(a->key, b->key);

    return order ? order : bytes_compare(a->bucket, b->bucket);
}

static int by_name_then_index(const void *left, const void *right)
{
    const struct name *a = left, *b = right;
    const int order = by_name(a, b);

    return order ? order : (a->index > b->index) - (a->index < b->index);
}

/* An attempt of a write could arrive after a later write. So only gets of one register may run
 * together. */
static void find_earlier(struct many *many)
{
    CLEANUP(mem_freep) struct name *names = mem_resize(NULL, many->count, sizeof(*names));
    bool writes = false;

    for (size_t i = 0; i < many->count; i++) {
        const struct shoal_register_request request = request_at(many, i);

        names[i] = (struct name){bytes_of(request.bucket.data, request.bucket.size),
                                 bytes_of(request.key.data, request.key.size), i};
        many->rows[i] = (struct row){.earlier = NO_ROW};
        writes |= request.method != SHOAL_REGISTER_GET;
    }
    if (!writes)
        return;
    qsort(names, many->count, sizeof(*names), by_name_then_index);
    for (size_t i = 1; i < many->count; i++) {
        if (by_name(&names[i - 1], &names[i]) == 0)
            many->rows[names[i].index].earlier = names[i - 1].index;
    }
}

static void fail_unsent(struct many *many, size_t index, const char *why)
{
    static const uint8_t no_id[SHOAL_REQUEST_ID_SIZE];
    const struct shoal_register_request request = request_at(many, index);
    struct shoal_reply *reply = &many->replies[index];

    reply_init(reply, request.method);
    reply_fail(reply, "not_sent", REASON_NONE, "", why);
    reply->tag = request.tag;
    if (request.method != SHOAL_REGISTER_GET)
        reply->may_apply = memcmp(request.options.retry_of, no_id, sizeof(no_id)) != 0;
    many->rows[index].done = true;
    many->done++;
}

/* False: it has to wait for a reply. */
static bool begin_next(struct shoal *shoal, struct many *many)
{
    struct shoal_register_request request = request_at(many, many->begun);
    struct row *row = &many->rows[many->begun];
    uint64_t id = 0;
    int r;

    if (row->earlier != NO_ROW && !many->rows[row->earlier].done)
        return false;
    row->in_doubt = row->earlier != NO_ROW && many->rows[row->earlier].in_doubt;
    if (many->stopped || (row->in_doubt && request.method != SHOAL_REGISTER_GET)) {
        fail_unsent(many, many->begun++,
                    many->stopped ? many->stopped : "an earlier write of the key may still apply");
        return true;
    }
    request.tag = many->begun;
    r = shoal_register_batch_submit(shoal, &request, &id);
    if (r && many->done == many->begun)
        many->stopped = shoal_outcome_text(r);
    if (r)
        return many->stopped != NULL;
    many->begun++;
    if (many->first_id == 0)
        many->first_id = id;
    return true;
}

/* Leaves the replies to earlier requests for shoal_next. False: there was none to take. */
static bool take_some(struct shoal *shoal, struct many *many)
{
    const size_t before = many->done;
    struct shoal_reply reply;

    while (client_take_since(&shoal->client, many->first_id, &reply)) {
        const size_t index = reply.tag;
        const bool failed = reply.failed && strcmp(reply.code, "conflict") != 0;

        reply.tag = request_at(many, index).tag;
        many->replies[index] = reply;
        many->rows[index].done = true;
        many->rows[index].in_doubt |=
            failed && reply.method != SHOAL_REGISTER_GET && reply.may_apply != 0;
        many->done++;
        many->failed_in_a_row = failed ? many->failed_in_a_row + 1 : 0;
        if (many->failed_in_a_row == SLICE)
            many->stopped = "a thousand requests before this one have failed";
    }
    return many->done > before;
}

static int check_all(const struct many *many)
{
    int r = 0;

    if (!many->replies || !(many->requests || many->keys || many->pairs))
        return SHOAL_E_ARGUMENT;
    for (size_t i = 0; r == 0 && i < many->count; i++) {
        const struct shoal_register_request request = request_at(many, i);
        struct shoal_request plain;

        r = method_has_form(request.method, FORM_REGISTER_BATCHED)
                ? pending_check_register(&request, &plain)
                : SHOAL_E_ARGUMENT;
    }
    if (r == 0 && many->count > SLICE &&
        !mem_available(many->count * (sizeof(struct row) + sizeof(struct name))))
        return -ENOMEM;
    return r;
}

static int call_many(struct shoal *shoal, struct many *many)
{
    int r;

    if (!shoal || many->count == 0)
        return shoal ? 0 : SHOAL_E_ARGUMENT;
    r = check_all(many);
    if (r)
        return r;
    many->rows = mem_resize(NULL, many->count, sizeof(*many->rows));
    find_earlier(many);
    while (r == 0 && many->done < many->count) {
        if (many->begun < MIN(many->count, many->done + SLICE) && begin_next(shoal, many))
            continue;
        if (!take_some(shoal, many))
            r = shoal_step(shoal, -1);
    }
    for (size_t i = 0; r && i < many->begun; i++) {
        if (many->rows[i].done)
            shoal_reply_fini(&many->replies[i]);
    }
    mem_free(many->rows);
    return r;
}

int shoal_register_call_many(struct shoal *shoal, const struct shoal_register_request *requests,
                             size_t count, struct shoal_reply *ret_replies)
{
    return call_many(shoal,
                     &(struct many){.count = count, .requests = requests, .replies = ret_replies});
}

static int call_alike(struct shoal *shoal, struct many *many,
                      const struct shoal_register_options *options)
{
    static const uint8_t no_id[SHOAL_REQUEST_ID_SIZE];

    if (options && (options->condition == SHOAL_IF_MATCH ||
                    memcmp(options->retry_of, no_id, sizeof(no_id)) != 0))
        return SHOAL_E_OPTIONS;
    if (options)
        many->common.options = *options;
    return call_many(shoal, many);
}

int shoal_register_get_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                            const struct shoal_register_options *options,
                            struct shoal_reply *ret_replies)
{
    struct many many = {.count = keys.count,
                        .keys = keys.at,
                        .common = {.method = SHOAL_REGISTER_GET, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}

int shoal_register_put_many(struct shoal *shoal, struct shoal_bytes bucket,
                            struct shoal_pairs pairs, const struct shoal_register_options *options,
                            struct shoal_reply *ret_replies)
{
    struct many many = {.count = pairs.count,
                        .pairs = pairs.at,
                        .common = {.method = SHOAL_REGISTER_PUT, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}

int shoal_register_delete_many(struct shoal *shoal, struct shoal_bytes bucket,
                               struct shoal_keys keys, const struct shoal_register_options *options,
                               struct shoal_reply *ret_replies)
{
    struct many many = {.count = keys.count,
                        .keys = keys.at,
                        .common = {.method = SHOAL_REGISTER_DELETE, .bucket = bucket},
                        .replies = ret_replies};

    return call_alike(shoal, &many, options);
}
