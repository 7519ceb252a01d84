/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/scan.h"

static_assert((int)SHOAL_SCAN_LIMIT_MAX == (int)RPC_PAGE_KEYS_MAX, "the limit is the protocol's");

int scan_add_pending(struct pending_table *table, const struct shoal_scan_request *request,
                     uint64_t now_us, struct pending **ret_pending)
{
    const struct shoal_bytes keys[] = {request->after, request->before, request->cursor};
    struct bytes bounds[] = {bytes_of(request->after.data, request->after.size),
                             bytes_of(request->before.data, request->before.size)};
    const struct shoal_request plain = {.method = SHOAL_SCAN,
                                        .bucket = request->bucket,
                                        .key = request->prefix,
                                        .value = request->cursor,
                                        .options = request->options,
                                        .tag = request->tag,
                                        .once = request->once};
    struct rpc_options *options;
    int r;

    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        if (!keys[i].data && keys[i].size > 0)
            return SHOAL_E_ARGUMENT;
        if (keys[i].size > SHOAL_KEY_SIZE_MAX)
            return SHOAL_E_SIZE;
    }
    if (request->bucket.size == 0)
        return SHOAL_E_SIZE;
    if (view_is_given_empty(request->before) && !request->reverse)
        return SHOAL_E_EMPTY; /* in reverse, it asks for the first page */
    r = request->limit > SHOAL_SCAN_LIMIT_MAX ? SHOAL_E_OPTIONS : pending_check_contents(&plain);
    if (r == 0)
        r = pending_add_further(table, &plain, bounds, ARRAY_SIZE(bounds), now_us, ret_pending);
    if (r)
        return r;
    options = &(*ret_pending)->request.options;
    options->after = bounds[0];
    options->before = bounds[1];
    options->reverse = request->reverse;
    options->limit = request->limit ? request->limit : SHOAL_SCAN_LIMIT_MAX;
    options->set |= RPC_OPTION_AFTER | RPC_OPTION_BEFORE | RPC_OPTION_REVERSE | RPC_OPTION_LIMIT;
    return 0;
}
