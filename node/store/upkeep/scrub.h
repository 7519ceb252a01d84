/* SPDX-License-Identifier: Apache-2.0
 *
 * The scrub reads the synced log again, oldest segment first, to find damage that no request meets.
 * It hands segments with damage to mend.h, and corrects wrong hashes and missing tags in the
 * index. If the disk refuses a read, the pass skips the rest of that segment (`scrub-skipped`).
 * Private to node/store. */
#pragma once

#include "node/store/recovery/scan.h"

struct store_scrub {
    struct store_scan scan;
    uint64_t tag;      /* of the read under way; 0: none */
    uint64_t last;     /* the newest segment of this pass; 0: no pass is under way */
    uint64_t end;      /* of the bytes to check in the scan's segment; 0: it is done */
    uint64_t begin_ms; /* of this pass, or of the next; 0: not chosen yet */
    uint64_t pending_bytes, passes;
    bool tagged;           /* this pass has given entries their tags, which the checkpoint lacks */
    bool whole_segment;    /* the segment being read was closed when the scrub began with it */
    uint32_t dictionaries; /* that its records have needed so far, as in struct segment */
};

/* The answer to the read with `tag`. */
void store_scrub_read(struct store *store, const struct event *event, struct effects *effects);
