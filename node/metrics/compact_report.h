/* SPDX-License-Identifier: Apache-2.0
 *
 * What the loops of a node tell each other about `shoal compact` (node/background/compacting.h). */
#pragma once

#include "proto/base/base.h"

/* The numbers are on the wire. */
enum compact_step {
    COMPACT_CHECK,    /* no old store is in the way */
    COMPACT_HINTS,    /* every delete has reached an owner */
    COMPACT_COMPARE,  /* every delete has reached all owners, and overridden values are dropped */
    COMPACT_REQUESTS, /* no request that has read an outdated replica is under way */
    COMPACT_LATER_HINTS, /* the hints of such requests are gone */
    COMPACT_EXPIRED,     /* no live record has an expired value */
    COMPACT_REWRITE,     /* no file has a dead record from before this step */
    COMPACT_CONFIRM,     /* no expired value has come back while others were still rewriting */
    COMPACT_STEPS,
};

enum { COMPACT_OBSTACLE_SIZE = 240 };

struct compact_order {
    uint64_t run; /* names one `shoal compact`; 0: there was none */
    uint64_t step;
    uint64_t begun_wall_ms;
    uint64_t drops_overridden; /* all members can (node/background/overridden.c) */
    uint64_t taken_ms;         /* by this node; its loops follow the latest order */
};

struct compact_report {
    uint64_t run, step;
    uint64_t left;                        /* in the step's own unit; 0: the step is done */
    uint64_t dead_keys;                   /* that wait for their purge */
    uint64_t kept_counters;               /* the rewritten files have a removed counter */
    uint64_t kept_values;                 /* keys with a hidden value that a reader may still get */
    uint64_t is_final;                    /* waiting will not remove the obstacle */
    char obstacle[COMPACT_OBSTACLE_SIZE]; /* continues "node a ..."; "": there is none */
};
