/* SPDX-License-Identifier: Apache-2.0
 *
 * An owner's *horizon* is an epoch: the owner has received every record that any node had before
 * it. A context names an epoch by which its records existed. By comparing the two, an owner that
 * lacks a write knows whether it has purged that write or may not have received it yet
 * (node/RETRIES.md). */
#pragma once

#include "node/store/store.h"
#include "repair/purge.h"

struct replica;

struct horizon {
    uint64_t epoch; /* all records from before this epoch have reached this loop; 0: unknown */
    uint64_t next;  /* the horizon once the running comparison ends; 0: none runs */
    /* `reports.common` is a horizon that all members have reached, and it is so old that every
     * valid backup has its records too. Everything that a member wrote before it had those records
     * has reached this loop. It is 0 if unknown. `next_reports` replaces `reports` when the running
     * comparison ends. */
    struct purge_reports reports, next_reports;
    uint64_t lost_in; /* the last epoch in which this run has lost a record; 0: none */
    bool syncs;       /* the comparison is done, and waits until `write` is synced */
    uint64_t write;
    uint64_t date_min;   /* the earliest epoch that replica_date may return */
    uint64_t entered[4]; /* the log's sequence number at the start of each recent epoch */
};

/* Returns an epoch by which the record had been stored. With NULL, it returns one by which all
 * present records were stored. */
uint64_t replica_date(const struct replica *replica, const struct store_record *record);
/* Begins to compare all partitions with their other owners, after which `epoch` is the horizon. No
 * member may still have a hint from before that epoch. */
void horizon_advance(struct replica *replica, uint64_t epoch, struct purge_reports reports);
/* Whether the horizon should advance at once: the node has just started, and a counter has too many
 * subtotals. Each restart adds another, and only a later horizon lets them be summed. */
bool horizon_is_urgent(const struct replica *replica);
