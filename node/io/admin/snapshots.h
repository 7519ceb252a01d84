/* SPDX-License-Identifier: Apache-2.0
 *
 * Snapshots of the loops for the admin port. That runs on the control's thread, which must not wait
 * for data. So it asks each loop for a copy of its numbers, and is told when that is ready. A
 * stalled loop counts as not ready.
 *
 * Every two seconds a snapshot extends the timeline and the events, and renews this node's figures.
 * That also happens without an admin port, because other members' dashboards show the figures. */
#pragma once

#include "node/io/admin/admin.h"
#include "node/io/admin/cluster_figures.h"
#include "node/io/admin/events.h"
#include "node/io/admin/io_metrics.h"
#include "node/io/loop/threads.h"
#include "node/metrics/metrics.h"

/* A loop counts as stalled after this time, which is longer than a disk's occasional delays. For
 * comparison, peers route around the node after 1 s, and clients give up after 5 s. */
enum { SHOWN_STILL_MS = 3000 };

/* The last snapshot of one loop. The mutex guards the fields after it. */
struct snapshot {
    struct loop_observer observer;
    struct snapshots *snapshots;
    uint64_t given;  /* the last question that it has answered; atomic */
    unsigned extras; /* the extras that are requested and not yet given; atomic */
    pthread_mutex_t mutex;
    struct metrics metrics;
    struct io_metrics io;
    bool ready, sees_restoration;
    char why[NODE_ERROR_SIZE];
    bool can_spare; /* as node_can_spare_member returns these two */
    char cannot_spare[NODE_ERROR_SIZE];
    const char *lacks;                        /* as node_lacks returns it */
    struct buffer status;                     /* packed */
    const char *refusal;                      /* why new clients are refused; NULL: they are not */
    struct buffer top_samples, ring, figures; /* for the dashboard (node/node.h) */
};

struct snapshots {
    struct admin_source source;
    const struct threads *threads;
    uint64_t asked; /* questions so far; atomic */
    bool warmed_up; /* /warmed-up has passed in this run. */
    ev_async told;
    struct figures *figures;
    struct events *events;
    struct cluster_figures *cluster; /* NULL until a dashboard is opened */
    ev_timer timeline_step;
    uint64_t timeline_awaits; /* the snapshot for its next point; 0: none */
    unsigned count;
    struct snapshot *parts[LOOPS_MAX];
};

void snapshots_init(struct snapshots *snapshots,
                    struct threads *threads); /* Call it before the loops' threads start. */
/* Call it once the admin port is open, so that other members' dashboards can link to it. */
void snapshots_name_admin(struct snapshots *snapshots, const struct address *address);
void snapshots_fini(struct snapshots *snapshots); /* Call it after those threads have ended. */
