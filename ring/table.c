/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/table.h"

#include "proto/base/memory.h"

#include <stdio.h>

int table_find(const struct table *table, uint64_t id)
{
    for (unsigned i = 0; i < table->count; i++)
        if (table->rows[i].member.id == id)
            return (int)i;
    return -1;
}

int table_find_name(const struct table *table, const char *name)
{
    for (unsigned i = 0; i < table->count; i++)
        if (!table->rows[i].member.removed && strcmp(table->rows[i].member.name, name) == 0)
            return (int)i;
    return -1;
}

unsigned table_owner_count(const struct table *table)
{
    unsigned count = 0;

    for (unsigned i = 0; i < table->count; i++)
        count += table->rows[i].goal.weight > 0;
    return count;
}

unsigned table_region_owners(const struct table *table, unsigned region)
{
    unsigned count = 0;

    for (unsigned i = 0; i < table->count; i++)
        count += table->rows[i].goal.weight > 0 && table->rows[i].member.region == region;
    return count;
}

int table_find_region(const struct table *table, const char *name)
{
    for (unsigned i = 0; i < table->region_count; i++)
        if (strcmp(table->regions[i].name, region_name(name)) == 0)
            return (int)i;
    return -1;
}

bool table_can_spare(const struct table *table, unsigned region)
{
    for (unsigned i = 0; i < table->region_count; i++)
        if (i != region && table->regions[i].present > 0 && table_region_owners(table, i) > 0)
            return true;
    return false;
}

static struct table_row *member_row(struct table *table, uint64_t id)
{
    int index = table_find(table, id);

    return index < 0 || table->rows[index].member.removed ? NULL : &table->rows[index];
}

static bool is_new(const struct table *table, uint64_t id, const char *name)
{
    return table_find(table, id) < 0 && table_find_name(table, name) < 0;
}

static bool placement_id_is_free(const struct table *table, uint64_t placement_id)
{
    for (unsigned i = 0; i < table->count; i++)
        if (table->rows[i].member.placement_id == placement_id)
            return false;
    return placement_id != 0;
}

static void add(struct table *table, const struct change *change)
{
    struct table_row row = {
        .member = {.id = change->id, .placement_id = change->id, .rev = table->number},
        .goal = {.weight = change->weight, .joining = true}};
    const int region = table_find_region(table, change->region);

    if (table->count == LAYOUT_MEMBERS_MAX || !is_new(table, change->id, change->name))
        return;
    if (region < 0 || !table->regions[region].open)
        return;
    row.member.region = (uint8_t)region;
    while (!placement_id_is_free(table, row.member.placement_id))
        row.member.placement_id++;
    memcpy(row.member.name, change->name, sizeof(change->name));
    memcpy(row.member.zone, change->zone, sizeof(change->zone));
    memcpy(row.to_zone, change->zone, sizeof(change->zone));
    memcpy(row.goal.zone, change->zone, sizeof(change->zone));
    table->rows[table->count++] = row;
}

static void give_up(struct table_row *row)
{
    row->member.removed = true;
    row->goal.weight = 0;
    row->goal.joining = row->goal.leaving = false;
}

static void await_return(struct table *table, const struct table_row *row, uint64_t at_ms)
{
    struct given_up_member member = {
        .id = row->member.id, .at_ms = at_ms, .weight = row->goal.weight};

    memcpy(member.name, row->member.name, sizeof(member.name));
    memcpy(member.zone, row->goal.zone, sizeof(member.zone));
    memcpy(member.region, table->regions[row->member.region].name, sizeof(member.region));
    given_up_add(&table->given_up, &member);
}

/* Whether the change is an operator's removal, which also bars an automatic return. */
static bool dismisses(const struct change *change)
{
    return change->kind == CHANGE_REPLACE || change->kind == CHANGE_DRAIN ||
           (change->kind == CHANGE_REMOVE && change->value == 0);
}

static void replace(struct table *table, struct table_row *row, const struct change *change)
{
    row->member.removed = true; /* frees its name */
    if (!is_new(table, change->value, change->name)) {
        give_up(row);
        return;
    }
    row->member.removed = false;
    row->member.id = change->value;
    row->member.rev = table->number;
    row->member.store_id = 0;
    row->goal.full = false;
    memcpy(row->member.name, change->name, sizeof(change->name));
}

/* Sets the weight, but skips an unforced drain that would leave fewer nodes than replicas. Two
 * concurrent drains, each safe alone, could do that. */
static void set_weight(struct table *table, struct table_row *row, const struct change *change)
{
    uint32_t weight = change->kind == CHANGE_DRAIN ? 0 : change->weight;
    const struct table_region *region = &table->regions[row->member.region];
    const unsigned copies = MIN(region->present, region->copies[TABLE_GOAL]);

    if (weight == 0 && row->goal.weight > 0 && !change->forced &&
        table_region_owners(table, row->member.region) <= copies)
        return;
    row->goal.weight = weight;
    row->goal.leaving = change->kind == CHANGE_DRAIN;
}

/* Drains the region's members. It does nothing if no other region would keep the data, which can
 * happen when two regions are removed concurrently. */
static void drain_region(struct table *table, unsigned region)
{
    if (!table_can_spare(table, region))
        return;
    table->regions[region].open = false;
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        if (row->member.region == region && !row->member.removed) {
            row->goal.weight = 0;
            row->goal.leaving = true;
        }
    }
}

static void set_region(struct table *table, const struct change *change)
{
    const unsigned copies = (unsigned)change->value;
    const int index = table_find_region(table, change->region);

    if (index >= 0 && copies == 0) {
        drain_region(table, (unsigned)index);
    } else if (index >= 0) {
        table->regions[index].copies[TABLE_GOAL] = copies;
        table->regions[index].open = true;
    } else if (copies > 0 && table->region_count < REGIONS_MAX) {
        struct table_region *region = &table->regions[table->region_count++];

        *region = (struct table_region){.copies = {copies, copies, copies}, .open = true};
        (void)snprintf(region->name, sizeof(region->name), "%s", region_name(change->region));
    }
}

static void apply(struct table *table, const struct change *change)
{
    struct table_row *row = member_row(table, change->id);

    if (dismisses(change))
        given_up_forget(&table->given_up, change->id);
    if (!row && change->kind != CHANGE_ADD && change->kind != CHANGE_HOLD &&
        change->kind != CHANGE_REGION)
        return;
    switch (change->kind) {
    case CHANGE_ADD:
        add(table, change);
        break;
    case CHANGE_REPLACE:
        replace(table, row, change);
        break;
    case CHANGE_WEIGHT:
    case CHANGE_DRAIN:
        set_weight(table, row, change);
        break;
    case CHANGE_ZONE:
        memcpy(row->goal.zone, change->zone, sizeof(change->zone));
        break;
    case CHANGE_REMOVE:
        if (change->value != 0 && !row->goal.leaving)
            await_return(table, row, change->value);
        give_up(row);
        break;
    case CHANGE_HOLD:
        table->held_until_ms = change->value;
        break;
    case CHANGE_FULL:
        row->goal.full = change->value != 0;
        break;
    case CHANGE_REGION:
        set_region(table, change);
        break;
    case CHANGE_LEAVE: /* applied last, in table_new, since another change may cancel it */
    case CHANGE_KEEP:
    case CHANGE_GROUP:
    case CHANGE_NOT_EMPTY:
    case CHANGE_DROP_INDEX:
    case CHANGE_INDEX:
        break;
    }
}

static void let_all_own(struct table *table, bool new_regions)
{
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        if (table->regions[row->member.region].present == 0 && !new_regions)
            continue;
        row->goal.weight = row->member.removed ? 0 : MAX(row->member.weight, 1U);
        row->goal.leaving = false;
    }
}

/* If the changes leave no owner in the regions that have the data, all remaining members there
 * become owners. If none remains, the members of the new regions do. */
static void keep_an_owner(struct table *table)
{
    if (!table_can_spare(table, REGIONS_MAX))
        let_all_own(table, false);
    if (table_owner_count(table) == 0)
        let_all_own(table, true);
}

/* Counts the members that joined before the next epoch. One must remain, because new members learn
 * the epoch from them. */
static unsigned count_established(const struct table *table)
{
    unsigned count = 0;

    for (unsigned i = 0; i < table->count; i++)
        count += !table->rows[i].member.removed && table->rows[i].member.rev < table->number;
    return count;
}

static void drop_if_empty(struct table *table, unsigned region)
{
    for (unsigned i = 0; i < table->count; i++)
        if (table->rows[i].member.region == region)
            return;
    table->region_count--;
    memmove(&table->regions[region], &table->regions[region + 1],
            (table->region_count - region) * sizeof(*table->regions));
    for (unsigned i = 0; i < table->count; i++)
        if (table->rows[i].member.region > region)
            table->rows[i].member.region--;
}

static void drop_empty_regions(struct table *table)
{
    for (unsigned i = table->region_count; i-- > 0;)
        drop_if_empty(table, i);
}

static void copy_regions(struct table *table, const struct epoch *epoch)
{
    table->region_count = epoch->from->region_count;
    for (unsigned i = 0; i < table->region_count; i++) {
        struct table_region *region = &table->regions[i];

        memcpy(region->name, epoch->from->regions[i].name, sizeof(region->name));
        region->copies[TABLE_FROM] = epoch->from->regions[i].copies;
        region->copies[TABLE_TO] = epoch->to->regions[i].copies;
        region->copies[TABLE_GOAL] = epoch->goal_copies[i];
        region->present = epoch_read_layout(epoch)->regions[i].owner_count;
        region->open = table_region_owners(table, i) > 0;
    }
}

struct table *table_new(const struct epoch *epoch, const struct changes *changes)
{
    struct table *table = mem_alloc(sizeof(*table));

    assert(epoch->from->member_count == epoch->to->member_count);
    table->number = epoch->number + 1;
    table->held_until_ms = epoch->held_until_ms;
    table->given_up = epoch->given_up;
    table->count = epoch->from->member_count;
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        row->member = epoch->from->members[i];
        row->to_weight = epoch->to->members[i].weight;
        memcpy(row->to_zone, epoch->to->members[i].zone, sizeof(row->to_zone));
        row->goal = epoch->goals[i];
    }
    copy_regions(table, epoch);
    for (unsigned i = 0; i < changes->count; i++) {
        if (!change_removes(&changes->at[i]) || changes_remove_at(changes, i))
            apply(table, &changes->at[i]);
    }
    keep_an_owner(table);
    for (unsigned i = 0; i < changes->count; i++) {
        struct table_row *row = member_row(table, changes->at[i].id);

        if (changes->at[i].kind == CHANGE_LEAVE && row && row->goal.leaving &&
            row->member.weight == 0 && row->to_weight == 0 && count_established(table) > 1)
            give_up(row);
    }
    drop_empty_regions(table);
    return table;
}

static struct layout_member member_in(const struct table_row *row, enum table_column column)
{
    struct layout_member member = row->member;

    if (column != TABLE_FROM) {
        member.weight = column == TABLE_TO ? row->to_weight : row->goal.weight;
        memcpy(member.zone, column == TABLE_TO ? row->to_zone : row->goal.zone,
               sizeof(member.zone));
    }
    return member;
}

struct layout *table_layout(const struct table *table, enum table_column column,
                            struct layouts_known known, uint64_t version)
{
    CLEANUP(mem_freep) struct layout_member *members = mem_alloc(table->count * sizeof(*members));
    struct region_list regions = {.count = table->region_count};

    for (unsigned i = 0; i < regions.count; i++) {
        memcpy(regions.at[i].name, table->regions[i].name, sizeof(regions.at[i].name));
        regions.at[i].copies = table->regions[i].copies[column];
    }
    for (unsigned i = 0; i < table->count; i++)
        members[i] = member_in(&table->rows[i], column);
    return layout_derive(known, version, &regions, members, table->count);
}

void table_drop_removed(struct table *table, enum table_column column)
{
    for (unsigned i = table->count; i-- > 0;)
        if (table->rows[i].member.removed && member_in(&table->rows[i], column).weight == 0)
            table->rows[i] = table->rows[--table->count];
    drop_empty_regions(table);
    assert(table->count > 0);
}
