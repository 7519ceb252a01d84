/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of the member table. Each member keeps the set of changes that it wants for the next
 * epoch. Sets merge by union and are sorted, so all members apply them alike (table.h). */
#pragma once

#include "proto/model/groups.h"
#include "ring/layout.h"

enum change_kind {
    CHANGE_ADD = 1, /* uses id, name, zone, weight and region */
    CHANGE_REPLACE, /* as REMOVE, and the node with the id `value` and this `name` succeeds it */
    CHANGE_WEIGHT,  /* id, weight; a member that was leaving stays */
    CHANGE_ZONE,    /* id, zone */
    CHANGE_DRAIN,   /* id: it gives up its partitions, and then asks to LEAVE */
    CHANGE_LEAVE,   /* id: it has handed over everything */
    /* id: it is given up at once, and need not agree. value = 0 if an operator asks for that, and
     * otherwise the Unix time in ms: then the member may return (given_up.h). */
    CHANGE_REMOVE,
    CHANGE_HOLD,      /* value = Unix time in ms until which the epoch must not end */
    CHANGE_FULL,      /* id; with value 1 it gets no new partitions, with 0 it does again */
    CHANGE_REGION,    /* region, which may be new; value = its copies. 0: all its members DRAIN */
    CHANGE_KEEP,      /* id: cancels its removals earlier in this set (agreement_may_keep) */
    CHANGE_GROUP,     /* bucket: the declaration of its groups begins (declaration.h) */
    CHANGE_NOT_EMPTY, /* bucket: a member has a record of it, which ends the declaration */
};

struct change {
    uint64_t rev; /* the sort key; above the `rev` of its author's earlier changes */
    enum change_kind kind;
    uint64_t id, value;
    uint32_t weight;
    bool forced;
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1];
    char region[REGION_NAME_SIZE_MAX + 1]; /* "": the default region */
    struct grouped_bucket bucket;
};

/* All zeroes is the empty set. */
struct changes {
    unsigned count;
    struct change *at; /* in the order in which they apply */
    uint64_t digest;   /* 0: the set is empty */
};

void changes_fini(struct changes *changes);
void changes_add(struct changes *changes, const struct change *change);
void changes_join(struct changes *changes, const struct changes *other);
void changes_subtract(struct changes *changes, const struct changes *other);
uint64_t changes_next_rev(const struct changes *changes);

bool change_names_bucket(const struct change *change); /* GROUP or NOT_EMPTY */
bool change_removes(const struct change *change);      /* REMOVE or REPLACE */
/* Whether the change at this index is a removal that no later one takes back. */
bool changes_remove_at(const struct changes *changes, unsigned index);
bool changes_remove(const struct changes *changes, uint64_t id);
bool changes_remove_any(const struct changes *changes);

void changes_encode(const struct changes *changes, struct buffer *buffer);
/* Reads into an empty set. The caller calls changes_fini even if the reader fails. */
void changes_read(struct reader *reader, struct changes *changes);
