/* SPDX-License-Identifier: Apache-2.0 */
#include "proto/client/lib/scan.h"

static_assert((int)SHOAL_SCAN_LIMIT_MAX == (int)RPC_PAGE_KEYS_MAX, "the limit is the protocol's");

/* A scan is checked and copied as a listing, whose cursor holds `after`, `before` and the scan's
 * cursor. */
int scan_add_pending(struct pending_table *table, const struct shoal_scan_request *request,
                     uint64_t now_us, struct pending **ret_pending)
{
    const struct shoal_bytes keys[] = {request->after, request->before, request->cursor};
    uint8_t joined[ARRAY_SIZE(keys) * SHOAL_KEY_SIZE_MAX], *end = joined;
    struct shoal_request plain = {.method = SHOAL_LIST,
                                  .bucket = request->bucket,
                                  .key = request->prefix,
                                  .options = request->options,
                                  .tag = request->tag,
                                  .once = request->once};
    struct rpc_options *options;
    struct reader copy;
    int r;

    for (unsigned i = 0; i < ARRAY_SIZE(keys); i++) {
        if (!keys[i].data && keys[i].size > 0)
            return SHOAL_E_ARGUMENT;
        if (keys[i].size > SHOAL_KEY_SIZE_MAX)
            return SHOAL_E_SIZE;
        (void)bytes_copy_to(&end, bytes_of(keys[i].data, keys[i].size));
    }
    if (request->bucket.size == 0)
        return SHOAL_E_SIZE;
    plain.value = shoal_view(joined, (size_t)(end - joined));
    r = request->limit > SHOAL_SCAN_LIMIT_MAX ? SHOAL_E_OPTIONS : pending_check(&plain);
    plain.method = SHOAL_SCAN;
    if (r == 0)
        r = pending_add(table, &plain, now_us, ret_pending);
    if (r)
        return r;
    options = &(*ret_pending)->request.options;
    copy = (struct reader){.rest = options->cursor};
    options->after = reader_bytes(&copy, request->after.size);
    options->before = reader_bytes(&copy, request->before.size);
    options->cursor = copy.rest;
    options->reverse = request->reverse;
    options->limit = request->limit ? request->limit : SHOAL_SCAN_LIMIT_MAX;
    options->set |= RPC_OPTION_AFTER | RPC_OPTION_BEFORE | RPC_OPTION_REVERSE | RPC_OPTION_LIMIT;
    return 0;
}
