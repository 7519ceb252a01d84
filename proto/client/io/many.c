/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/io/many.h"

#include "proto/base/memory.h"
#include "proto/client/io/handle.h"
#include "proto/client/lib/for_tool.h"
#include "proto/client/lib/reply.h"

#include <errno.h>
#include <stdlib.h>

/* At most this many requests are under way, and this many failures in a row end the call. */
enum { SLICE = 1000 };

void many_fill_key_and_value(const struct many *many, size_t index, struct shoal_bytes *key,
                             struct shoal_bytes *value)
{
    if (many->keys)
        *key = many->keys[index];
    if (many->pairs) {
        *key = many->pairs[index].key;
        *value = many->pairs[index].value;
    }
}

/* --- requests of one key --- */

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

static void order_by_name(struct many *many)
{
    CLEANUP(mem_freep) struct name *names = mem_resize(NULL, many->count, sizeof(*names));
    CLEANUP(mem_freep) size_t *indexes = mem_resize(NULL, many->count, sizeof(*indexes));

    for (size_t i = 0; i < many->count; i++) {
        const struct many_summary request = many->kind->summary(many, i);

        names[i] = (struct name){bytes_of(request.bucket.data, request.bucket.size),
                                 bytes_of(request.key.data, request.key.size), i};
    }
    qsort(names, many->count, sizeof(*names), by_name_then_index);
    for (size_t first = 0, end = 0; first < many->count; first = end) {
        for (; end < many->count && by_name(&names[first], &names[end]) == 0; end++)
            indexes[end] = names[end].index;
        if (end - first > 1)
            many->kind->order(many, indexes + first, end - first);
    }
}

static int prepare(struct many *many)
{
    const size_t each = sizeof(struct many_row) + sizeof(struct name) + sizeof(size_t);
    bool writes = false;

    for (size_t i = 0; i < many->count; i++) {
        const int r = many->kind->check(many, i);

        if (r)
            return r;
        writes = writes || many->kind->summary(many, i).writes;
    }
    if (many->count > SLICE && !mem_available(many->count * each))
        return -ENOMEM;
    many->rows = mem_resize(NULL, many->count, sizeof(*many->rows));
    for (size_t i = 0; i < many->count; i++) {
        many->rows[i] = (struct many_row){.earlier = MANY_NONE, .replaced_by = MANY_NONE};
        many->replies[i] = (struct shoal_reply){0};
    }
    if (writes)
        order_by_name(many);
    else
        handle_expect_gets(many->shoal, many->count);
    return 0;
}

/* --- the call --- */

static void end_unsent(struct many *many)
{
    many->rows[many->begun++].done = true;
    many->done++;
}

static void fail_unsent(struct many *many, const char *why)
{
    const struct many_summary request = many->kind->summary(many, many->begun);
    struct shoal_reply *reply = &many->replies[many->begun];

    reply_init(reply, request.method);
    reply_fail(reply, "not_sent", REASON_NONE, "", why);
    reply->tag = request.tag;
    if (request.writes)
        reply->may_apply = request.is_retry;
    end_unsent(many);
}

static bool submit_next(struct shoal *shoal, struct many *many)
{
    uint64_t id = 0;
    const int r = many->kind->submit(shoal, many, many->begun, &id);

    if (r && many->done == many->begun) /* no request is under way whose reply could free room */
        many->stopped = shoal_outcome_text(r);
    if (r)
        return many->stopped != NULL;
    many->begun++;
    if (many->first_id == 0)
        many->first_id = id;
    return true;
}

/* Returns false if the next request has to wait for a reply. */
static bool begin_next(struct shoal *shoal, struct many *many)
{
    struct many_row *row = &many->rows[many->begun];

    if (row->earlier != MANY_NONE && !many->rows[row->earlier].done)
        return false;
    row->in_doubt = row->earlier != MANY_NONE && many->rows[row->earlier].in_doubt;
    if (row->replaced_by != MANY_NONE)
        end_unsent(many);
    else if (many->stopped)
        fail_unsent(many, many->stopped);
    else if (row->in_doubt && many->kind->summary(many, many->begun).writes)
        fail_unsent(many, "an earlier write of the key may still apply");
    else
        return submit_next(shoal, many);
    return true;
}

/* Takes the replies of this call, and leaves those to earlier requests for shoal_next. Returns
 * whether it took any. */
static bool take_some(struct shoal *shoal, struct many *many)
{
    const size_t before = many->done;
    struct shoal_reply reply;

    while (client_take_since(&shoal->client, many->first_id, &reply)) {
        const size_t index = reply.tag;
        const struct many_summary request = many->kind->summary(many, index);
        const bool failed = reply.failed && strcmp(reply.code, "conflict") != 0;

        reply.tag = request.tag;
        many->replies[index] = reply;
        many->rows[index].done = true;
        many->rows[index].in_doubt |= failed && request.writes && reply.may_apply != 0;
        many->done++;
        many->failed_in_a_row = failed ? many->failed_in_a_row + 1 : 0;
        if (many->failed_in_a_row == SLICE)
            many->stopped = "a thousand requests before this one have failed";
    }
    return many->done > before;
}

static void share_replies(const struct many *many)
{
    for (size_t i = 0; i < many->count; i++) {
        if (many->rows[i].replaced_by == MANY_NONE)
            continue;
        reply_copy(&many->replies[i], &many->replies[many->rows[i].replaced_by]);
        many->replies[i].tag = many->kind->summary(many, i).tag;
    }
}

int many_call(struct shoal *shoal, struct many *many)
{
    int r;

    if (!shoal || many->count == 0)
        return shoal ? 0 : SHOAL_E_ARGUMENT;
    many->shoal = shoal;
    r = many->replies && many->requests ? prepare(many) : SHOAL_E_ARGUMENT;
    if (r)
        return r;
    while (r == 0 && many->done < many->count) {
        if (many->begun < MIN(many->count, many->done + SLICE) && begin_next(shoal, many))
            continue;
        if (!take_some(shoal, many))
            r = shoal_step(shoal, -1);
    }
    for (size_t i = 0; r && i < many->begun; i++)
        shoal_reply_fini(&many->replies[i]);
    if (r == 0)
        share_replies(many);
    mem_free(many->rows);
    return r;
}
