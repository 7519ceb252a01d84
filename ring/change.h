/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of the member table. Each member keeps the set of changes that it wants for the next
 * epoch. Sets merge by union and are sorted, so all members apply them alike (table.h). */
#pragma once

#include "proto/model/groups.h"
#include "proto/model/indexes.h"
#include "ring/layout.h"

enum change_kind {
    CHANGE_ADD = 1, /* uses id, name, zone, weight and region */
    CHANGE_REPLACE, /* removes `id`; the new node `value`, called `name`, takes its place */
    CHANGE_WEIGHT,  /* id, weight; a member that was leaving stays */
    CHANGE_ZONE,    /* id, zone */
    CHANGE_DRAIN,   /* member `id` hands over its partitions, and then asks to LEAVE */
    CHANGE_LEAVE,   /* member `id` has handed over everything */
    /* Removes member `id` at once, without its data or its agreement. `value` is 0 if an operator
     * asked. For an automatic removal it is the Unix time in ms, and the member may rejoin. */
    CHANGE_REMOVE,
    CHANGE_HOLD,       /* value = Unix time in ms until which the epoch must not end */
    CHANGE_FULL,       /* `value` 1 keeps new partitions off member `id`; 0 undoes that */
    CHANGE_REGION,     /* sets the replica count of `region`, which may be new; 0 drains it */
    CHANGE_KEEP,       /* cancels the removals of member `id` earlier in this set */
    CHANGE_GROUP,      /* starts giving `bucket` key groups (declaration.h) */
    CHANGE_NOT_EMPTY,  /* aborts a CHANGE_GROUP: a member has a record in `bucket` */
    CHANGE_DROP_INDEX, /* drops `index`; it sorts first, so that it makes room for declarations */
    CHANGE_INDEX,      /* declares `index`, unless indexes_add finds an obstacle */
};

/* A member proposes a change of an index only while it wants fewer changes than this. */
enum { WANTED_INDEXES_MAX = 16 };

struct change {
    uint64_t rev; /* the sort key; higher than in earlier changes from the same node */
    enum change_kind kind;
    uint64_t id, value;
    uint32_t weight;
    bool forced;
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1];
    char region[REGION_NAME_SIZE_MAX + 1]; /* "": the default region */
    struct grouped_bucket bucket;
    struct declared_index index;
};

/* All zeroes is the empty set. */
struct changes {
    unsigned count;
    struct change *at; /* in the order in which they apply */
    uint64_t digest;   /* 0: the set is empty */
};

void changes_fini(struct changes *changes);
bool changes_have(const struct changes *changes, const struct change *change);
void changes_add(struct changes *changes, const struct change *change);
void changes_join(struct changes *changes, const struct changes *other);
void changes_subtract(struct changes *changes, const struct changes *other);
uint64_t changes_next_rev(const struct changes *changes);

bool change_names_bucket(const struct change *change); /* GROUP or NOT_EMPTY */
bool change_names_index(const struct change *change);  /* INDEX or DROP_INDEX */
bool change_removes(const struct change *change);      /* REMOVE or REPLACE */
/* Whether the change at this index is a removal that no later one takes back. */
bool changes_remove_at(const struct changes *changes, unsigned index);
bool changes_remove(const struct changes *changes, uint64_t id);
bool changes_remove_any(const struct changes *changes);
unsigned changes_of_indexes(const struct changes *changes); /* how many declare or drop one */
bool changes_only_indexes(const struct changes *changes);   /* false for the empty set */

void changes_encode(const struct changes *changes, struct buffer *buffer);
/* Reads into an empty set, which needs changes_fini even on failure. */
void changes_read(struct reader *reader, struct changes *changes);
