/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out, while all members are up, whether the others would have room for the replicas of each
 * one. The operator can then add room before a failure needs it. A plan for a large cluster takes a
 * while, so the members take turns, and a cluster with ample room makes no plans at all. */
#include "node/control/rehearsal.h"

#include "node/control/facts.h"
#include "node/control/machine.h"
#include "proto/base/memory.h"

enum { PAUSE_MS_PER_MEMBER = 250 };

static bool is_whole(const struct control *control)
{
    for (unsigned i = 0; i < control->layout->member_count; i++)
        if (!control_running(control, control->layout->members[i].id))
            return false;
    return control->epoch->stage == EPOCH_STABLE && !epoch_has_queued_changes(control->epoch) &&
           control->agreement.wanted.count == 0;
}

/* Whether any member could take all that the largest one has, with a margin. */
static bool has_ample_room(const struct control *control)
{
    uint64_t stored = 0, indexed = 0, disk = UINT64_MAX, memory = UINT64_MAX;

    for (unsigned i = 0; i < control->layout->member_count; i++) {
        const struct capacity capacity = control_capacity(control, control->layout->members[i].id);

        stored = MAX(stored, capacity.own_bytes);
        indexed = MAX(indexed, capacity.memory.own_bytes);
        if (capacity.known)
            disk = MIN(disk, capacity.free_bytes);
        if (capacity.memory.limit_bytes > 0)
            memory = MIN(memory, capacity.memory.limit_bytes);
    }
    return disk > stored + stored / 4 && memory > 2 * indexed + indexed / 2;
}

/* Plans the loss of the next member. If the others lack room for its replicas, the same member is
 * planned again next time, so that the warning stays the same. */
static void rehearse_next(struct rehearsal *state, const struct control *control,
                          struct shortfall *shortfall)
{
    const struct layout *layout = control->layout;
    struct plan_input input;
    struct plan_node *nodes = control_plan_input(control, &input);

    state->next %= layout->member_count;
    state->due_ms = control->now_ms + (uint64_t)PAUSE_MS_PER_MEMBER * layout->member_count;
    plan_rehearse_loss(&input, state->next, shortfall->lack);
    if (shortfall->lack[0])
        memcpy(shortfall->name, layout->members[state->next].name, sizeof(shortfall->name));
    else
        state->next++;
    mem_free(nodes);
}

uint64_t rehearsal_step(struct rehearsal *state, const struct control *control)
{
    struct shortfall shortfall = {0};
    uint64_t wake_ms = UINT64_MAX;

    if (control->layout->member_count > control->layout->owner_count && !has_ample_room(control) &&
        is_whole(control)) {
        if (control->now_ms >= state->due_ms && control->epoch == control->agreement.epoch)
            rehearse_next(state, control, &shortfall);
        else
            shortfall = state->shortfall;
        wake_ms = state->due_ms;
    }
    state->is_news |= strcmp(shortfall.name, state->shortfall.name) != 0 ||
                      strcmp(shortfall.lack, state->shortfall.lack) != 0;
    state->shortfall = shortfall;
    return wake_ms;
}
