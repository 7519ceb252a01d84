/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/plan/loss.h"

static void count_partitions(const struct layout *layout, const bool *given_up, struct loss *loss)
{
    for (unsigned p = 0; p < layout->parameters.partitions; p++) {
        const uint16_t *owners = layout->owners + (size_t)p * layout->owner_count;
        unsigned lost = 0, kept = 0;

        for (unsigned k = 0; k < layout->owner_count; k++) {
            lost += given_up[owners[k]];
            kept += !given_up[owners[k]] && !layout->members[owners[k]].removed;
        }
        loss->weakened += lost > 0 && 2 * kept <= layout->owner_count;
        loss->emptied += lost > 0 && kept == 0;
    }
}

struct loss loss_of(const struct epoch *epoch, const struct changes *changes)
{
    const struct layout *layout = epoch_read_layout(epoch);
    bool given_up[LAYOUT_MEMBERS_MAX] = {0};
    struct loss loss = {0};

    for (unsigned i = 0; i < changes->count; i++) {
        const struct change *change = &changes->at[i];

        if (change_removes(change) && epoch_has_member(epoch, change->id)) {
            given_up[layout_find(layout, change->id)] = true;
            loss.forced |= change->forced;
        }
    }
    for (unsigned i = 0; i < layout->member_count; i++) {
        loss.members += !layout->members[i].removed;
        loss.staying += !layout->members[i].removed && !given_up[i];
    }
    if (loss.staying < loss.members)
        count_partitions(layout, given_up, &loss);
    assert(loss.emptied <= loss.weakened);
    return loss;
}
