/* SPDX-License-Identifier: Apache-2.0
 *
 * The declaration of a bucket's groups. Groups give keys other positions, so a bucket may get them
 * only while no node has a record of it. The members prove that in two epochs, in each of which
 * they search their stores. A member is ready for the next epoch only if it has found nothing, and
 * otherwise asks for CHANGE_NOT_EMPTY. node/GROUPS.md has the reasoning. */
#pragma once

#include "ring/change.h"

struct epoch;

enum declaration_stage {
    DECLARATION_NONE,
    /* The bucket is still served, so a declaration by mistake does not disturb its users. */
    DECLARATION_CHECKING,
    /* Nodes refuse the bucket's records, so none can reach a member that has already searched. */
    DECLARATION_CLOSED,
};

/* An epoch has at most one declaration. All zeroes means none. */
struct declaration {
    enum declaration_stage stage;
    struct grouped_bucket bucket;
};

static inline bool declaration_closes(const struct declaration *declaration, struct bytes bucket)
{
    return declaration->stage == DECLARATION_CLOSED &&
           bytes_equal(grouped_bucket_name(&declaration->bucket), bucket);
}

/* Sets `groups` and `declaration` of the next epoch, which is complete apart from them. */
void declaration_advance(struct epoch *next, const struct epoch *epoch);

void declaration_encode(const struct declaration *declaration, struct buffer *buffer);
struct declaration declaration_read(struct reader *reader);
