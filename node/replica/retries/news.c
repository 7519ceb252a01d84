/* SPDX-License-Identifier: Apache-2.0
 *
 * The *news* of a write are the request ids that it brings to a record. This file finds them, and
 * remembers them so that a retry of the same request is recognised (node/RETRIES.md). */
#include "node/replica/private.h"

/* Whether the record still reflects every request that this node remembers applying to it. A hint
 * may not, because it is removed on delivery. Nor may a record in a partition that is being copied
 * here, because an earlier copy may have been dropped. */
static bool reflects_applied_requests(const struct replica *replica, const struct store_key *key)
{
    const struct cluster *cluster = replica->cluster;
    const unsigned self = (unsigned)cluster->self_member;

    assert(cluster->self_member >= 0);
    return key->space == STORE_OWN && (layout_owns(cluster->layout, key->partition, self) ||
                                       layout_owns(cluster->epoch->from, key->partition, self));
}

/* Whether the value from an earlier attempt of this put has been replaced here, or will be by
 * merging `incoming`. With last write wins that merge does not count, because the retry itself may
 * be what replaces the value. */
static bool own_attempt_is_replaced(const struct object *local, const struct object *incoming,
                                    const struct version *retry)
{
    if (!object_has_request(local, &retry->request_id, NULL))
        return true;
    if ((retry->flags & VERSION_LWW) || version_is_item(retry))
        return false;
    for (unsigned i = 0; i < local->version_count; i++) {
        const struct version *own = &local->versions[i];

        if (request_id_compare(&own->request_id, &retry->request_id) == 0 &&
            version_vector_covers(&incoming->clock, own->dot) &&
            !object_has_dot(incoming, own->dot))
            return true;
    }
    return false;
}

void replica_find_news(struct replica *replica, const struct store_key *key, struct object *local,
                       const struct object *incoming)
{
    buffer_clear(&replica->news);
    for (unsigned i = 0; i < incoming->version_count; i++) {
        const struct version *version = &incoming->versions[i];
        const struct request_id *id = &version->request_id;
        const struct recent_put put = recent_put_of(version);

        if (version_vector_covers(&local->clock, version->dot))
            continue;
        /* In a data type, only one version of each change carries the request id. Increments are
         * never retried. */
        if (version_is_item(version) && !(version->flags & VERSION_NAMED))
            continue;
        if ((version->flags & VERSION_RETRY) && !object_empty(local) &&
            own_attempt_is_replaced(local, incoming, version) &&
            reflects_applied_requests(replica, key) &&
            recent_has_put(replica->recent, key->position, &put))
            object_bury(local, id);
        buffer_append(&replica->news, &put, sizeof(put));
    }
}

void replica_clear_news(struct replica *replica)
{
    buffer_clear(&replica->news);
}

void replica_add_news(struct replica *replica, const struct version *version)
{
    const struct recent_put put = recent_put_of(version);

    buffer_append(&replica->news, &put, sizeof(put));
}

void replica_remember_news(struct replica *replica, const struct store_key *key,
                           uint64_t since_unix_ms)
{
    const struct recent_put *news = (const struct recent_put *)replica->news.data;

    /* A hint's ids are not remembered. If this node became an owner, they would make the hint's
     * values look replaced. */
    if (key->space == STORE_HINT)
        return;
    for (size_t i = 0; i < replica->news.size / sizeof(*news); i++)
        if (since_unix_ms == 0 || request_id_unix_ms(&news[i].id) >= since_unix_ms)
            recent_add(replica->recent, key->position, &news[i], replica->env->now_ms);
}

/* It is false for a record that was damaged and replaced (recent_forget). */
bool replica_has_applied(const struct replica *replica, const struct store_key *key,
                         const struct request_id *id)
{
    return reflects_applied_requests(replica, key) &&
           recent_has(replica->recent, key->position, id);
}
