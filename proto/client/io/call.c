/* SPDX-License-Identifier: Apache-2.0
 *
 * The blocking calls, written with the others. */
#include "proto/client/shoal.h"

int shoal_call(struct shoal *shoal, const struct shoal_request *request,
               struct shoal_reply *ret_reply)
{
    uint64_t id = 0;
    int r;

    if (!ret_reply)
        return SHOAL_E_ARGUMENT;
    r = shoal_submit(shoal, request, &id);
    /* Ends: every request gets a reply by its deadline. */
    while (r == 0 && !shoal_take(shoal, id, ret_reply))
        r = shoal_step(shoal, -1);
    return r;
}

static int call(struct shoal *shoal, struct shoal_request *request,
                const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    if (options)
        request->options = *options;
    return shoal_call(shoal, request, ret_reply);
}

int shoal_get(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
              const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_request request = {.method = SHOAL_GET, .bucket = bucket, .key = key};

    return call(shoal, &request, options, ret_reply);
}

int shoal_put(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
              struct shoal_bytes value, const struct shoal_options *options,
              struct shoal_reply *ret_reply)
{
    struct shoal_request request = {
        .method = SHOAL_PUT, .bucket = bucket, .key = key, .value = value};

    return call(shoal, &request, options, ret_reply);
}

int shoal_delete(struct shoal *shoal, struct shoal_bytes bucket, struct shoal_bytes key,
                 const struct shoal_options *options, struct shoal_reply *ret_reply)
{
    struct shoal_request request = {.method = SHOAL_DELETE, .bucket = bucket, .key = key};

    return call(shoal, &request, options, ret_reply);
}
