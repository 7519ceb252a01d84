/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares a plan with the zones and weights in the nodes' own settings. Placement goes by the
 * member table, but a rack fails with the machines that really stand in it. */
#include "proto/base/shell_word.h"
#include "ring/plan/planner.h"

#include <stdio.h>

static const char *own_zone(const struct planner *planner, const struct layout_member *member)
{
    const struct plan_node *node = plan_running(planner->input, member->id);
    const struct plan_command *command = planner->command;

    /* With `shoal zone`, the operator overrules the settings of its targets on purpose. */
    for (unsigned i = 0; command->verb == PLAN_ZONE && i < command->count; i++) {
        if (strcmp(command->targets[i].name, member->name) == 0)
            return member->zone;
    }
    return node && node->zone && node->zone[0] ? node->zone : member->zone;
}

static bool shares_zone(const struct layout *to, const uint16_t *owners, const char *const *zones)
{
    for (unsigned i = 1; i < to->owner_count; i++) {
        for (unsigned k = 0; k < i; k++) {
            if (to->members[owners[i]].region == to->members[owners[k]].region &&
                strcmp(zones[owners[i]], zones[owners[k]]) == 0)
                return true;
        }
    }
    return false;
}

static bool shares_own_zones(const struct planner *planner)
{
    const struct layout *to = planner->plan->to;
    const char *zones[LAYOUT_MEMBERS_MAX];
    bool differs = false;

    for (unsigned i = 0; i < to->member_count; i++) {
        zones[i] = own_zone(planner, &to->members[i]);
        differs |= strcmp(zones[i], to->members[i].zone) != 0;
    }
    for (size_t p = 0; differs && p < to->parameters.partitions; p++) {
        if (shares_zone(to, &to->owners[p * to->owner_count], zones))
            return true;
    }
    return false;
}

static void warn_of_inheritance(const struct planner *planner, const struct layout_member *member)
{
    const struct plan_node *node = plan_running(planner->input, member->id);
    const char *zone = own_zone(planner, member);
    struct plan *plan = planner->plan;
    size_t size;

    if (strcmp(zone, member->zone) != 0) {
        (void)snprintf(plan->warning, sizeof(plan->warning),
                       "%s inherits the zone '%s', although its settings say '%s'. If they are "
                       "right, run `shoal zone %s=%s` afterwards",
                       member->name, member->zone, zone, shell_names(member->name, NULL).text,
                       shell_word(zone).text);
    }
    size = strlen(plan->warning);
    if (node && node->weight != member->weight && node->weight != LAYOUT_WEIGHT_DEFAULT) {
        (void)snprintf(plan->warning + size, sizeof(plan->warning) - size,
                       "%s%s inherits the weight %u, although its settings say %u. If they are "
                       "right, run `shoal weight %s=%u` afterwards",
                       size > 0 ? ". " : "", member->name, member->weight, node->weight,
                       shell_names(member->name, NULL).text, node->weight);
    }
}

void planner_compare_settings(const struct planner *planner)
{
    const struct plan_command *command = planner->command;
    const struct layout *to = planner->plan->to;

    planner->plan->own_zones_shared = shares_own_zones(planner);
    for (unsigned i = 0; command->verb == PLAN_REPLACE && i < to->member_count; i++) {
        if (!to->members[i].removed && strcmp(to->members[i].name, command->targets[1].name) == 0)
            warn_of_inheritance(planner, &to->members[i]);
    }
}
