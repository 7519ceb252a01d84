/* SPDX-License-Identifier: Apache-2.0
 *
 * What the records of counters, sets and maps need beyond those of plain keys (node/TYPES.md). */
#include "node/replica/kinds/kinds.h"

void replica_note_typed(struct replica *replica, const struct object *object)
{
    replica_need_feature(replica, FEATURE_TYPES);
    if (!(replica->files.features & feature_bit(FEATURE_KEY_TTL)) && typed_lifetime(object))
        replica_need_feature(replica, FEATURE_KEY_TTL);
}

void replica_note_unfolded(struct replica *replica, uint64_t epoch)
{
    replica->unfolded_in = epoch;
}

void replica_note_unshed(struct replica *replica, uint64_t epoch)
{
    replica->unshed_in = epoch;
}

void replica_note_crowded(struct replica *replica, uint64_t epoch)
{
    replica->crowded_in = epoch;
}

/* The index just past this actor's versions. */
static unsigned versions_end(const struct object *object, struct actor actor)
{
    return LOWER_BOUND(i, object->version_count,
                       actor_compare(object->versions[i].dot.actor, actor) <= 0);
}

/* replica_may_replace for a counter, set or map. It fills replica->news with the request id of each
 * actor's latest version, because the change that made this object is one of those. */
bool data_types_may_replace(struct replica *replica, const struct object *object)
{
    unsigned first = 0;

    buffer_clear(&replica->news);
    for (unsigned i = 0; i < object->clock.count; i++) {
        const struct actor actor = object->clock.at[i].actor;
        const unsigned end = versions_end(object, actor);
        const struct version *latest = end > first ? &object->versions[end - 1] : NULL;

        first = end;
        if (actor.run == replica->run || twin_may_be_of(actor, replica->run))
            return false;
        if (latest && (!version_is_item(latest) || (latest->flags & VERSION_RETRY)))
            return false;
        if (latest && (latest->flags & VERSION_NAMED))
            replica_add_news(replica, latest);
    }
    return true;
}

/* Removes counter actors that no longer have a version from the merged version vector, and returns
 * true if it did. It does so even if the peer brought nothing new, or trimmed and untrimmed copies
 * would differ for ever. */
bool data_types_trim(struct replica *replica, struct object *merged, struct store_record *record)
{
    const struct object *other = merged == &replica->local ? &replica->incoming : &replica->local;
    const unsigned minted = replica_minters(merged, record->mint);

    /* Do not trim if expired versions could return, or the owners would keep dropping and
     * refetching them. */
    if (merged->clock.count > replica_idle_actors_max(replica) && typed_trim_revives(merged, other))
        return false;
    if (!typed_trim(merged, replica_idle_actors_max(replica)))
        return false;
    if (replica_minters(merged, record->mint) != minted)
        record->mint = (struct actor){0};
    return true;
}
