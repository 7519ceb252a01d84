/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes back a move that waits for room which only a purge would free. Nothing is purged while data
 * moves, so such a move never ends, and its tombstones fill one member after another.
 *
 * A node that only restores replicas lets the move end without it (node/replica/votes/deferral.h).
 * One that takes partitions over from running members cannot do that. But those members still have
 * all the data, so it can leave the partitions with them, by a command that an operator could give
 * too. That wastes what it has copied, so it waits until a member that serves keys is full. */
#include "node/control/stuck_move.h"

#include "node/control/facts.h"
#include "node/control/machine.h"
#include "proto/base/memory.h"

#include <stdio.h>

enum { CHECK_MS = 1000 };

/* Whether to take the move back now: a member that serves keys is full, all members run, and no
 * other change is wanted. */
static bool is_due(const struct control *control)
{
    bool some_full = false;

    for (unsigned i = 0; i < control->layout->member_count; i++) {
        const struct layout_member *member = &control->layout->members[i];
        const struct capacity capacity = control_capacity(control, member->id);

        if (member->removed)
            continue;
        if (!control_running(control, member->id))
            return false;
        some_full |= capacity.partitions > 0 && capacity_is_full(&capacity);
    }
    return some_full && control->agreement.wanted.count == 0;
}

/* Chooses the command that takes the move back, and returns its method, or NULL if none is safe. A
 * cancel would remove new members for good. So if there are any, a new member only sets its own
 * weight to 0, and not even that if it replaces a lost member. */
static const char *choose_command(const struct control *control, struct plan_command *command)
{
    const struct epoch *epoch = control->epoch;
    const int self = layout_find(epoch->from, control->config.node_id);
    bool some_join = false, some_lost = false;

    for (unsigned i = 0; i < epoch->from->member_count; i++) {
        some_join |= epoch->goals[i].joining;
        some_lost |= epoch->from->members[i].removed;
    }
    if (!some_join) {
        command->verb = PLAN_CANCEL;
        return "cancel";
    }
    if (!epoch->goals[self].joining || some_lost)
        return NULL;
    command->verb = PLAN_WEIGHT;
    command->count = 1;
    command->targets[0].weight = 0;
    (void)snprintf(command->targets[0].name, sizeof(command->targets[0].name), "%s",
                   epoch->from->members[self].name);
    return "weight";
}

static struct proposal *propose_taking_back(const struct control *control)
{
    CLEANUP(proposal_freep) struct proposal *proposal = mem_alloc(sizeof(*proposal));
    struct plan_command *command = &proposal->command;

    proposal->method = choose_command(control, command);
    if (!proposal->method)
        return NULL;
    control_make_plan(control, command, &proposal->plan);
    if (proposal->plan.refusal[0] || proposal->plan.changes.count == 0)
        return NULL;
    effects_log(control->effects, LOG_WARNING,
                "change-taken-back hint=\"tombstones left this node no room to finish its copy; "
                "when they are purged, give it more room, and %s\"",
                command->verb == PLAN_CANCEL ? "repeat the command"
                                             : "set its weight again with `shoal weight`");
    return TAKE(proposal);
}

struct decision stuck_move_step(uint64_t *check_ms, const struct control *control)
{
    assert(control->epoch->stage == EPOCH_COPYING);
    if (control->now_ms < *check_ms)
        return (struct decision){.wake_ms = *check_ms};
    *check_ms = control->now_ms + CHECK_MS;
    return (struct decision){.proposal = is_due(control) ? propose_taking_back(control) : NULL,
                             .wake_ms = *check_ms};
}
