/* SPDX-License-Identifier: Apache-2.0
 *
 * The former states that one loop owes to one cut (node/CUTS.md). A *report* begins as the place of
 * a record in the log, so that a write need not wait for a read, and a large value takes no memory.
 * The loop reads the oldest ones ahead of the backup's questions.
 *
 * Reports are numbered from 0. A backup's *mark* is the number of the first one that it lacks. */
#pragma once

#include "node/replica/records.h"
#include "proto/base/map.h"

struct reports {
    struct bytes choice; /* borrowed */
    uint64_t added;      /* so many reports were ever added */
    uint64_t read;       /* and so many of them are ready, or were fetched */
    uint64_t fetched;    /* the highest mark that the backup has sent */
    bool failed;         /* a record could not be read, so a report is missing */

    struct buffer waiting; /* struct waiting_report, each with a name if the register was absent */
    size_t waiting_from;   /* the bytes before this offset are used up */
    uint64_t place_losses; /* store_place_losses when their places were last checked */
    struct report_batch *batch; /* the reads that are under way, or NULL */
    struct buffer ready;        /* entries of the form: number u64 | u32 size, former state */

    /* Hashes of registers that have a report. One may push another out, which is then reported
     * again. */
    uint64_t *reported;
};

/* Adds the register's present record, unless it is known to have a report and is no home. `key` may
 * be nameless if there is a record. */
void reports_add(struct replica *replica, struct reports *reports, const struct store_key *key,
                 bool is_home);
size_t reports_waiting_bytes(const struct reports *reports);
uint64_t reports_memory(const struct replica *replica, const struct reports *reports);
/* Sets `failed` if compaction has given up the place of a waiting report. */
void reports_check_places(const struct replica *replica, struct reports *reports);

bool reports_want_reading(const struct reports *reports);
void reports_read_ahead(struct replica *replica, struct reports *reports);

/* Forgets the reports before `*mark`, appends the ready ones from there up to `goal`, and moves
 * `*mark` past them. It stops after about `size_max` bytes. Returns false if it no longer has that
 * mark, or never had it. */
MUST_CHECK bool reports_fetch(struct reports *reports, uint64_t *mark, uint64_t goal,
                              size_t size_max, struct buffer *formers);

/* Reads that are under way end by themselves. */
void reports_fini(struct replica *replica, struct reports *reports);
/* For replica_fini: frees what such reads have left. */
void reports_free_batches(struct map *batches);
