/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans for members that are removed without handing over their data. */
#include "proto/base/bits.h"
#include "ring/plan/planner.h"

#include <stdio.h>

void planner_add_risk(struct planner *planner, const char *text)
{
    char *risk = planner->plan->risk;
    const size_t size = strlen(risk);

    (void)snprintf(risk + size, PLAN_TEXT_SIZE - size, "%s%s", size > 0 ? ". Also, " : "", text);
}

static void find_doubts(const struct plan_input *input, struct loss_doubts *doubts)
{
    for (unsigned i = 0; i < input->epoch->from->member_count; i++) {
        const struct plan_node *node = plan_running(input, input->epoch->from->members[i].id);

        doubts->silent[i] = !node || node->suspect;
        doubts->unsure[i] = node && (node->catching_up || node->uncompared);
    }
}

static void name_unsafe_loss(struct planner *planner, const struct loss *loss,
                             const struct loss_doubts *doubts)
{
    char text[PLAN_TEXT_SIZE], silent[PLAN_TEXT_SIZE / 4] = "", cause[PLAN_TEXT_SIZE / 2] = "";
    int size;

    if (loss->answering < loss->staying)
        (void)snprintf(silent, sizeof(silent), ", and only %u of them answer", loss->answering);
    if (loss->doubted >= 0) {
        (void)snprintf(cause, sizeof(cause), ", because %s %s",
                       planner->input->epoch->from->members[loss->doubted].name,
                       doubts->silent[loss->doubted] ? "is away too"
                                                     : "has lost data or may run on an old copy");
    }
    size = snprintf(
        text, sizeof(text), "%u of %u members stay%s%s", loss->staying, loss->members, silent,
        loss_is_of_minority(loss) ? ", so the others could go on as a second cluster" : "");
    if (loss->weakened > 0) {
        (void)snprintf(text + size, sizeof(text) - (size_t)size,
                       "; %u partitions may lose acknowledged writes, %u of them all their data%s",
                       loss->weakened, loss->emptied, cause);
    }
    planner_add_risk(planner, text);
}

/* Counts the members that the changes remove. Nodes that are still joining do not count, so that
 * cancelling their addition needs no --force. */
static unsigned count_given_up(const struct epoch *epoch, const struct changes *changes)
{
    const struct layout *layout = epoch_read_layout(epoch);
    unsigned count = 0;

    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];

        count += !member->removed && changes_remove(changes, member->id) &&
                 !(epoch->goals[i].joining && member->weight == 0);
    }
    return count;
}

void planner_name_losses(struct planner *planner, const struct changes *all)
{
    const struct plan_input *input = planner->input;
    const struct loss before = loss_of(input->epoch, input->wanted);
    const unsigned given_up = count_given_up(input->epoch, all);
    struct loss_doubts doubts = {0};
    char text[PLAN_TEXT_SIZE];
    struct loss loss;

    find_doubts(input, &doubts);
    loss = loss_with_doubts(input->epoch, all, &doubts);
    if ((loss_is_of_minority(&loss) || loss.weakened > 0) &&
        (loss.staying < before.staying || loss.forced > before.forced)) {
        /* Report only this risk: it is the greatest, and the message has no room for more. */
        planner->plan->risk[0] = '\0';
        planner->risk_reason = REASON_NONE;
        name_unsafe_loss(planner, &loss, &doubts);
    } else if (given_up > MAX(count_given_up(input->epoch, input->wanted), 1U) &&
               loss.regions == before.regions) {
        /* Any two members may hold a write's only copies, because fallbacks count toward `w`. */
        (void)snprintf(text, sizeof(text),
                       "%u members are given up, and writes that they acknowledged while cut off "
                       "together are lost",
                       given_up);
        planner_add_risk(planner, text);
    }
    BITS_FOR_EACH (region, loss.regions & ~before.regions) {
        (void)snprintf(text, sizeof(text),
                       "writes that only the region %s has are lost; the last lag of its nodes "
                       "shows how far back they reach",
                       input->epoch->from->regions[region].name);
        planner_add_risk(planner, text);
    }
}

/* Adds to `keeps` the changes that take back the pending removals of members. It skips nodes that
 * are still joining, because a cancel removes those anyway. */
void planner_keep_members(const struct plan_input *input, struct changes *keeps)
{
    const struct layout *layout = epoch_read_layout(input->epoch);

    for (unsigned i = 0; input->may_keep && i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];

        if (!member->removed && changes_remove(input->wanted, member->id) &&
            !(input->epoch->goals[i].joining && member->weight == 0)) {
            changes_add(keeps, &(struct change){.rev = changes_next_rev(input->wanted),
                                                .kind = CHANGE_KEEP,
                                                .id = member->id});
        }
    }
}

const struct given_up_member *planner_awaited(const struct planner *planner, const char *name)
{
    if (table_find_name(planner->table, name) >= 0)
        return NULL;
    return given_up_find_name(&planner->table->given_up, name);
}

bool planner_dismiss(struct planner *planner, const char *name)
{
    const struct given_up_member *member = planner_awaited(planner, name);

    if (member)
        planner_want(planner, (struct change){.kind = CHANGE_REMOVE, .id = member->id});
    return member != NULL;
}
