/* SPDX-License-Identifier: Apache-2.0
 *
 * Mending gets rid of damage. Compaction copies every readable record out of a damaged segment, and
 * gives the segment up. When the last such segment is gone, the store is whole again.
 *
 * A segment that has lost unknown keys stays until store_forgive, so that each start finds the
 * damage again and compares the store with its peers. No step here needs to be atomic, because
 * after a crash the node at worst compares once more.
 *
 * A segment is *stuck* if compaction did not find some of its live records. Their keys become
 * unreadable. If no peer has replaced them by the next store_forgive, their entries are dropped.
 * Markers then take their places, their partitions stop voting, and the segment counts as having
 * lost keys. When no damaged segment is left, the node logs `store-mended`, and a new checkpoint
 * replaces the one that records the damage. Private to node/store. */
#pragma once

#include "node/store/log/segments.h"

struct store;
struct effects;

/* Marks a segment as having damage whose keys are all known, so that compaction copies it. */
void store_mend_mark_segment(struct store *store, struct segment *segment);
/* Like store_mend_mark_segment, but also logs `store-damaged` if this is the segment's first
 * damage. */
void store_mend_report_damage(struct store *store, struct segment *segment, uint64_t offset,
                              struct effects *effects);
/* Marks the entries in stuck segments as unreadable, because their records are lost. It visits the
 * whole index. */
void store_mend_mark_lost(struct store *store);
void store_mend_tick(struct store *store, struct effects *effects);
/* Marks old records as unconfirmed when the store opens, if it has lost records or comes from an
 * old backup. Their keys may have been purged since, and a lost record may have hidden them. */
void store_mend_mark_unconfirmed(struct store *store);
