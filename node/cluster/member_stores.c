/* SPDX-License-Identifier: Apache-2.0 */
#include "node/cluster/member_stores.h"

#include "node/cluster/cluster.h"

/* Returns the id of the member's last known store, or 0. */
static uint64_t listed_store(struct bytes list, const struct layout_member *member)
{
    for (struct reader reader = {.rest = list}; reader.rest.size > 0 && !reader.failed;) {
        const uint64_t id = reader_u64(&reader);
        const uint64_t rev = reader_u64(&reader);
        const uint64_t store_id = reader_u64(&reader);

        if (id == member->id && rev == member->rev)
            return store_id;
    }
    return member->store_id;
}

static const struct member_meta *heard_of(const struct cluster *cluster, uint64_t id)
{
    const struct cluster_member *member = cluster_find(cluster, id);

    return member && member->has_meta && member->meta.store_id ? &member->meta : NULL;
}

/* A new store counts only when it has caught up, because until then it may need this node's
 * records. */
static bool has_caught_up(const struct member_meta *meta)
{
    return (meta->flags & (MEMBER_SERVING | MEMBER_CATCHING_UP)) == MEMBER_SERVING;
}

bool member_stores_is_stale(struct bytes list, const struct cluster *cluster, uint64_t id)
{
    const struct layout *layout = cluster->epoch->from;
    const struct member_meta *meta = heard_of(cluster, id);
    const int index = layout_find(layout, id);

    return index >= 0 && meta && has_caught_up(meta) &&
           meta->store_id != listed_store(list, &layout->members[index]);
}

void member_stores_update(struct buffer *list, const struct cluster *cluster)
{
    const struct layout *layout = cluster->epoch->from;
    struct buffer updated = {0};

    for (unsigned i = 0; i < layout->member_count; i++) {
        const struct layout_member *member = &layout->members[i];
        const struct member_meta *meta = heard_of(cluster, member->id);
        uint64_t store_id = listed_store(buffer_bytes(list), member);

        if (meta && (store_id == 0 || has_caught_up(meta)))
            store_id = meta->store_id;
        buffer_append_u64(&updated, member->id);
        buffer_append_u64(&updated, member->rev);
        buffer_append_u64(&updated, store_id);
    }
    buffer_fini(list);
    *list = updated;
}

static bool has_stayed(const struct layout *now, const struct layout_member *member)
{
    const int index = layout_find(now, member->id);

    return index >= 0 && !now->members[index].removed && now->members[index].rev == member->rev;
}

/* An operator's removal may have lost data, because it can be forced, and the epoch does not record
 * whether it was. An automatic removal waits until all replicas are restored. */
static bool was_removed_by_operator(const struct epoch *epoch, uint64_t id)
{
    return !epoch_has_member(epoch, id) && !epoch_awaits_return(epoch, id);
}

/* The automatic removal of one member loses nothing if keys had at least three replicas, because a
 * remaining owner could restore them. */
enum member_stores_verdict member_stores_compare(struct bytes list, struct bytes layout,
                                                 const struct cluster *cluster)
{
    CLEANUP(layout_freep) struct layout *then = NULL;
    unsigned departed = 0, unheard = 0;

    if (layout_decode(layout, &then) != 0)
        return MEMBER_STORES_LOST;
    for (unsigned i = 0; i < then->member_count; i++) {
        const struct layout_member *member = &then->members[i];
        const struct member_meta *meta = heard_of(cluster, member->id);

        if (member->id == cluster->env->config.node_id || member->removed)
            continue;
        if (was_removed_by_operator(cluster->epoch, member->id))
            return MEMBER_STORES_LOST;
        if (!has_stayed(cluster->epoch->from, member))
            departed++;
        else if (!meta)
            unheard++;
        else if (meta->store_id != listed_store(list, member) || meta->flags & MEMBER_CATCHING_UP)
            return MEMBER_STORES_LOST;
    }
    if (departed > (then->owner_count >= 3 ? 1U : 0U))
        return MEMBER_STORES_LOST;
    return unheard > 0 ? MEMBER_STORES_UNHEARD : MEMBER_STORES_INTACT;
}
