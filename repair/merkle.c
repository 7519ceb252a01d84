/* SPDX-License-Identifier: Apache-2.0 */
#include "repair/merkle.h"

#include "proto/base/memory.h"
#include "proto/base/partition.h"

void merkle_unite(const struct layout *from, const struct layout *to, struct layout *ret_both)
{
    const unsigned width = from->owner_count + (to == from ? 0 : to->owner_count);

    assert(from->member_count == to->member_count);
    assert(from->parameters.partitions == to->parameters.partitions);
    *ret_both = (struct layout){.parameters = from->parameters, .owner_count = width};
    ret_both->owners =
        mem_resize(NULL, (size_t)from->parameters.partitions * width, sizeof(uint16_t));
    for (unsigned p = 0; p < from->parameters.partitions; p++) {
        uint16_t *row = &ret_both->owners[(size_t)p * width];
        unsigned count = 0;

        for (unsigned i = 0; i < width; i++) {
            const bool old = i < from->owner_count;
            const uint16_t member = old ? from->owners[p * from->owner_count + i]
                                        : to->owners[p * to->owner_count + i - from->owner_count];

            row[i] = MERKLE_NO_OWNER;
            if (!from->members[member].removed && (old || !layout_owns(from, p, member)))
                row[count++] = member;
        }
    }
}

bool merkle_copies_fall(const struct layout *from, const struct layout *to)
{
    assert(from->region_count == to->region_count);
    for (unsigned i = 0; i < from->region_count; i++) {
        if (to->regions[i].owner_count < from->regions[i].owner_count)
            return true;
    }
    return false;
}

int merkle_owner_index(const struct layout *layout, struct merkle_owner owner, unsigned partition)
{
    const uint16_t *owners = &layout->owners[(size_t)partition * layout->owner_count];

    assert(partition < layout->parameters.partitions && owner.loop < owner.loops);
    if (partition % owner.loops != owner.loop)
        return -1;
    for (unsigned i = 0; i < layout->owner_count; i++) {
        if (owners[i] == owner.member)
            return (int)i;
    }
    return -1;
}

bool merkle_shared(const struct merkle_view *view, unsigned partition)
{
    return merkle_owner_index(view->layout, view->self, partition) >= 0 &&
           merkle_owner_index(view->layout, view->other, partition) >= 0;
}

/* Returns the part of the range that lies in one of its partitions. */
static struct merkle_range clip(const struct layout *layout, struct merkle_range range,
                                unsigned partition)
{
    const unsigned bits = partition_bits(layout->parameters.partitions);

    return range.bits >= bits ? range : merkle_partition(layout, partition);
}

struct merkle_sum merkle_sum(const struct merkle_view *view, struct merkle_range range)
{
    const unsigned last = layout_partition(view->layout, merkle_last(range));
    struct merkle_sum sum = {0};

    for (unsigned p = layout_partition(view->layout, range.first); p <= last; p++) {
        if (merkle_shared(view, p)) {
            merkle_sum_add(&sum,
                           view->source.sum(view->source.context, clip(view->layout, range, p)));
        }
    }
    return sum;
}

unsigned merkle_items(const struct merkle_view *view, struct merkle_range range,
                      struct merkle_item *ret_items, unsigned max)
{
    const unsigned last = layout_partition(view->layout, merkle_last(range));
    unsigned count = 0;

    for (unsigned p = layout_partition(view->layout, range.first); p <= last; p++) {
        if (merkle_shared(view, p)) {
            count += view->source.items(view->source.context, clip(view->layout, range, p),
                                        ret_items + count, max - count);
        }
    }
    assert(count <= max);
    return count;
}
