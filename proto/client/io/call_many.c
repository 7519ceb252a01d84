/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_batch.h for plain keys. */
#include "proto/client/io/handle.h"
#include "proto/client/io/many.h"
#include "proto/client/lib/greeting.h"

int shoal_batch_submit(struct shoal *shoal, const struct shoal_request *request, uint64_t *ret_id)
{
    uint64_t id = 0;
    int r;

    if (!shoal || !request)
        return SHOAL_E_ARGUMENT;
    if (handle_refuses_ttl(shoal, request->options.ttl_ms))
        return SHOAL_E_TTL;
    r = client_submit_batched(&shoal->client, request, shoal_now_us(), &shoal->effects, &id);
    if (r == 0 && ret_id)
        *ret_id = id;
    return r;
}

static struct shoal_request request_at(const struct many *many, size_t index)
{
    struct shoal_request request =
        ((const struct shoal_request *)many->requests)[many_request_index(many, index)];

    many_fill_key_and_value(many, index, &request.key, &request.value);
    return request;
}

static int check(const struct many *many, size_t index)
{
    const struct shoal_request request = request_at(many, index);

    if (handle_refuses_ttl(many->shoal, request.options.ttl_ms))
        return SHOAL_E_TTL;
    return pending_check_batched(&request);
}

static struct many_summary summary(const struct many *many, size_t index)
{
    const struct shoal_request request = request_at(many, index);

    return (struct many_summary){.method = request.method,
                                 .bucket = request.bucket,
                                 .key = request.key,
                                 .tag = request.tag,
                                 .writes = request.method != SHOAL_GET,
                                 .is_retry = (request.options.set & SHOAL_OPTION_RETRY) &&
                                             request.options.retry};
}

static int submit(struct shoal *shoal, const struct many *many, size_t index, uint64_t *ret_id)
{
    struct shoal_request request = request_at(many, index);

    request.tag = index;
    return shoal_batch_submit(shoal, &request, ret_id);
}

/* Nodes report their limits and the defaults of buckets in their greeting, so a handle without a
 * connection pings a node first. A failure of that ping is ignored, because the puts will report it
 * too. */
static const struct link *greeted_link(struct many *many, const struct shoal_request *put)
{
    const struct shoal_request ping = {
        .method = SHOAL_PING,
        .options = {.set = put->options.set & SHOAL_OPTION_TIMEOUT_MS,
                    .timeout_ms = put->options.timeout_ms}};
    struct shoal_reply reply;

    if (!many->has_pinged && !greeting_any_link(&many->shoal->client)) {
        many->has_pinged = true;
        if (shoal_call(many->shoal, &ping, &reply) == 0)
            shoal_reply_fini(&reply);
    }
    return greeting_any_link(&many->shoal->client);
}

/* Whether the put has `lww`, by its own option or by its bucket's default. */
static bool is_lww(struct many *many, const struct shoal_request *put)
{
    const struct link *link;

    if (put->options.set & SHOAL_OPTION_LWW)
        return put->options.lww;
    link = greeted_link(many, put);
    return link && greeting_bucket_is_lww(link, bytes_of(put->bucket.data, put->bucket.size));
}

/* Whether the nodes may refuse this put for its size or its expiry, although they take the later
 * one. */
static bool may_be_refused(struct many *many, const struct shoal_request *put,
                           const struct shoal_request *later)
{
    return put->options.ttl_ms > TTL_MS_MAX ||
           (put->value.size > later->value.size && greeted_link(many, put) &&
            put->value.size > many->shoal->client.value_bytes_max);
}

static bool replaces_all(struct many *many, const struct shoal_request *request)
{
    const struct shoal_options *options = &request->options;

    return request->method == SHOAL_PUT && !(options->set & SHOAL_OPTION_PLAN) &&
           (((options->set & SHOAL_OPTION_OVERWRITE) && options->overwrite &&
             options->context.size == 0) ||
            is_lww(many, request));
}

/* Whether the handle must decide if this put is left out (lib/write_order.h). That goes for an
 * overwrite with other options than the later put, which may have weaker quorums, for example. */
static bool needs_own_turn(const struct shoal_options *put, const struct shoal_options *later)
{
    const uint32_t ignored = SHOAL_OPTION_TTL_MS | SHOAL_OPTION_TIMEOUT_MS;

    return put->overwrite && !put->lww &&
           (((put->set ^ later->set) & ~ignored) || (put->set & SHOAL_OPTION_REQUEST_ID) ||
            put->n != later->n || put->r != later->r || put->w != later->w ||
            put->pr != later->pr || put->pw != later->pw || put->dw != later->dw ||
            put->sloppy != later->sloppy);
}

/* Marks the puts of one key that a later put replaces entirely, so that they are not sent. Sent
 * concurrently, they would leave siblings. A put that the nodes may refuse is sent for its error,
 * and ends before the later one begins. */
static void order(struct many *many, const size_t *indexes, size_t count)
{
    struct shoal_request later = {0};
    size_t winner = MANY_NONE, next_sent = MANY_NONE;

    for (size_t i = count; i-- > 0;) {
        const struct shoal_request request = request_at(many, indexes[i]);

        if (winner == MANY_NONE && replaces_all(many, &request)) {
            winner = next_sent = indexes[i];
            later = request;
        } else if (winner == MANY_NONE || request.method != SHOAL_PUT ||
                   needs_own_turn(&request.options, &later.options)) {
            continue;
        } else if (may_be_refused(many, &request, &later)) {
            many->rows[next_sent].earlier = indexes[i];
            next_sent = indexes[i];
        } else {
            many->rows[indexes[i]].replaced_by = winner;
        }
    }
}

static const struct many_kind plain_keys = {check, summary, submit, order};

int shoal_call_many(struct shoal *shoal, const struct shoal_request *requests, size_t count,
                    struct shoal_reply *ret_replies)
{
    struct many many = {
        .kind = &plain_keys, .count = count, .requests = requests, .replies = ret_replies};

    return many_call(shoal, &many);
}

static int call_for_each_key(struct shoal *shoal, struct many many, enum shoal_method method,
                             struct shoal_bytes bucket, const struct shoal_options *options)
{
    struct shoal_request common = {.method = method, .bucket = bucket};

    if (options && (options->set & (SHOAL_OPTION_CONTEXT | SHOAL_OPTION_REQUEST_ID)))
        return SHOAL_E_OPTIONS;
    if (options)
        common.options = *options;
    many.kind = &plain_keys;
    many.requests = many.keys || many.pairs ? &common : NULL;
    return many_call(shoal, &many);
}

int shoal_get_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                   const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    const struct many many = {.count = keys.count, .keys = keys.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_GET, bucket, options);
}

int shoal_put_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_pairs pairs,
                   const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    const struct many many = {.count = pairs.count, .pairs = pairs.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_PUT, bucket, options);
}

int shoal_delete_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                      const struct shoal_options *options, struct shoal_reply *ret_replies)
{
    const struct many many = {.count = keys.count, .keys = keys.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_DELETE, bucket, options);
}
