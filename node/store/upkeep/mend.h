/* SPDX-License-Identifier: Apache-2.0
 *
 * How damage ends. Compaction copies every readable record out of a segment with damage and gives
 * the segment up. When the last one is gone, the store is whole again.
 *
 * A segment that lost unknown keys waits for store_forgive: until then it tells each start to
 * compare. No step here needs to be atomic: after a crash the node at worst compares again.
 *
 * A segment is stuck if compaction did not find some of its live records; their keys are
 * unreadable. Entries that no peer has replaced by the next store_forgive are dropped: markers take
 * their places, their partitions lose their votes, and the segment counts as having lost keys. When
 * no such segment is left, the node logs `store-mended`, and a new checkpoint replaces the one that
 * tells of the damage. Private to node/store. */
#pragma once

#include "node/store/log/segments.h"

struct store;
struct effects;

/* Marks a segment as having damage whose keys are all known, so that compaction copies it. */
void store_mend_flaw(struct store *store, struct segment *segment);
/* The same, with a line in the node's log for a segment's first damage. */
void store_mend_found(struct store *store, struct segment *segment, uint64_t offset,
                      struct effects *effects);
/* Entries in stuck segments have lost their records: they become unreadable. Visits all entries. */
void store_mend_mark_lost(struct store *store);
void store_mend_tick(struct store *store, struct effects *effects);
/* Marks old records as unconfirmed when the store opens, if it has lost records or comes from an
 * old backup. Their keys may have been purged since, and a lost record may have hidden them. */
void store_mend_unconfirmed(struct store *store);
