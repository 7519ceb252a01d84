/* SPDX-License-Identifier: Apache-2.0
 *
 * An editable copy of an epoch's member table. Operators may ask for changes at several nodes at
 * once, so any set of them must give a valid table: a change that no longer fits is skipped. Only a
 * later CHANGE_KEEP can stop a removal. */
#pragma once

#include "ring/epoch.h"

struct table_row {
    struct layout_member member; /* with its weight and zone among the old owners */
    uint32_t to_weight;          /* its weight and zone among the new owners */
    char to_zone[ZONE_SIZE_MAX + 1];
    struct epoch_goal goal;
};

enum table_column { TABLE_FROM, TABLE_TO, TABLE_GOAL, TABLE_COLUMNS };

struct table_region {
    char name[REGION_NAME_SIZE_MAX + 1];
    unsigned copies[TABLE_COLUMNS]; /* the configured copies in each column */
    unsigned present;               /* the replicas that it really has in the layout for reads */
    bool open;                      /* it takes new members: it is not being removed */
};

struct table {
    uint64_t number; /* of the next epoch */
    uint64_t held_until_ms;
    struct given_up given_up;
    unsigned region_count;
    struct table_region regions[REGIONS_MAX];
    unsigned count;
    struct table_row rows[LAYOUT_MEMBERS_MAX]; /* unsorted */
};

/* The caller frees the result with mem_free. */
struct table *table_new(const struct epoch *epoch, const struct changes *changes);

int table_find(const struct table *table, uint64_t id);           /* the row, or -1 */
int table_find_name(const struct table *table, const char *name); /* never a removed member */
/* Counts the members that are to have a weight above 0. */
unsigned table_owner_count(const struct table *table);
unsigned table_region_owners(const struct table *table,
                             unsigned region);                      /* the same in one region */
int table_find_region(const struct table *table, const char *name); /* the index, or -1 */

/* Whether the region can be removed: another region has the data, and will keep owners. */
bool table_can_spare(const struct table *table, unsigned region);

struct layout *table_layout(const struct table *table, enum table_column column,
                            struct layouts_known known, uint64_t version);

/* Drops removed members with weight 0 in the layout that `column` selects, and empty regions. */
void table_drop_removed(struct table *table, enum table_column column);
