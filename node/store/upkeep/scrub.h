/* SPDX-License-Identifier: Apache-2.0
 *
 * The scrub reads the synced log again, oldest segment first, to find damage that no request meets.
 * It hands segments with damage to mend.h, and corrects wrong hashes and missing tags in the
 * index. If the disk refuses a read, the pass skips the rest of that segment (`scrub-skipped`).
 *
 * A pass and the rest after it each take three days at most, so one pass ends in every week. A
 * start first finishes the pass that it has interrupted, and then begins a whole one. Private to
 * node/store. */
#pragma once

#include "node/store/recovery/scan.h"

struct store_scrub {
    struct store_scan scan;
    uint64_t tag; /* of the read under way; 0: none */
    struct store_scrub_place place;
    bool runs;         /* a pass is under way */
    bool resumed;      /* it was begun before this start */
    uint64_t rate;     /* bytes a second that this pass must read at least */
    uint64_t read_ms;  /* when it last asked for a read */
    uint64_t end;      /* of the bytes to check in the scan's segment; 0: it is done */
    uint64_t begin_ms; /* of this pass, or of the next; 0: not chosen yet */
    uint64_t pending_bytes;
    uint64_t passes;       /* whole ones since the start */
    bool tagged;           /* this pass has given entries their tags, which the checkpoint lacks */
    bool whole_segment;    /* the segment being read was closed when the scrub began with it */
    uint32_t dictionaries; /* that its records have needed so far, as in struct segment */
};

/* The answer to the read with `tag`. */
void store_scrub_read(struct store *store, const struct event *event, struct effects *effects);
