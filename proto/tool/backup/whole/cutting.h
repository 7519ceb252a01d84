/* SPDX-License-Identifier: Apache-2.0
 *
 * Gives a backup its registers as they were at one moment (README.md). The nodes make a *cut*
 * before the pass, and from then on report the *former state* of each register that changes.
 * Afterwards those states replace what the pass has read.
 *
 *     cutting.c   talks to the nodes, and fits the pass to the cut
 *     reports.c   finds a register's state at the cut from the reports of its owners
 *     pile.c      keeps the reports on the disk, and sorts them
 *     patch.c     lays those states over the pass */
#pragma once

#include "proto/tool/backup/whole/reports.h"
#include "proto/wire/cut.h"

struct run;

enum cutting_stage {
    CUTTING_GIVEN_UP, /* this pass has no cut, and is the last */
    CUTTING_UNNEEDED, /* it has none, because the nodes know of no register in these buckets */
    CUTTING_PLANNED,
    CUTTING_KEPT,
    CUTTING_LOST, /* the pass must be repeated */
    CUTTING_DONE, /* all reports are there */
};

struct cutting {
    enum cutting_stage stage;
    const char *doubt; /* why the registers may be from different moments, or NULL */
    bool is_cut_off;   /* during this pass, too few regions have answered */

    /* These hold for the whole run. */
    bool used;               /* a node knows of transactions */
    bool has_regions;        /* the cluster has several */
    bool nodes_tell_of_some; /* a node says that these buckets may have registers */
    bool nodes_tell_of_none; /* a quorum has said that they have none */
    bool has_met_register;   /* a pass has read one */
    uint64_t pauses, longest_pause_ms;

    /* from the last request */
    enum cut_state state;
    bool more, has_backlog, was_limited, is_old_node;
    uint64_t rest_ms, due_us;

    bool is_fetching; /* a request is under way beside the pass */
    uint64_t fetch_id, looked_us;

    uint64_t layout;
    struct buffer cursor, names;
    unsigned name_count;
    struct reports reports;
};

/* The functions that return a bool return false if the run has failed. */

/* Call it before each pass. Without `may_cut`, it keeps the cause for which the last cut was lost.
 */
MUST_CHECK bool cutting_plan(struct run *run, bool may_cut);
/* Makes the cut if one is planned. */
MUST_CHECK bool cutting_begin(struct run *run);
/* Call it often. It asks the nodes if that is due. */
MUST_CHECK bool cutting_keep_up(struct run *run);
/* The pass must hand over each reply of the method `cut` that it finds. */
MUST_CHECK bool cutting_take_reply(struct run *run, const struct shoal_reply *reply);
/* Whether a cut makes the pass read more regions than the command line asks for. */
bool cutting_widens(const struct run *run);
/* Changes the options of the pass so that it finds all writes that have ended before the cut.
 * Returns whether it has changed them. */
bool cutting_fit_level(const struct run *run, struct shoal_options *options);
/* Call it with the `layout` of each answer to the pass. */
void cutting_check_layout(struct run *run, uint64_t layout);
/* Whether the pass may save an unsettled register as it is, and give it to cutting_postpone. */
bool cutting_settles(const struct run *run);
MUST_CHECK bool cutting_postpone(struct run *run, const struct shoal_entry *listed);
void cutting_lose(struct run *run, const char *cause);
/* Call it after the pass. It lays the former states over the parts. */
MUST_CHECK bool cutting_finish(struct run *run);
/* Frees the cut, also at the nodes. It keeps what the report of the run needs. */
void cutting_end(struct run *run);
