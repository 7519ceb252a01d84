/* SPDX-License-Identifier: Apache-2.0
 *
 * Adds up the members' figures (figures.h) for the dashboard. Percentiles come from the sum of
 * their histograms. Each sum says how many nodes it covers. Pure.
 *
 * The members' intervals do not line up, so each is shared out among slots of this node's clock.
 * The slots keep the past requests of a member that has failed or restarted since. */
#pragma once

#include "node/io/admin/figures.h"

enum {
    FIGURES_RECENT_MS = 10000, /* present rates are averages over about this time */
    FIGURES_OLD_MS = 10000,    /* older figures do not count as present ones */
};

struct figures_slots {
    struct figures_slot {
        uint64_t number;         /* it begins at this multiple of the step */
        uint64_t covered_ms;     /* summed over the nodes */
        uint64_t from_ms, to_ms; /* the part of it that any node covers */
        struct timeline_counts counts;
    } at[TIMELINE_POINTS]; /* a ring */
};

/* All zeroes is empty. */
struct cluster_figures {
    uint64_t taken_ms;
    bool gathering; /* the dashboard was just opened, so the members have not answered yet */
    unsigned count;
    struct known_member {
        uint64_t id;
        bool answers, counts_levels;
        struct level_counts levels;
        struct figures_head head;
        struct timeline_interval recent;  /* its end is on this node's clock */
        struct timeline_interval growing; /* its day's newest interval, which is not in `day` yet */
        uint64_t day_taken_ms;            /* on its clock: `day` has its intervals up to here */
    } members[LAYOUT_MEMBERS_MAX + 1];    /* this node may be no member */
    struct figures_slots minutes, day;
};

/* `gathered` is from node_figures (node/node.h). Figures that were taken before add nothing. */
void cluster_figures_take(struct cluster_figures *cluster, struct bytes gathered, uint64_t now_ms);

/* The entry `cluster` of dashboard/types.d.ts. */
void cluster_figures_pack(const struct cluster_figures *cluster, uint64_t now_ms,
                          struct buffer *packed);
