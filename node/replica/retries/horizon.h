/* SPDX-License-Identifier: Apache-2.0
 *
 * An owner that lacks a write has either purged it or not received it yet. Its horizon tells the
 * two apart: it has received every record that any node had before that epoch. A context carries
 * the epoch by which its records existed (node/RETRIES.md). */
#pragma once

#include "node/store/store.h"

struct replica;

struct horizon {
    uint64_t epoch; /* all records from before this epoch have reached this loop; 0: unknown */
    uint64_t next;  /* the horizon after the running audit; 0: no audit runs */
    /* Every member has had all records from before the epoch `common` for so long that no valid
     * backup lacks them. Everything that a member wrote without knowing them has reached this loop.
     * 0: unknown. */
    uint64_t common, next_common;
    bool syncs; /* the audit is done, and waits until `write` is synced */
    uint64_t write;
    uint64_t date_min;   /* the earliest date that this run gives a record */
    uint64_t entered[4]; /* the log's sequence number at the start of each recent epoch */
};

/* Returns an epoch by which the record had been stored. With NULL, it holds for every record that
 * exists now. */
uint64_t replica_date(const struct replica *replica, const struct store_record *record);
/* Begins the audit that makes `epoch` the horizon. No member may have a hint from before it. */
void horizon_advance(struct replica *replica, uint64_t epoch, uint64_t common);
/* Whether a counter waits to be folded, so that the horizon should move before this node restarts
 * again. */
bool horizon_is_urgent(const struct replica *replica);
