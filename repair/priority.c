/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the partitions that anti-entropy fetches before the others: those with the fewest good
 * copies. Each goes first only once in a pass (repair.h), so that an unrepairable one cannot block
 * the rest. */
#include "repair/repair_private.h"

static unsigned sixteenth_with(const struct repair *repair, unsigned partition)
{
    return partition * MERKLE_FANOUT / repair->owners.parameters.partitions;
}

/* Whether the partition lacks data, and may be fetched first from this partner. */
static bool may_go_first(const struct repair *repair, const struct partner *partner,
                         unsigned partition)
{
    const unsigned sixteenth = sixteenth_with(repair, partition);

    return coverage_lacks(&repair->coverage, partition) && partner->differing >> sixteenth & 1 &&
           repair->good_copies[partition] >= partner->copies_done[sixteenth] &&
           merkle_owner_index(&repair->owners, partner->owner, partition) >= 0;
}

unsigned priority_find(struct repair *repair)
{
    unsigned fewest = 0;
    bool found = false;

    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++) {
        if (coverage_lacks(&repair->coverage, p))
            fewest = MAX(fewest, (unsigned)repair->good_copies[p]);
    }
    for (unsigned p = 0; p < repair->owners.parameters.partitions; p++) {
        for (unsigned i = 0; i < repair->near.partner_count && repair->good_copies[p] < fewest &&
                             coverage_lacks(&repair->coverage, p);
             i++) {
            if (!partner_is_due(repair, &repair->near.partners[i]) ||
                !may_go_first(repair, &repair->near.partners[i], p))
                continue;
            found = true;
            fewest = repair->good_copies[p];
            repair->near.turn = i;
            repair->near.sixteenth = sixteenth_with(repair, p);
        }
    }
    return found ? fewest : UINT8_MAX;
}

void priority_add(struct repair *repair, unsigned copies)
{
    struct partner *partner = &repair->near.partners[repair->near.turn];
    const unsigned count = repair->owners.parameters.partitions / MERKLE_FANOUT;

    for (unsigned p = (repair->near.sixteenth + 1) * count; p-- > repair->near.sixteenth * count;) {
        const struct merkle_range range = merkle_partition(&repair->owners, p);

        if (repair->good_copies[p] != copies || !may_go_first(repair, partner, p))
            continue;
        exchange_add(&repair->near.exchange, range);
        buffer_append(&repair->near.first, &range, sizeof(range));
    }
    assert(repair->near.first.size > 0);
    partner->copies_done[repair->near.sixteenth] = (uint8_t)(copies + 1);
}
