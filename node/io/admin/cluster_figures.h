/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds up the members' figures (figures.h) for the dashboard. Percentiles come from the sum of
 * their histograms. Each sum says how many nodes it covers. This file does no I/O.
 *
 * The members' intervals do not line up in time. So each interval's counts are divided among fixed
 * time slots on this node's clock. The slots keep the past requests of a member even after it has
 * failed or restarted. */
#pragma once

#include "node/io/admin/figures.h"

enum {
    FIGURES_RECENT_MS = 10000, /* current rates are averaged over about this time */
    FIGURES_OLD_MS = 10000,    /* figures older than this are left out of current rates */
};

struct figures_slots {
    struct figures_slot {
        uint64_t number;         /* the slot begins at this number times the slots' length */
        uint64_t covered_ms;     /* the time for which it has figures, summed over the nodes */
        uint64_t from_ms, to_ms; /* the span for which any node has figures */
        struct timeline_counts counts;
    } at[TIMELINE_POINTS]; /* a ring buffer */
};

/* A zeroed struct is a valid empty one. */
struct cluster_figures {
    uint64_t taken_ms;
    bool gathering; /* the dashboard was just opened, so the members have not answered yet */
    unsigned count;
    struct known_member {
        uint64_t id;
        bool answers;
        struct level_counts levels;
        uint64_t registers[LEVEL_COUNTS]; /* like a row of `levels`, for its last five minutes */
        struct figures_head head;
        struct timeline_interval recent; /* its last 10 s; `end_ms` is on this node's clock */
        /* `growing` is its newest interval of the day, which has not been added to `day` yet. */
        struct timeline_interval growing;
        /* The member's intervals up to this time, on its own clock, have been added to `day`. */
        uint64_t day_taken_ms;
    } members[LAYOUT_MEMBERS_MAX + 1]; /* one more, in case this node is not a member */
    struct figures_slots minutes, day;
};

/* Adds the members' latest figures. `gathered` is the result of node_figures (node/node.h).
 * Intervals that an earlier call has added are not counted again. */
void cluster_figures_take(struct cluster_figures *cluster, struct bytes gathered, uint64_t now_ms);

/* Packs the sums as the dashboard's entry `cluster`, which dashboard/types.d.ts describes. */
void cluster_figures_pack(const struct cluster_figures *cluster, uint64_t now_ms,
                          struct buffer *packed);
