/* SPDX-License-Identifier: Apache-2.0
 *
 * An owner that lacks a write has either purged it or not received it yet. Its horizon tells the
 * two apart: it has received every record that any node had before that epoch. A context carries
 * the epoch by which its records existed (node/RETRIES.md). */
#pragma once

#include "node/store/store.h"

struct replica;

struct horizon {
    uint64_t epoch; /* all records from before it have reached this loop; 0: not known */
    uint64_t next;  /* the same once the audit is done; 0: none is under way */
    /* Each member has had all records from before `common` for so long that no valid backup lacks
     * them, and all that members wrote without them has reached this loop. 0: not known. */
    uint64_t common, next_common;
    bool syncs; /* the audit is done, and waits until `write` is synced */
    uint64_t write;
    uint64_t date_min;   /* of records, in this run */
    uint64_t entered[4]; /* marks of the log, by the epoch's number */
};

/* The record was stored in this epoch or earlier. NULL: any record that exists now. */
uint64_t replica_date(const struct replica *replica, const struct store_record *record);
/* No member has a hint from before this epoch: begins the audit that makes it the horizon. */
void horizon_advance(struct replica *replica, uint64_t epoch, uint64_t common);
/* A counter waits to be folded, and the horizon should move before this node restarts again. */
bool horizon_is_urgent(const struct replica *replica);
