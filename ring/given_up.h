/* SPDX-License-Identifier: Apache-2.0
 *
 * The members that were *given up*: removed automatically after a long absence. Each epoch carries
 * this list, so that such a member can be told to return, and gets its zone and weight back. A
 * member that an operator has removed is not on the list, and therefore stays out. */
#pragma once

#include "ring/layout.h"

/* When the list is full, the oldest entry is dropped, and that member cannot return. */
enum { GIVEN_UP_MAX = 16 };

struct given_up_member {
    uint64_t id;
    uint64_t at_ms; /* Unix time of the decision */
    uint32_t weight;
    char name[NODE_NAME_SIZE_MAX + 1];
    char zone[ZONE_SIZE_MAX + 1];
    char region[REGION_NAME_SIZE_MAX + 1];
};

/* All zeroes is the empty list. An entry stays until its member's return is complete, or until an
 * operator has removed the member or its region. */
struct given_up {
    unsigned count;
    struct given_up_member at[GIVEN_UP_MAX]; /* the oldest first */
};

/* Both return NULL if there is no such entry. */
const struct given_up_member *given_up_find(const struct given_up *list, uint64_t id);
const struct given_up_member *given_up_find_name(const struct given_up *list, const char *name);

void given_up_add(struct given_up *list, const struct given_up_member *member);
void given_up_forget(struct given_up *list, uint64_t id); /* does nothing if it is not listed */

/* The empty list takes no bytes, so that an epoch without entries keeps its format and digest. */
void given_up_encode(const struct given_up *list, struct buffer *buffer);
void given_up_read(struct reader *reader, struct given_up *list);
