/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/table.h"

#include "proto/base/memory.h"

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

static struct table_row *member_row(struct table *table, uint64_t id)
{
    int index = table_find(table, id);

    return index < 0 || table->rows[index].member.removed ? NULL : &table->rows[index];
}

static bool is_new(const struct table *table, uint64_t id, const char *name)
{
    return table_find(table, id) < 0 && table_find_name(table, name) < 0;
}

static bool place_is_free(const struct table *table, uint64_t place)
{
    for (unsigned i = 0; i < table->count; i++)
        if (table->rows[i].member.place == place)
            return false;
    return place != 0;
}

static void add(struct table *table, const struct change *change)
{
    struct table_row row = {.member = {.id = change->id, .place = change->id, .rev = table->number},
                            .goal = {.weight = change->weight, .joining = true}};

    if (table->count == LAYOUT_MEMBERS_MAX || !is_new(table, change->id, change->name))
        return;
    while (!place_is_free(table, row.member.place))
        row.member.place++;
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

/* Two drains that are each safe may together leave fewer nodes than a key has copies. */
static void set_weight(struct table *table, struct table_row *row, const struct change *change)
{
    uint32_t weight = change->kind == CHANGE_DRAIN ? 0 : change->weight;

    if (weight == 0 && row->goal.weight > 0 && !change->forced &&
        table_owner_count(table) <= table->copies)
        return;
    row->goal.weight = weight;
    row->goal.leaving = change->kind == CHANGE_DRAIN;
}

static void apply(struct table *table, const struct change *change)
{
    struct table_row *row = member_row(table, change->id);

    if (!row && change->kind != CHANGE_ADD && change->kind != CHANGE_HOLD)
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
        give_up(row);
        break;
    case CHANGE_HOLD:
        table->held_until_ms = change->value;
        break;
    case CHANGE_FULL:
        row->goal.full = change->value != 0;
        break;
    case CHANGE_LEAVE:
        break; /* comes last: another change may keep the member */
    }
}

/* If the changes leave no owner, all remaining members own. */
static void keep_an_owner(struct table *table)
{
    if (table_owner_count(table) > 0)
        return;
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        row->goal.weight = row->member.removed ? 0 : MAX(row->member.weight, 1U);
        row->goal.leaving = false;
    }
}

/* New members learn the epoch from the older ones, so the last of these leaves an epoch later. */
static unsigned count_established(const struct table *table)
{
    unsigned count = 0;

    for (unsigned i = 0; i < table->count; i++)
        count += !table->rows[i].member.removed && table->rows[i].member.rev < table->number;
    return count;
}

struct table *table_new(const struct epoch *epoch, const struct changes *changes)
{
    struct table *table = mem_alloc(sizeof(*table));

    assert(epoch->from->member_count == epoch->to->member_count);
    table->number = epoch->number + 1;
    table->held_until_ms = epoch->held_until_ms;
    table->copies = epoch_read_layout(epoch)->owner_count;
    table->count = epoch->from->member_count;
    for (unsigned i = 0; i < table->count; i++) {
        struct table_row *row = &table->rows[i];

        row->member = epoch->from->members[i];
        row->to_weight = epoch->to->members[i].weight;
        memcpy(row->to_zone, epoch->to->members[i].zone, sizeof(row->to_zone));
        row->goal = epoch->goals[i];
    }
    for (unsigned i = 0; i < changes->count; i++)
        apply(table, &changes->at[i]);
    keep_an_owner(table);
    for (unsigned i = 0; i < changes->count; i++) {
        struct table_row *row = member_row(table, changes->at[i].id);

        if (changes->at[i].kind == CHANGE_LEAVE && row && row->goal.leaving &&
            row->member.weight == 0 && row->to_weight == 0 && count_established(table) > 1)
            give_up(row);
    }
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

    for (unsigned i = 0; i < table->count; i++)
        members[i] = member_in(&table->rows[i], column);
    return layout_derive(known, version, members, table->count);
}

void table_drop_removed(struct table *table, enum table_column column)
{
    for (unsigned i = table->count; i-- > 0;)
        if (table->rows[i].member.removed && member_in(&table->rows[i], column).weight == 0)
            table->rows[i] = table->rows[--table->count];
    assert(table->count > 0);
}
