/* SPDX-License-Identifier: Apache-2.0
 *
 * How the record of a plain key changes: by a merge with another node's object, and by the removal
 * of what has expired. A counter, set or map is an object too, so it takes the same path, with a
 * few more steps from data_types.c. */
#include "node/replica/kinds/kinds.h"

static struct bytes encode(struct replica *replica, const struct object *object)
{
    buffer_clear(&replica->env->scratch);
    object_encode(object, &replica->env->scratch);
    return buffer_bytes(&replica->env->scratch);
}

static struct bytes encode_local(struct replica *replica)
{
    return encode(replica, &replica->local);
}

/* --- merging --- */

bool replica_may_replace(struct replica *replica, struct bytes successor)
{
    struct object *object = &replica->incoming;

    if (!object_decode(object, successor))
        return false;
    if (object->typed)
        return data_types_may_replace(replica, object);
    /* Without the stored record, we cannot tell which siblings are new, or whether a retry was
     * replaced. */
    if (object->version_count > 1)
        return false;
    if (object->version_count == 1 && (object->versions[0].flags & VERSION_RETRY))
        return false;
    /* If this process created one of the actors, read the record: a lower counter there would
     * reveal lost data. */
    for (unsigned i = 0; i < object->clock.count; i++)
        if (object->clock.at[i].actor.run == replica->run)
            return false;
    return true;
}

static bool has_target(const struct store_record *record, uint64_t target)
{
    assert(record->key.space == STORE_HINT);
    for (unsigned i = 0; i < record->target_count; i++)
        if (record->targets[i] == target)
            return true;
    return false;
}

/* Decodes the stored object into replica->local, and the peer's into replica->incoming. */
static bool decode_both(struct replica *replica, const struct store_record *found,
                        const struct replica_merge *merge)
{
    object_clear(&replica->local);
    if (found && !object_decode(&replica->local, found->object))
        return false;
    return merge->replaces || object_decode(&replica->incoming, merge->object);
}

/* What a merge of two objects has decided, before anything is stored. */
struct merge_result {
    struct store_record record; /* the record to write, still without its object */
    struct object *merged;      /* replica->local or replica->incoming */
    bool is_incoming; /* `merged` is just what the peer sent, so its bytes can be reused */
    bool differs;     /* `merged` differs from what is stored, so it must be written */
};

/* Joins replica->incoming with replica->local. Returns how the local object compared with the
 * incoming one. */
static enum object_order join_objects(struct replica *replica, const struct replica_merge *merge,
                                      struct merge_result *result)
{
    struct object *local = &replica->local, *incoming = &replica->incoming;
    const enum object_order order =
        merge->replaces && !object_empty(incoming) ? OBJECT_OLDER : object_compare(local, incoming);

    result->is_incoming = order == OBJECT_OLDER;
    result->merged = result->is_incoming ? incoming : local;
    result->differs |= order == OBJECT_OLDER || order == OBJECT_CONCURRENT;
    if (order == OBJECT_CONCURRENT)
        object_join(local, incoming);
    /* The result began as one input, and its version vector has only grown. If it did not cover
     * the other input too, a value that either side had deleted could come back. */
    assert(version_vector_descends(&result->merged->clock,
                                   result->is_incoming ? &local->clock : &incoming->clock));
    return order;
}

static bool trim_merged(struct replica *replica, struct object *merged, struct store_record *record)
{
    const bool has_trimmed = merged->typed && data_types_trim(replica, merged, record);

    if (!version_vector_may_have_marks(&merged->clock))
        return has_trimmed;
    return long_vectors_trim(replica, merged, record) || has_trimmed;
}

/* Decides what the record must become. It writes nothing. */
static void decide_merge(struct replica *replica, const struct replica_merge *merge,
                         const struct store_record *found, struct merge_result *result)
{
    struct store_record *record = &result->record;
    enum object_order order;
    struct object *merged;

    if (found)
        *record = *found;
    record->key = *merge->key;
    /* A hint that is too damaged to be read still names its owners in the index. Keep them. */
    if (!found && record->key.space == STORE_HINT)
        result->differs = store_hints_targets(replica->store, record);
    order = join_objects(replica, merge, result);
    merged = result->merged;
    if (version_vector_may_have_marks(&merged->clock))
        long_vectors_note(replica);
    /* Do not trim a key that is new here. Its copy would then differ from the other owners', and
     * owners with full disks could not store the trimmed one. */
    if (found && order != OBJECT_EQUAL && trim_merged(replica, merged, record)) {
        result->is_incoming = false;
        if (object_fits(merged))
            result->differs = !bytes_equal(encode(replica, merged), found->object);
    }
}

static int store_merged(struct replica *replica, struct replica_merge *merge,
                        struct merge_result *result)
{
    struct store_record *record = &result->record;
    const bool new_target = merge->target != 0 && !has_target(record, merge->target);
    int r;

    if (result->merged->typed)
        replica_note_typed(replica, result->merged);
    if (!result->differs && !new_target)
        return 0;
    if (new_target) {
        /* While a partition moves, it can have more owners than a hint can name. */
        if (record->target_count == STORE_TARGETS_MAX)
            return REPLICA_E_OVERLOADED;
        record->targets[record->target_count++] = merge->target;
    }
    if (replica_no_room(replica, &record->key, result->merged) &&
        !headroom_may_overdraw(replica, &record->key) &&
        !(merge->is_handoff && headroom_takes_handoff(replica, &record->key)))
        return REPLICA_E_MEMORY;
    if (!object_fits(result->merged))
        return REPLICA_E_OVERLOADED; /* refused until a client resolves its siblings */
    record->essential = object_has_no_live_value(result->merged);
    record->object = result->is_incoming ? merge->object : encode(replica, result->merged);
    r = replica_write(replica, record);
    merge->changed = r == 0;
    return r;
}

int plain_keys_merge(struct replica *replica, struct replica_merge *merge,
                     const struct store_record *found)
{
    struct object *local = &replica->local, *incoming = &replica->incoming;
    struct merge_result result = {0};

    if (!decode_both(replica, found, merge))
        return STORE_E_UNREADABLE;
    /* An empty object is a damage marker: the peer's copy of the key is unreadable. */
    if (!found && merge->key->space == STORE_OWN && object_empty(incoming))
        return replica_put_damage_marker(replica, merge->key);
    replica_detect_lost_history(replica, found, local, &incoming->clock);
    if (!merge->replaces || !incoming->typed)
        replica_find_news(replica, merge->key, local, incoming);
    decide_merge(replica, merge, found, &result);
    return store_merged(replica, merge, &result);
}

/* --- purging and reclaiming --- */

int plain_keys_strip(struct replica *replica, const struct store_record *found, uint64_t wall_ms)
{
    struct object *object = &replica->local;
    struct store_record record = *found;
    unsigned minted;

    if (!object_decode(object, found->object) || object->version_count == 0)
        return STORE_E_UNREADABLE;
    minted = replica_minters(object, record.mint);
    /* Trim the version vector before removing expired siblings, because it must cover them until
     * all owners have dropped them. */
    object_strip(object);
    (void)object_expire(object, wall_ms);
    (void)object_expire_last_writes(object, wall_ms);
    if (object->typed)
        (void)typed_strip(object);
    if (replica_minters(object, record.mint) != minted)
        record.mint = (struct actor){0};
    record.object = encode_local(replica);
    record.essential = object_has_no_live_value(object);
    return replica_write(replica, &record);
}

int plain_keys_reclaim(struct replica *replica, const struct store_record *found, uint64_t wall_ms)
{
    struct object *object = &replica->local;
    struct store_record record = *found;

    if (!object_decode(object, found->object))
        return STORE_E_UNREADABLE;
    if (!object_reclaim(object, wall_ms)) {
        /* Another owner may have renewed the key's lifetime, so only a purge drops its items. */
        if (typed_has_ended(object, wall_ms))
            store_note_ended(replica->store, found);
        else
            store_note_unexpired(replica->store, found);
        return STORE_E_ABSENT;
    }
    record.object = encode_local(replica);
    if (!store_has_room_to_reclaim(replica->store, record.object.size))
        return STORE_E_FULL;
    record.essential = true; /* even with live siblings, it replaces a larger record */
    return replica_write(replica, &record);
}
