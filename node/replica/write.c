/* SPDX-License-Identifier: Apache-2.0
 *
 * The one way in which records change, and the merge of another node's object into a record. */
#include "node/machine.h"

enum {
    OBJECT_SIZE_MAX = FRAME_SIZE_MAX - (64 << 10), /* encoded; beside it goes bucket, key, head */
};

int replica_write(struct node *node, const struct store_record *record)
{
    const bool delivered = record->key.space == STORE_HINT && record->target_count == 0;
    uint64_t write = 0;
    int r = delivered ? store_erase(node->store, &record->key, &write)
                      : store_put(node->store, record, &write);

    if (r == 0 && write)
        node->appended = write;
    return r;
}

bool replica_makes_room(const struct object *object)
{
    for (unsigned i = 0; i < object->version_count; i++)
        if (!(object->versions[i].flags & VERSION_DELETED))
            return false;
    return true;
}

bool replica_no_room(const struct node *node, const struct store_key *key,
                     const struct object *object)
{
    return node->config.memory_max > 0 && !replica_makes_room(object) &&
           replica_memory(node) > node->config.memory_max && store_size(node->store, key) == 0;
}

bool object_fits(const struct object *object)
{
    return object_within_limits(object) && object_encoded_size(object) <= OBJECT_SIZE_MAX;
}

void replica_find_news(struct node *node, const struct store_key *key, struct object *local,
                       const struct object *incoming)
{
    buffer_clear(&node->news);
    for (unsigned i = 0; i < incoming->version_count; i++) {
        const struct version *version = &incoming->versions[i];
        const struct request_id *id = &version->request_id;
        const struct recent_put put = recent_put_of(version);

        if (clock_covers(&local->clock, version->dot))
            continue;
        if ((version->flags & VERSION_RETRY) && !object_empty(local) &&
            !object_has_request(local, id, NULL) && key->space == STORE_OWN &&
            recent_has_put(node->recent, key->position, &put))
            object_bury(local, id);
        recent_expect(node->recent, key->position, &put.id);
        buffer_append(&node->news, &put, sizeof(put));
    }
}

void replica_remember_news(struct node *node, const struct store_key *key, uint64_t since_unix_ms)
{
    const struct recent_put *news = (const struct recent_put *)node->news.data;

    for (size_t i = 0; i < node->news.size / sizeof(*news); i++)
        if (since_unix_ms == 0 || request_id_unix_ms(&news[i].id) >= since_unix_ms)
            recent_add(node->recent, key->position, &news[i], node->now_ms);
}

/* Adds `target` to those a kept copy is for. True: it was not among them. */
static bool add_target(struct store_record *record, uint64_t target)
{
    if (target == 0)
        return false;
    for (unsigned i = 0; i < record->target_count; i++)
        if (record->targets[i] == target)
            return false;
    if (record->target_count == STORE_TARGETS_MAX)
        return false;
    record->targets[record->target_count++] = target;
    return true;
}

/* What the record holds, and what the peer sent for it: node->local, node->incoming. */
static bool decode_both(struct node *node, const struct store_record *found, struct bytes incoming)
{
    object_clear(&node->local);
    if (found && !object_decode(&node->local, found->object))
        return false;
    return object_decode(&node->incoming, incoming);
}

/* What the record holds from now on, encoded. Where the peer knows all that was known here, that is
 * what it sent. */
static struct bytes merged_bytes(struct node *node, enum object_order order, struct bytes incoming)
{
    if (order == OBJECT_OLDER)
        return incoming;
    buffer_clear(&node->scratch);
    object_encode(&node->local, &node->scratch);
    return buffer_bytes(&node->scratch);
}

int replica_merge(struct node *node, struct replica_merge *merge, const struct store_record *found)
{
    struct object *local = &node->local, *incoming = &node->incoming;
    struct store_record record = {.key = *merge->key};
    const struct object *merged;
    enum object_order order;
    bool changed = false;
    int r;

    if (!decode_both(node, found, merge->object))
        return STORE_E_UNREADABLE;
    if (found) {
        record = *found;
        record.key = *merge->key;
    } else {
        changed = store_hints_targets(node->store, &record); /* it is damaged */
    }
    replica_check_evidence(node, found, local, &incoming->clock);
    replica_find_news(node, merge->key, local, incoming);
    order = object_compare(local, incoming);
    changed |= order == OBJECT_OLDER || order == OBJECT_CONCURRENT;
    if (order == OBJECT_CONCURRENT)
        object_join(local, incoming);
    merged = order == OBJECT_OLDER ? incoming : local;
    changed |= add_target(&record, merge->target);
    if (!changed)
        return 0;
    if (replica_no_room(node, &record.key, merged))
        return REPLICA_E_MEMORY;
    if (!object_fits(merged))
        return REPLICA_E_OVERLOADED; /* until its siblings are resolved, where they are */
    record.essential = replica_makes_room(merged);
    record.object = merged_bytes(node, order, merge->object);
    r = replica_write(node, &record);
    merge->changed = r == 0;
    return r;
}

/* Only an own record speaks: it keeps, in its clock, what it ever took, unless it was damaged and
 * replaced (recent_forget). A copy kept for others goes home and takes with it what an id would
 * stand for. */
bool replica_took(const struct node *node, const struct store_key *key, const struct request_id *id)
{
    return key->space == STORE_OWN && recent_has(node->recent, key->position, id);
}
