/* SPDX-License-Identifier: Apache-2.0
 *
 * The return of a member that was given up automatically. It keeps its identity, and goes through
 * these steps:
 *
 *  1. A member tells it that it was removed and may return. It writes a file `cluster` without an
 *     epoch, and restarts within its process (outdated.c).
 *  2. The driver sets the store aside, because it may hold values whose tombstones are purged.
 *  3. The members see a new node whose id is on their list (ring/given_up.h), and add it
 *     (commands.c).
 *  4. Its loops rescue the writes that only it has, delete the old store, and refill
 *     (node/background/rescue.h). */
#include "node/control/returning.h"

#include "node/control/absences.h"
#include "node/control/facts.h"
#include "node/control/machine.h"

/* --- at the node that returns ---------------------------------------------------------------- */

/* An operator may have removed the node since, so only the latest epoch counts. */
bool returning_is_invited(const struct control *control)
{
    const struct announcement *latest = NULL;

    if (!control->agreement.removed_in || !control->gossip)
        return false;
    for (unsigned i = 0; i < gossip_count(control->gossip); i++) {
        const struct announcement *said;
        struct gossip_member member;

        gossip_at(control->gossip, i, &member);
        said = agreement_heard(&control->agreement, member.id);
        if (said && said->cluster == control->epoch->cluster &&
            (!latest || said->number > latest->number))
            latest = said;
    }
    return latest && latest->number >= control->agreement.removed_in &&
           latest->flags & ANNOUNCES_RETURN;
}

/* --- at the members -------------------------------------------------------------------------- */

/* Whether a node that was given up works well enough to be added again. If it did not, it would
 * only block the change that adds it. */
static bool is_fit_to_return(const struct control *control, const struct member_watch *watch)
{
    const struct member_meta *meta = control_running(control, watch->id);
    struct gossip_member member;

    return meta && meta->layout_digest == 0 && !(meta->flags & MEMBER_STOPPING) &&
           gossip_find(control->gossip, watch->id, &member) && member.state == GOSSIP_ALIVE &&
           !member_away_since(watch) && control_has_links(control, watch->id);
}

/* A return needs all members, and the removal of the absent one may need the returning node's room.
 * As two changes, each would wait for the other. */
void returning_extend_plan(const struct control *control, unsigned absent,
                           struct plan_command *command, struct plan *plan)
{
    const struct epoch *epoch = control->epoch;
    const struct member_watch *watches = control->watches.at + epoch->from->member_count;
    const char *region = epoch->from->regions[epoch->from->members[absent].region].name;

    assert(command->automatic && command->count == 1);
    /* The removal needs no help. The other node can return afterwards, so that a relapse of it
     * cannot stall the copying. */
    if (!plan->refusal[0] && !plan->fewer_copies)
        return;
    for (unsigned i = 0; epoch->stage == EPOCH_STABLE && i < epoch->given_up.count; i++) {
        const struct given_up_member *member = &epoch->given_up.at[i];
        struct plan both;

        if (strcmp(member->region, region) != 0 || !is_fit_to_return(control, &watches[i]))
            continue;
        memcpy(command->targets[command->count++].name, member->name, sizeof(member->name));
        control_make_plan(control, command, &both);
        if (!both.refusal[0] && !both.fewer_copies) {
            plan_fini(plan);
            *plan = both;
            return;
        }
        plan_fini(&both);
        command->count--;
    }
}

bool returning_may_admit(const struct control *control, unsigned index)
{
    const struct epoch *epoch = control->epoch;

    return !epoch_has_queued_changes(epoch) && control->give_up.outlook.state == GIVE_UP_NOBODY &&
           is_fit_to_return(control, &control->watches.at[epoch->from->member_count + index]);
}
