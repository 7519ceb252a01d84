/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes snapshots of the loops' state for the admin port. The admin port runs on the control's
 * thread, which must never wait for a loop. So it asks each loop to copy its metrics, and is
 * notified when the copies are ready. A stalled loop counts as not ready.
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

/* The last snapshot of one loop. `mutex` protects the fields that follow it. */
struct snapshot {
    struct loop_observer observer;
    struct snapshots *snapshots;
    uint64_t given;  /* the number of the last request that the loop has served; atomic */
    unsigned extras; /* the pending flags ADMIN_STATUS and ADMIN_DASHBOARD; atomic */
    pthread_mutex_t mutex;
    struct metrics metrics;
    struct io_metrics io;
    bool ready, sees_restoration;
    char why[NODE_ERROR_SIZE];
    bool can_spare; /* this and `cannot_spare` are the results of node_can_spare_member */
    char cannot_spare[NODE_ERROR_SIZE];
    const char *lacks;                        /* why the loop has not caught up, or NULL */
    struct buffer status;                     /* the node's status, in MessagePack */
    const char *refusal;                      /* why new clients are refused, or NULL */
    bool port_refused, tls_refused;           /* as in struct driver_findings */
    struct buffer top_samples, ring, figures; /* for the dashboard (node/node.h) */
};

struct snapshots {
    struct admin_source source;
    const struct threads *threads;
    uint64_t asked; /* how many snapshots have been requested; atomic */
    bool warmed_up; /* /warmed-up has passed in this run. */
    ev_async told;
    struct figures *figures;
    struct events *events;
    struct cluster_figures *cluster; /* NULL until a dashboard is opened */
    ev_timer timeline_step;
    uint64_t timeline_awaits; /* the number of the snapshot that the timeline waits for, or 0 */
    unsigned count;
    struct snapshot *parts[LOOPS_MAX];
};

/* Call it before the loops' threads start. */
void snapshots_init(struct snapshots *snapshots, struct threads *threads);
/* Adds the admin port's address to this node's figures, so that other members' dashboards can link
 * to it. Call it once that port is open. */
void snapshots_set_admin_address(struct snapshots *snapshots, const struct address *address);
/* Call it after the loops' threads have ended. */
void snapshots_fini(struct snapshots *snapshots);
