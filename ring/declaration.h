/* SPDX-License-Identifier: Apache-2.0
 *
 * A declaration turns on groups for a bucket, so that related keys share a partition. That moves
 * keys on the ring, so the bucket must be empty. Each member searches its store in two successive
 * epochs, and aborts with CHANGE_NOT_EMPTY if it finds a record. node/GROUPS.md has the
 * reasoning. */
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

/* Sets `groups` and `declaration` in `next`, whose other fields must be set already. */
void declaration_advance(struct epoch *next, const struct epoch *epoch);

void declaration_encode(const struct declaration *declaration, struct buffer *buffer);
struct declaration declaration_read(struct reader *reader);
