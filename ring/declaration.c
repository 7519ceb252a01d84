/* SPDX-License-Identifier: Apache-2.0 */
#include "ring/declaration.h"

#include "ring/epoch.h"

/* Whether a declaration of groups may proceed. Any other change, except one of an index, aborts the
 * declaration, because its bucket would otherwise refuse writes for as long as a move of data or a
 * hold lasts. */
static bool leaves_way_for_declaration(const struct epoch *next)
{
    for (unsigned i = 0; i < next->changes.count; i++)
        if (next->changes.at[i].kind != CHANGE_GROUP && !change_names_index(&next->changes.at[i]))
            return false;
    return next->stage == EPOCH_STABLE && !epoch_has_queued_changes(next);
}

static void begin_first_wanted(struct epoch *next)
{
    for (unsigned i = 0; i < next->changes.count && next->groups.count < GROUPED_BUCKETS_MAX; i++) {
        const struct grouped_bucket *bucket = &next->changes.at[i].bucket;

        if (next->changes.at[i].kind == CHANGE_GROUP &&
            !groups_find(&next->groups, grouped_bucket_name(bucket))) {
            next->declaration = (struct declaration){DECLARATION_CHECKING, *bucket};
            return;
        }
    }
}

void declaration_advance(struct epoch *next, const struct epoch *epoch)
{
    const struct declaration *declaration = &epoch->declaration;

    assert(next->groups.count == 0 && next->declaration.stage == DECLARATION_NONE);
    next->groups = groups_copy(&epoch->groups);
    if (!leaves_way_for_declaration(next))
        return;
    if (declaration->stage == DECLARATION_NONE)
        begin_first_wanted(next);
    else if (next->changes.count > 0) /* the search may be unfinished, so repeat the stage */
        next->declaration = *declaration;
    else if (declaration->stage == DECLARATION_CHECKING)
        next->declaration = (struct declaration){DECLARATION_CLOSED, declaration->bucket};
    else
        groups_add(&next->groups, &declaration->bucket);
}

void declaration_encode(const struct declaration *declaration, struct buffer *buffer)
{
    buffer_append_u8(buffer, (uint8_t)declaration->stage);
    if (declaration->stage != DECLARATION_NONE)
        grouped_bucket_encode(&declaration->bucket, buffer);
}

struct declaration declaration_read(struct reader *reader)
{
    struct declaration declaration = {.stage = (enum declaration_stage)reader_u8(reader)};

    reader->failed |= declaration.stage > DECLARATION_CLOSED;
    if (declaration.stage != DECLARATION_NONE)
        declaration.bucket = grouped_bucket_read(reader);
    return declaration;
}
