/* SPDX-License-Identifier: Apache-2.0
 *
 * The bucket setting `keep_deletes` holds tombstones back from purging, for followers that are
 * away. The index does not say when a record was written. So the loop samples the time and its
 * sequence number now and then, and estimates each tombstone's age from those samples. */
#pragma once

#include "proto/base/bytes.h"

struct replica;

struct kept_deletes {
    struct buffer moments; /* Pairs of u64, oldest first: a Unix time, and the next sequence. */
    uint64_t next_ms;
    /* Until this epoch, the setting is suspended because another owner lacks room. */
    uint64_t crowding_until_epoch;
    bool gives_way; /* The setting is suspended, because a purge is needed. */
};

/* Tells the store which tombstones to keep. `compacts` says that `shoal compact` waits for a purge,
 * which suspends the setting. */
void kept_deletes_tick(struct replica *replica, bool compacts);
/* Call it when another owner has no room for this loop's tombstones. It suspends `keep_deletes` for
 * a while. */
void kept_deletes_note_peer_full(struct replica *replica);
void kept_deletes_store_opened(struct replica *replica);
