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
    const struct table *table;   /* with the changes that are wanted already */
    enum table_column now;       /* the column of the present read layout */
    uint64_t rev;                /* the `rev` that the next changes get */
    enum rpc_reason risk_reason; /* becomes the plan's `reason` if its risk is refused */
};

/* plan.c */

/* Only the first refusal is kept. */
__attribute__((format(printf, 2, 3))) void planner_refuse(struct planner *planner,
                                                          const char *format, ...);
void planner_want(struct planner *planner, struct change change);
void planner_add(struct planner *planner, const char *name);
void planner_remove(struct planner *planner, const char *name);

/* plan_loss.c. `all`: the wanted changes and the plan's. */

void planner_add_risk(struct planner *planner, const char *text);
/* Adds the risks of the members and regions that this command gives up. */
void planner_name_losses(struct planner *planner, const struct changes *all);
/* The member of this name that was given up automatically and has not returned. NULL: none. */
const struct given_up_member *planner_awaited(const struct planner *planner, const char *name);

/* Forbids such a member to return. Returns false if there is none of this name. */
bool planner_dismiss(struct planner *planner, const char *name);

/* Adds the changes with which a cancel takes the wanted removals back, if it still can. */
void planner_keep_members(const struct plan_input *input, struct changes *keeps);

/* plan_regions.c */

void planner_change_region(struct planner *planner);  /* for the verbs PLAN_REGION_* */
void planner_restore_copies(struct planner *planner); /* undoes pending changes of `copies` */
/* Refuses a new node whose region does not fit. Otherwise writes that region into `change`. */
void planner_choose_region(struct planner *planner, const struct plan_node *node,
                           struct change *change);
void planner_check_replacement(struct planner *planner, const struct plan_node *node,
                               const struct layout_member *member);
/* Refuses a plan that leaves the data no owner. Fewer owners than copies are a risk. */
void planner_check_copies(struct planner *planner);
