/* SPDX-License-Identifier: Apache-2.0
 *
 * The scrub reads the synced log again, oldest segment first, to find damage that no request meets.
 * It hands segments with damage to mend.h, and corrects wrong hashes and missing tags in the
 * index. If the disk refuses a read, the pass skips the rest of that segment (`scrub-skipped`).
 *
 * A pass takes three days at most, and so does the pause after it, so one pass ends in every week.
 * A start first finishes the pass that it has interrupted, and then begins a whole one. Private to
 * node/store. */
#pragma once

#include "node/store/recovery/scan.h"

struct store_scrub {
    struct store_scan scan;
    uint64_t tag; /* the tag of the pending read, or 0 */
    struct store_scrub_place place;
    bool runs;         /* a pass is under way */
    bool resumed;      /* this pass was begun before the last start */
    uint64_t rate;     /* the minimum speed of this pass, in bytes a second */
    uint64_t read_ms;  /* when it last asked for a read */
    uint64_t end;      /* the end of the bytes to check in this segment, or 0 between segments */
    uint64_t begin_ms; /* when this pass began, or the next begins; 0: not chosen yet */
    uint64_t pending_bytes;
    uint64_t passes; /* the number of complete passes since the start */
    /* This pass has improved the tags of some entries, so a new checkpoint should follow. */
    bool tagged;
    bool whole_segment; /* the segment being read was closed when the scrub began with it */
    /* The dictionaries that the records of this segment have needed so far, as in struct
     * segment. */
    uint32_t dictionaries;
};

/* Takes the result of a read that the scrub has issued. */
void store_scrub_read(struct store *store, const struct event *event, struct effects *effects);
