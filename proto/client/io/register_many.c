/* SPDX-License-Identifier: Apache-2.0
 *
 * The calls of shoal_batch.h for registers. */
#include "proto/client/io/handle.h"
#include "proto/client/io/many.h"
#include "proto/client/lib/wire/numbers.h"

int shoal_register_batch_submit(struct shoal *shoal, const struct shoal_register_request *request,
                                uint64_t *ret_id)
{
    if (!request || !method_has_form(request->method, FORM_REGISTER_BATCHED))
        return SHOAL_E_ARGUMENT;
    return handle_submit_register(shoal, request, CLIENT_BATCHED, ret_id);
}

static struct shoal_register_request request_at(const struct many *many, size_t index)
{
    struct shoal_register_request request =
        ((const struct shoal_register_request *)many->requests)[many_request_index(many, index)];

    many_fill_key_and_value(many, index, &request.key, &request.value);
    return request;
}

static bool is_retry(const struct shoal_register_options *options)
{
    static const uint8_t no_id[SHOAL_REQUEST_ID_SIZE];

    return memcmp(options->retry_of, no_id, sizeof(no_id)) != 0;
}

static int check(const struct many *many, size_t index)
{
    const struct shoal_register_request request = request_at(many, index);
    const int r = handle_check_register(many->shoal, &request);
    struct shoal_request plain;

    if (r)
        return r;
    return method_has_form(request.method, FORM_REGISTER_BATCHED)
               ? pending_check_register(&request, &plain)
               : SHOAL_E_ARGUMENT;
}

static struct many_summary summary(const struct many *many, size_t index)
{
    const struct shoal_register_request request = request_at(many, index);

    return (struct many_summary){.method = request.method,
                                 .bucket = request.bucket,
                                 .key = request.key,
                                 .tag = request.tag,
                                 .writes = request.method != SHOAL_REGISTER_GET,
                                 .is_retry = is_retry(&request.options)};
}

static int submit(struct shoal *shoal, const struct many *many, size_t index, uint64_t *ret_id)
{
    struct shoal_register_request request = request_at(many, index);

    request.tag = index;
    return shoal_register_batch_submit(shoal, &request, ret_id);
}

/* Makes the requests for one register run one after the other. Otherwise an attempt of a write
 * could arrive after a later write. */
static void order(struct many *many, const size_t *indexes, size_t count)
{
    for (size_t i = 1; i < count; i++)
        many->rows[indexes[i]].earlier = indexes[i - 1];
}

static const struct many_kind registers = {check, summary, submit, order};

int shoal_register_call_many(struct shoal *shoal, const struct shoal_register_request *requests,
                             size_t count, struct shoal_reply *ret_replies)
{
    struct many many = {
        .kind = &registers, .count = count, .requests = requests, .replies = ret_replies};

    return many_call(shoal, &many);
}

static int call_for_each_key(struct shoal *shoal, struct many many, enum shoal_method method,
                             struct shoal_bytes bucket,
                             const struct shoal_register_options *options)
{
    struct shoal_register_request common = {.method = method, .bucket = bucket};

    if (options && (options->condition == SHOAL_IF_MATCH || is_retry(options)))
        return SHOAL_E_OPTIONS;
    if (options)
        common.options = *options;
    many.kind = &registers;
    many.requests = many.keys || many.pairs ? &common : NULL;
    return many_call(shoal, &many);
}

int shoal_register_get_many(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_keys keys,
                            const struct shoal_register_options *options,
                            struct shoal_reply *ret_replies)
{
    const struct many many = {.count = keys.count, .keys = keys.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_REGISTER_GET, bucket, options);
}

int shoal_register_put_many(struct shoal *shoal, struct shoal_bytes bucket,
                            struct shoal_pairs pairs, const struct shoal_register_options *options,
                            struct shoal_reply *ret_replies)
{
    const struct many many = {.count = pairs.count, .pairs = pairs.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_REGISTER_PUT, bucket, options);
}

int shoal_register_delete_many(struct shoal *shoal, struct shoal_bytes bucket,
                               struct shoal_keys keys, const struct shoal_register_options *options,
                               struct shoal_reply *ret_replies)
{
    const struct many many = {.count = keys.count, .keys = keys.at, .replies = ret_replies};

    return call_for_each_key(shoal, many, SHOAL_REGISTER_DELETE, bucket, options);
}
