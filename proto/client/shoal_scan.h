/* SPDX-License-Identifier: Apache-2.0
 *
 * libshoal's scans: the keys of a bucket in byte order. shoal.h explains handles, replies, options
 * and pages.
 *
 *     #include <shoal.h>
 *     #include <shoal_scan.h>
 *
 *     struct shoal_scan_request request = {.bucket = bucket, .prefix = shoal_text("ann/")};
 *     struct shoal_scan_page page;
 *     struct shoal_entry entry;
 *     do {
 *         if (shoal_scan_call(shoal, &request, &reply) || !shoal_scan_open(&reply, &page))
 *             ...                                      // the same request may be sent again
 *         while (shoal_page_next(&page.keys, &entry))
 *             use(entry.key);
 *         request.cursor = shoal_view(page.cursor, page.cursor_size);
 *         shoal_reply_fini(&reply);
 *     } while (page.cursor_size > 0);
 *
 * To scan registers, add SHOAL_OPTION_REGISTERS to `options.set`. shoal_entry_version then gives
 * each entry's version.
 *
 * A page may have fewer keys than `limit`, or none, although more follow. */
#pragma once

#include "shoal.h"

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

#ifdef __cplusplus
extern "C" {
#endif

enum { SHOAL_SCAN_LIMIT_MAX = 1000 };

/* All views but `bucket` may be left out, and then restrict nothing. So does "", except as `before`
 * without `reverse`, which is refused with SHOAL_E_EMPTY. */
struct shoal_scan_request {
    struct shoal_bytes bucket;
    struct shoal_bytes prefix;
    struct shoal_bytes after, before; /* after < key < before, also with `reverse` */
    struct shoal_bytes cursor;        /* of the previous page */
    bool reverse;                     /* the highest key first */
    uint32_t limit;                   /* keys in the page; 0: SHOAL_SCAN_LIMIT_MAX */
    struct shoal_options options;     /* consistency or r, return_body, timeout_ms, registers */
    uint64_t tag;                     /* comes back in the reply */
    bool once;                        /* never repeat it, as in struct shoal_request */
};

/* As shoal_submit and shoal_call; the reply's method is SHOAL_SCAN. */
SHOAL_MUST_CHECK int shoal_scan_submit(struct shoal *shoal,
                                       const struct shoal_scan_request *request, uint64_t *ret_id);
SHOAL_MUST_CHECK int shoal_scan_call(struct shoal *shoal, const struct shoal_scan_request *request,
                                     struct shoal_reply *ret_reply);

struct shoal_scan_page {
    struct shoal_page keys; /* for shoal_page_next; its own cursor is not used */
    uint8_t cursor[SHOAL_KEY_SIZE_MAX];
    size_t cursor_size; /* 0: this is the last page */
};

/* Opens the reply to a scan. Returns false, and leaves `ret_page` unchanged, if the reply is a
 * failure or has no page. */
SHOAL_MUST_CHECK bool shoal_scan_open(const struct shoal_reply *reply,
                                      struct shoal_scan_page *ret_page);

#ifdef __cplusplus
}
#endif
#if defined(__GNUC__)
#pragma GCC visibility pop
#endif
