/* SPDX-License-Identifier: Apache-2.0
 *
 * What the parts of the planner share. */
#pragma once

#include "ring/plan/plan.h"
#include "ring/table.h"

struct planner {
    struct plan *plan;
    const struct plan_input *input;
    const struct plan_command *command;
    const struct table *table;   /* the members, with pending changes applied */
    enum table_column now;       /* selects the layout that reads use now */
    uint64_t rev;                /* the `rev` that the next changes get */
    enum rpc_reason risk_reason; /* the error reason if a risky plan lacks `force` */
};

/* plan.c */

/* Only the first refusal is kept. */
__attribute__((format(printf, 2, 3))) void planner_refuse(struct planner *planner,
                                                          const char *format, ...);
void planner_want(struct planner *planner, struct change change);
void planner_add(struct planner *planner, const char *name);
void planner_remove(struct planner *planner, const char *name);
/* Repeating a pending removal changes nothing, unless it adds --force. Each further change would
 * make the members begin their agreement again. */
void planner_repeat_removal(struct planner *planner, uint64_t id);

/* plan_loss.c */

void planner_add_risk(struct planner *planner, const char *text);
/* Adds the risks of removing members or regions without their data. `all` has the pending changes
 * and the plan's. */
void planner_name_losses(struct planner *planner, const struct changes *all);
/* Returns the member of this name that was removed automatically and has not rejoined, or NULL. */
const struct given_up_member *planner_awaited(const struct planner *planner, const char *name);

/* Forbids such a member to return. Returns false if there is none of this name. */
bool planner_dismiss(struct planner *planner, const char *name);

/* For a cancel: adds changes that undo the pending removals, if that is still possible. */
void planner_keep_members(const struct plan_input *input, struct changes *keeps);

/* plan_regions.c */

void planner_change_region(struct planner *planner);  /* for the verbs PLAN_REGION_* */
void planner_restore_copies(struct planner *planner); /* undoes pending changes of `copies` */
/* Writes a new node's region into `change`. Refuses a wrong, unknown or departing region. */
void planner_choose_region(struct planner *planner, const struct plan_node *node,
                           struct change *change);
void planner_check_replacement(struct planner *planner, const struct plan_node *node,
                               const struct layout_member *member);
/* Refuses a plan that leaves no owners, and notes a risk if it leaves fewer owners than
 * replicas. */
void planner_check_copies(struct planner *planner);

/* plan_zones.c */

/* Notes where the finished plan overrules the nodes' own zones and weights. */
void planner_compare_settings(const struct planner *planner);
