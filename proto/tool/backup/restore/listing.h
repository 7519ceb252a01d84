/* SPDX-License-Identifier: Apache-2.0
 *
 * Lists the names of the cluster's keys for a restore, in the order of the ring.
 *
 *     while (listing_next_page(&listing))
 *         while (listing_next(&listing, &entry, &deleted))
 *             ...
 *     if (listing.failed) ... */
#pragma once

#include "proto/tool/cli/retry.h"

/* The caller sets the members from `tool` to `skips_deleted`, and zeroes the rest. */
struct listing {
    const struct tool *tool;
    struct shoal_bytes bucket, prefix; /* An empty one matches all. */
    bool registers;
    bool skips_deleted; /* Deleted plain keys are not needed. Some may come anyway. */

    bool failed;              /* The cause has been printed. */
    struct patience patience; /* `incomplete` says that registers may have been missed. */
    struct shoal_page page;
    struct shoal_reply reply;
    bool has_begun;
};

/* Returns false at the end, or after a failure. */
MUST_CHECK bool listing_next_page(struct listing *listing);
/* Returns false at the end of the page. The entry is valid until the next page. */
MUST_CHECK bool listing_next(struct listing *listing, struct shoal_entry *ret_entry,
                             bool *ret_deleted);
void listing_fini(struct listing *listing);
