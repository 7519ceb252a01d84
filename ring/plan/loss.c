/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/plan/loss.h"

/* Adds one partition to `loss`. `judged` has a bit for each region that must keep a majority. */
static void count_partition(const struct layout *layout, unsigned partition, const bool *given_up,
                            const struct loss_doubts *doubts, unsigned judged, struct loss *loss)
{
    unsigned all_lost = 0, all_kept = 0;
    bool weakened = false, emptied;

    for (unsigned region = 0; region < layout->region_count; region++) {
        const uint16_t *owners = layout_region_owners(layout, region, partition);
        const unsigned count = layout->regions[region].owner_count;
        unsigned lost = 0, kept = 0;
        int doubted = loss->doubted;

        for (unsigned k = 0; k < count; k++) {
            const bool stays = !given_up[owners[k]] && !layout->members[owners[k]].removed;
            const bool in_doubt = doubts->silent[owners[k]] || doubts->unsure[owners[k]];

            lost += given_up[owners[k]];
            kept += stays && !in_doubt;
            doubted = stays && in_doubt ? owners[k] : doubted;
        }
        if ((judged >> region & 1) && lost > 0 && 2 * kept <= count) {
            weakened = true;
            loss->doubted = doubted;
        }
        all_lost += lost;
        all_kept += kept;
    }
    emptied = all_lost > 0 && all_kept == 0;
    loss->weakened += weakened || emptied;
    loss->emptied += emptied;
}

struct loss loss_with_doubts(const struct epoch *epoch, const struct changes *changes,
                             const struct loss_doubts *doubts)
{
    const struct layout *layout = epoch_read_layout(epoch);
    bool given_up[LAYOUT_MEMBERS_MAX] = {0};
    struct loss loss = {.doubted = -1};
    unsigned staying_regions = 0;

    for (unsigned i = 0; i < changes->count; i++) {
        const struct change *change = &changes->at[i];

        if (changes_remove_at(changes, i) && epoch_has_member(epoch, change->id)) {
            const int member = layout_find(layout, change->id);

            given_up[member] = true;
            if (change->kind == CHANGE_REPLACE)
                staying_regions |= 1U << layout->members[member].region;
            loss.forced |= change->forced;
        }
    }
    for (unsigned i = 0; i < layout->member_count; i++) {
        const bool stays = !layout->members[i].removed && !given_up[i];

        loss.members += !layout->members[i].removed;
        loss.staying += stays;
        loss.answering += stays && !doubts->silent[i];
        staying_regions |= (unsigned)stays << layout->members[i].region;
    }
    for (unsigned i = 0; i < layout->region_count; i++)
        loss.regions |= ((unsigned)(layout->regions[i].owner_count > 0) << i) & ~staying_regions;
    for (unsigned p = 0; loss.staying < loss.members && p < layout->parameters.partitions; p++)
        count_partition(layout, p, given_up, doubts, staying_regions, &loss);
    assert(loss.emptied <= loss.weakened);
    return loss;
}

struct loss loss_of(const struct epoch *epoch, const struct changes *changes)
{
    static const struct loss_doubts none;

    return loss_with_doubts(epoch, changes, &none);
}
