/* SPDX-License-Identifier: Apache-2.0
 *
 * The member table of an epoch, as a copy that changes can be applied to. Operators may ask for
 * changes at several nodes at once, so any set of them must give a valid table: a change that no
 * longer fits is skipped. Only a removal always takes effect. */
#pragma once

#include "ring/epoch.h"

struct table_row {
    struct layout_member member; /* with its weight and zone among the old owners */
    uint32_t to_weight;          /* and those among the new owners */
    char to_zone[ZONE_SIZE_MAX + 1];
    struct epoch_goal goal;
};

struct table {
    uint64_t number; /* of the next epoch */
    uint64_t held_until_ms;
    unsigned copies; /* of each key, among the owners that reads ask */
    unsigned count;
    struct table_row rows[LAYOUT_MEMBERS_MAX]; /* in no order */
};

/* The caller frees the result with mem_free. */
struct table *table_new(const struct epoch *epoch, const struct changes *changes);

int table_find(const struct table *table, uint64_t id);           /* the row, or -1 */
int table_find_name(const struct table *table, const char *name); /* never a removed member */
unsigned table_owner_count(const struct table *table);            /* goals with a weight */

enum table_column { TABLE_FROM, TABLE_TO, TABLE_GOAL };
struct layout *table_layout(const struct table *table, enum table_column column,
                            struct layouts_known known, uint64_t version);

/* Drops the removed members that have no weight in this column. */
void table_drop_removed(struct table *table, enum table_column column);
