/* SPDX-License-Identifier: Apache-2.0
 *
 * Whom and what the present epoch waits for, as one node sees it. */
#pragma once

#include "ring/epoch.h"

enum epoch_wait {
    WAIT_NOTHING,
    WAIT_AWAY,      /* the member is dead, has stopped, or has not been heard from */
    WAIT_UPGRADE,   /* its version knows no epochs */
    WAIT_ANNOUNCE,  /* it has not announced the epoch */
    WAIT_AGREE,     /* it has not agreed to the wanted changes */
    WAIT_COPY,      /* it is still copying */
    WAIT_HAND_OVER, /* it is leaving, and still holds data */
    WAIT_KINDS,
};
extern const char *const epoch_wait_names[WAIT_KINDS];

enum { PROGRESS_GOALS_MAX = 16 }; /* a cancel takes back all goals, so a few show it */

struct epoch_progress {
    uint64_t number; /* 0: nothing is known yet */
    enum epoch_stage stage;
    uint64_t held_until_ms; /* as in struct epoch */
    bool changing;          /* a change of members is wanted, queued or under way */
    unsigned copies;        /* of partitions, that new owners fetch in this change */
    uint64_t entered_ms;    /* monotonic, as the times below; at the earliest this node's start */
    unsigned wanted;        /* changes that are not in an epoch yet */
    bool needs_force;       /* they remove too many members */
    bool may_keep;          /* a cancel would take their removals back */
    unsigned goal_count;
    struct progress_goal { /* of a member that the change is about */
        char name[NODE_NAME_SIZE_MAX + 1];
        struct epoch_goal goal;
        bool cancelled; /* the goal only takes an earlier one back */
    } goals[PROGRESS_GOALS_MAX];
    unsigned count;
    struct epoch_waiting {
        uint64_t id, since_ms;
        enum epoch_wait what;
        bool full; /* it has no room for what it must copy */
        char name[NODE_NAME_SIZE_MAX + 1];
    } waiting[LAYOUT_MEMBERS_MAX];
};
