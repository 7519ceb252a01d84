/* SPDX-License-Identifier: Apache-2.0
 *
 * Expiry of values that were put with `ttl_ms`. Readers stop seeing a value at its `expires_ms`
 * (version_visible). The functions here later take its bytes out of one copy of the object. The
 * result is newer than a copy that still has them, so no merge brings them back. */
#include "proto/model/expiry.h"

#include "proto/model/object_private.h"

uint64_t object_next_expiry_ms(const struct object *object, uint64_t wall_ms)
{
    uint64_t next_ms = 0;

    for (unsigned i = 0; i < object->version_count; i++) {
        const uint64_t expires_ms = object->versions[i].expires_ms;

        if (expires_ms > wall_ms && (next_ms == 0 || expires_ms < next_ms))
            next_ms = expires_ms;
    }
    return next_ms;
}

bool object_expire(struct object *object, uint64_t wall_ms)
{
    unsigned before = object->version_count;
    unsigned kept = 0;

    for (unsigned i = 0; i < before; i++) {
        struct version version = object->versions[i];

        /* An empty counter stays, or its deleted increments would return. So does the item with the
         * key's lifetime, or the expired items would reappear. */
        if ((version.flags & VERSION_LWW) || version_visible(&version, wall_ms) ||
            version.type == ITEM_LIFETIME ||
            (version_is_counter(&version) && !version_expired(&version, wall_ms)))
            object->versions[kept++] = version;
        else if (version.flags & VERSION_RETRY)
            id_set_add(dead_of(object), &version.request_id);
    }
    if (kept == before) /* the usual case, and every put comes here */
        return false;
    object->version_count = kept;
    object_apply_dead(object);
    object_check(object);
    return true;
}

bool object_expire_last_writes(struct object *object, uint64_t wall_ms)
{
    bool any = false;

    for (unsigned i = 0; i < object->version_count; i++) {
        struct version *version = &object->versions[i];

        if ((version->flags & (VERSION_LWW | VERSION_DELETED)) != VERSION_LWW ||
            version_visible(version, wall_ms))
            continue;
        version->flags |= VERSION_DELETED;
        version->expires_ms = version->value.size = 0;
        any = true;
    }
    return any;
}

/* Whether a version with this id has not expired. A client may have used the id twice. */
static bool id_is_visible(const struct object *object, const struct request_id *id,
                          uint64_t wall_ms)
{
    for (unsigned i = 0; i < object->version_count; i++) {
        if (request_id_same_name(&object->versions[i].request_id, id) &&
            version_visible(&object->versions[i], wall_ms))
            return true;
    }
    return false;
}

bool object_reclaim(struct object *object, uint64_t wall_ms)
{
    const uint32_t latest = ids_latest_serial(dead_ids(object));
    CLEANUP(version_vector_fini) struct version_vector written = {0};
    bool dropped;

    version_vector_copy(&written, &object->clock);
    version_vector_drop_marks(&written); /* Their counters are epochs, and count no writes. */
    for (unsigned i = 0; i < object->version_count; i++) {
        const struct version *version = &object->versions[i];
        struct request_id trace;

        if ((version->flags & (VERSION_NAMED | VERSION_RETRY | VERSION_LWW)) != VERSION_NAMED ||
            version_visible(version, wall_ms) || version_is_item(version) ||
            id_is_visible(object, &version->request_id, wall_ms))
            continue;
        trace = trace_of(&version->request_id, &written, latest);
        id_set_add(dead_of(object), &trace);
    }
    dropped = object_expire(object, wall_ms);
    return object_expire_last_writes(object, wall_ms) || dropped;
}
