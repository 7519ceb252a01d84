/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/placement/tables.h"

#include "proto/base/memory.h"
#include "ring/placement/placement.h"

/* One region of a layout, and its members that have weight, sorted by placement id. */
struct part {
    const struct layout *layout;
    const struct layout_region *region;
    unsigned count;
    uint16_t indexes[LAYOUT_MEMBERS_MAX];
};

static void part_init(struct part *part, const struct layout *layout, unsigned region)
{
    const struct layout_member *members = layout->members;

    *part = (struct part){.layout = layout, .region = &layout->regions[region]};
    for (unsigned i = 0; i < layout->member_count; i++) {
        unsigned k = part->count;

        if (members[i].weight == 0 || members[i].region != region)
            continue;
        for (; k > 0 && members[part->indexes[k - 1]].placement_id > members[i].placement_id; k--)
            part->indexes[k] = part->indexes[k - 1];
        part->indexes[k] = (uint16_t)i;
        part->count++;
    }
}

/* Finds the region of the same name in another layout. Returns false if it has no owners there. */
static bool part_find(struct part *part, const struct layout *layout, const struct part *like)
{
    const int region = layout ? layout_find_region(layout, like->region->name) : -1;

    if (region < 0)
        return false;
    part_init(part, layout, (unsigned)region);
    return part->count > 0;
}

static const struct layout_member *part_member(const struct part *part, unsigned node)
{
    return &part->layout->members[part->indexes[node]];
}

static size_t owners_at(const struct part *part, unsigned partition)
{
    return (size_t)partition * part->layout->owner_count + part->region->owner_first;
}

static size_t order_at(const struct part *part, unsigned partition)
{
    return (size_t)partition * part->layout->order_count + part->region->order_first;
}

/* Stores a partition's preference list, `row`. `numbers` maps its entries to member indexes. */
static void fill_row(const struct part *part, unsigned partition, const uint16_t *row,
                     const uint16_t *numbers)
{
    uint16_t *order = part->layout->order + order_at(part, partition);

    for (unsigned k = 0; k < part->region->order_count; k++)
        order[k] = numbers[row[k]];
    memcpy(part->layout->owners + owners_at(part, partition), order,
           part->region->owner_count * sizeof(*order));
}

/* Copies the region's preference lists from `known`. Returns false if its members, weights or zones
 * differ, or if its owners contradict `owners`. */
static bool place_like(const struct part *part, const struct layout *known, struct bytes owners)
{
    const struct layout_parameters *parameters = &part->layout->parameters;
    uint16_t numbers[LAYOUT_MEMBERS_MAX] = {0};
    struct part theirs;

    if (!part_find(&theirs, known, part) || theirs.count != part->count ||
        theirs.region->owner_count != part->region->owner_count ||
        memcmp(&known->parameters, parameters, sizeof(*parameters)) != 0)
        return false;
    for (unsigned i = 0; i < part->count; i++) {
        const struct layout_member *a = part_member(part, i), *b = part_member(&theirs, i);

        if (a->placement_id != b->placement_id || a->weight != b->weight ||
            strcmp(a->zone, b->zone) != 0)
            return false;
        numbers[theirs.indexes[i]] = part->indexes[i];
    }
    for (unsigned p = 0; owners.size > 0 && p < parameters->partitions; p++) {
        const uint16_t *row = known->owners + owners_at(&theirs, p);

        for (unsigned k = 0; k < part->region->owner_count; k++)
            if (numbers[row[k]] != owners.data[owners_at(part, p) + k])
                return false;
    }
    for (unsigned p = 0; p < parameters->partitions; p++)
        fill_row(part, p, known->order + order_at(&theirs, p), numbers);
    return true;
}

/* Returns the owners of `before` as indexes into `nodes`. Notes which nodes have changed since. */
static uint16_t *owners_before(const struct part *part, const struct part *before,
                               struct placement_node *nodes)
{
    const unsigned partitions = part->layout->parameters.partitions;
    const size_t width = before->region->owner_count;
    uint16_t numbers[LAYOUT_MEMBERS_MAX], *table = mem_alloc(partitions * width * sizeof(*table));

    for (unsigned i = 0; i < ARRAY_SIZE(numbers); i++)
        numbers[i] = PLACEMENT_NOBODY;
    for (unsigned node = 0; node < part->count; node++) {
        const struct layout_member *now = part_member(part, node);

        nodes[node].changed = true;
        for (unsigned i = 0; i < before->count; i++) {
            const struct layout_member *then = part_member(before, i);

            if (then->placement_id != now->placement_id)
                continue;
            numbers[before->indexes[i]] = (uint16_t)node;
            nodes[node].changed = then->weight != now->weight || strcmp(then->zone, now->zone) != 0;
        }
    }
    for (unsigned p = 0; p < partitions; p++) {
        for (unsigned k = 0; k < width; k++)
            table[p * width + k] = numbers[before->layout->owners[owners_at(before, p) + k]];
    }
    return table;
}

static uint16_t *owners_given(const struct part *part, struct bytes owners)
{
    const unsigned partitions = part->layout->parameters.partitions;
    const size_t width = part->region->owner_count;
    uint16_t numbers[LAYOUT_MEMBERS_MAX] = {0};
    uint16_t *table = mem_alloc(partitions * width * sizeof(*table));

    for (unsigned node = 0; node < part->count; node++)
        numbers[part->indexes[node]] = (uint16_t)node;
    for (unsigned p = 0; p < partitions; p++) {
        for (unsigned k = 0; k < width; k++)
            table[p * width + k] = numbers[owners.data[owners_at(part, p) + k]];
    }
    return table;
}

/* Returns the number of the node's zone. Zones are numbered in order of first appearance. */
static unsigned zone_of(const struct part *part, const struct placement_node *nodes, unsigned node,
                        unsigned *zone_count)
{
    for (unsigned i = 0; i < node; i++) {
        if (strcmp(part_member(part, i)->zone, part_member(part, node)->zone) == 0)
            return nodes[i].zone;
    }
    return (*zone_count)++;
}

/* Runs placement for one region. It uses the encoded `owners` if given, and otherwise stays close
 * to those of `before`. */
static void place(const struct part *part, const struct layout *before, struct bytes owners)
{
    const struct layout_parameters *parameters = &part->layout->parameters;
    CLEANUP(mem_freep) uint16_t *table = NULL;
    CLEANUP(mem_freep) struct placement_node *nodes = mem_alloc(part->count * sizeof(*nodes));
    struct placement_input input = {.seed = parameters->ring_seed,
                                    .partitions = parameters->partitions,
                                    .n_max = part->region->copies,
                                    .nodes = nodes,
                                    .node_count = part->count};
    struct placement placement;
    struct part then;

    for (unsigned node = 0; node < part->count; node++) {
        nodes[node].id = part_member(part, node)->placement_id;
        nodes[node].weight = part_member(part, node)->weight;
        nodes[node].zone = zone_of(part, nodes, node, &input.zone_count);
    }
    if (owners.size > 0) {
        table = owners_given(part, owners);
        input.owners = table;
    } else if (part_find(&then, before, part)) {
        table = owners_before(part, &then, nodes);
        input.before = table;
        input.before_count = then.region->owner_count;
    }
    placement_init(&placement, &input);
    assert(placement.owner_count == part->region->owner_count);
    assert(placement.order_count == part->region->order_count);
    for (unsigned p = 0; p < parameters->partitions; p++)
        fill_row(part, p, placement.order + (size_t)p * placement.order_count, part->indexes);
    placement_fini(&placement);
}

static bool shares_zones(const struct layout *layout)
{
    unsigned zones[LAYOUT_MEMBERS_MAX];

    layout_number_zones(layout, zones);
    for (size_t i = 0; i < (size_t)layout->parameters.partitions * layout->owner_count; i++) {
        for (size_t k = i - i % layout->owner_count; k < i; k++)
            if (zones[layout->owners[k]] == zones[layout->owners[i]])
                return true;
    }
    return false;
}

void tables_measure(struct layout *layout, const struct layout_member *members)
{
    layout->owner_count = layout->order_count = 0;
    for (unsigned r = 0; r < layout->region_count; r++) {
        struct layout_region *region = &layout->regions[r];
        unsigned owning = 0;

        for (unsigned i = 0; i < layout->member_count; i++)
            owning += members[i].region == r && members[i].weight > 0;
        region->owner_first = layout->owner_count;
        region->owner_count = MIN(owning, region->copies);
        region->order_first = layout->order_count;
        region->order_count = MIN(owning, PREFLIST_MAX);
        layout->owner_count += region->owner_count;
        layout->order_count += region->order_count;
    }
}

void tables_fill(struct layout *layout, struct layouts_known known, struct bytes owners)
{
    const size_t partitions = layout->parameters.partitions;

    tables_measure(layout, layout->members);
    layout->owners = mem_alloc(partitions * layout->owner_count * sizeof(*layout->owners));
    layout->order = mem_alloc(partitions * layout->order_count * sizeof(*layout->order));
    for (unsigned region = 0; region < layout->region_count; region++) {
        struct part part;

        part_init(&part, layout, region);
        if (part.count > 0 && !place_like(&part, known.at[0], owners) &&
            !place_like(&part, known.at[1], owners))
            place(&part, known.at[0], owners);
    }
    layout->zones_shared = shares_zones(layout);
}
