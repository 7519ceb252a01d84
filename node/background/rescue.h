/* SPDX-License-Identifier: Apache-2.0
 *
 * What a loop does with its old store when its node returns after being given up. Once the node is
 * a member again, the driver reads the old store in portions. The loop reduces each record to its
 * solo writes (proto/model/solo.h), and stores the result as a hint for the key's owners. When all
 * hints are delivered, the driver deletes the old store or sets it aside, and the loop refills.
 *
 * A restart begins again with the first record. That is safe because only a change of members can
 * end the epoch meanwhile: nothing is purged, so the owners recognise each value that they have had
 * before. */
#pragma once

#include "node/store/store.h"

#include <sys/queue.h>

struct background;

enum rescue_stage { RESCUE_DONE, RESCUE_READING, RESCUE_DELIVERING };

struct rescue {
    enum rescue_stage stage;
    /* Records that were read, but are not stored as hints yet. */
    LIST_HEAD(, rescued_record) records;
    uint64_t count; /* how many hints have been stored */
};

/* Appends a record of the old store to `portion`, if the node wrote it while it was cut off from
 * all members. The driver calls this. */
void rescue_pack(struct buffer *portion, struct bytes solo_runs, const struct store_record *record);

void rescue_init(struct background *background);
enum old_store_work rescue_work(const struct background *background);
/* Takes a portion that the driver has read. `more` says that others follow, and `kept` that the
 * driver has set the old store aside instead of deleting it. */
void rescue_take(struct background *background, struct bytes portion, bool more, bool kept);
void rescue_tick(struct background *background);
void rescue_fini(struct background *background);
